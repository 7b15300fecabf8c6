"""The endpoint through rotations and a restore, and in monitoring."""

import json

import pytest
import redis

from tests.live.endpoint.plain_clients import SECONDS, client_of, undisturbed_subscriber
from tests.live.harness import deployed_stack, module_stack
from tests.live.monitored import SMALL, firing, query
from tests.waiting import wait_until

pytestmark = [pytest.mark.full, pytest.mark.monitored]

SPEC = {**SMALL, "topology": "replication", "replicas": 1, "tls": "required", "endpoint": {}}

stack = module_stack(deployed_stack, "endpoint", SPEC)


def test_a_revoked_password_loses_its_connection_through_the_endpoint(stack):
    with client_of(stack, single_connection_client=True) as connected:
        assert connected.ping()
        stack.script("rotate", "passwords", "--grace", "0s").ok()
        with pytest.raises(redis.ConnectionError):
            connected.ping()
        with pytest.raises(redis.AuthenticationError):
            connected.ping()
    stack.script("switchover").ok()  # the endpoint has to log in again
    assert client_of(stack).set("after-new-passwords", 1)


def test_a_new_authority_closes_no_connection(stack):
    with undisturbed_subscriber(stack):
        stack.script("rotate", "ca", "--grace", "0s").ok()
    stack.script("switchover").ok()  # the endpoint has to trust the new certificates
    assert client_of(stack).set("after-a-new-authority", 1)


def test_the_url_leads_to_the_restored_data(stack):
    client_of(stack).set("state", "backed up")
    backup = json.loads(stack.script("backup", "create", "--json").ok().output)
    client_of(stack).set("state", "later")
    stack.script("restore", "--backup", backup["id"], "--accept-loss").ok()
    assert client_of(stack).get("state") == "backed up"


def test_an_alert_fires_while_the_endpoint_is_down(stack):
    wait_until("the metric", lambda: "" if query(f'redis_endpoint_up{{stack="{stack.name}"}} == 1') else "missing", SECONDS, 1)
    stack.container("endpoint").stop()
    wait_until("the alert", lambda: "" if "RedisEndpointDown" in firing(stack.name) else "not firing", SECONDS, 1)
    stack.up().ok()
    assert client_of(stack).ping()
