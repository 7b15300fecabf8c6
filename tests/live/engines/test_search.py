"""Applications can use Search."""

import pytest
import redis

from tests.live.harness import deployed_stack
from tests.live.real_modules import modules_image
from topologies.health.gather import describe_drift
from topologies.servers.application_client import application_client
from topologies.testing import sandbox


def assert_manages_indexes(access):
    with application_client(access, protocol=2, decode_responses=True) as client:
        client.execute_command("FT.CREATE", "products", "SCHEMA", "kind", "TAG")
        assert client.execute_command("FT._LIST") == ["products"]
        assert client.execute_command("FT.TAGVALS", "products", "kind") == []
        assert client.execute_command("FT.DROPINDEX", "products") == "OK"
        with pytest.raises(redis.exceptions.NoPermissionError):
            client.execute_command("FT.CONFIG", "GET", "*")
    assert not describe_drift(access)


def test_a_stack_that_gets_search_lets_app_manage_indexes(tmp_path, pytestconfig):
    spec = {"topology": "replication", "replicas": 1, "engine": {"image": modules_image(), "modules": "none"}}
    with deployed_stack("search", spec, tmp_path, pytestconfig) as stack:
        stack.configure(**{"engine.modules": "all"})
        stack.up().ok()
        assert_manages_indexes(stack.access())


def test_the_shards_of_a_sandbox_with_search_announce_addresses_that_they_can_reach():
    with sandbox("cluster", replicas=0, engine={"image": modules_image(), "modules": ["search"]}) as box, box.client() as client:
        announced = {shard["primary"][0] for shard in client.cluster_slots().values()}
        assert announced == {node.address for node in box.access.inventory.nodes}
        assert not client.execute_command("FT._LIST", target_nodes=client.get_random_node())
