"""`MappedCluster` against real servers, while a slot moves key by key."""

import pytest

from tests.live.loopback import LOOPBACK, cli, free_port, redis_server, wait_for_output
from topologies import MappedCluster

pytestmark = pytest.mark.release


@pytest.fixture
def moving():
    """The ports of a primary with all slots, and of one without any, which imports the slot of `cart`."""
    bus = free_port()
    with (
        redis_server("cluster-enabled yes", f"cluster-port {free_port()}") as source,
        redis_server("cluster-enabled yes", f"cluster-port {bus}") as target,
    ):
        cli(source, "cluster", "addslotsrange", 0, 16383)
        cli(source, "cluster", "meet", LOOPBACK, target, bus)
        for port in (source, target):
            wait_for_output(port, "cluster_state:ok", "cluster", "info")
        slot = cli(source, "cluster", "keyslot", "cart")
        source_id, target_id = (cli(port, "cluster", "myid") for port in (source, target))
        wait_for_output(source, target_id, "cluster", "nodes")
        assert cli(target, "cluster", "setslot", slot, "importing", source_id) == "OK"
        assert cli(source, "cluster", "setslot", slot, "migrating", target_id) == "OK"
        yield source, target


def test_an_ask_is_followed_to_a_new_shard_without_slots(moving):
    source, target = moving
    with MappedCluster(LOOPBACK, source) as client:
        assert client.get_node(LOOPBACK, target) is None, "looking for a node must not add it"
        assert client.set("cart", "tea")
        assert client.get("cart") == b"tea"
    assert (cli(source, "dbsize"), cli(target, "dbsize")) == ("0", "1")
