"""Redis drops a hash field whose expiry was removed when it loads that command late. A node that stops cleanly keeps it."""

import pytest

from tests.live.sandboxes import running_stack
from tests.waiting import wait_until
from topologies.servers.application_client import application_client

pytestmark = pytest.mark.live

SPEC = {"topology": "standalone", "engine": {"version": "8.8"}, "memory": {"maxmemory": "64mb"}}


def test_a_field_outlives_its_former_expiry_and_a_restart(tmp_path, pytestconfig):
    with running_stack("fields", SPEC, tmp_path, pytestconfig) as stack:
        access = stack.access()
        client = application_client(access)
        client.hset("session", mapping={"kept": 1, "expiring": 1, "plain": 1})
        client.pipeline().hpexpire("session", 500, "kept", "expiring").hpersist("session", "kept").execute()
        wait_until("the former expiry", lambda: "not yet" if client.hexists("session", "expiring") else "", 10)
        stack.script("advise", "--seconds", "1").says("can lose or change hash fields", "HPERSIST")
        stack.container(access.inventory.data_nodes[0].name).restart(timeout=30)
        stack.wait_healthy(access, 30)
        assert sorted(application_client(access).hkeys("session")) == [b"kept", b"plain"]
