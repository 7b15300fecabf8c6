"""Guards hold for nodes that do not run, and files of earlier settings stay dead."""

from collections.abc import Iterator

import pytest

from tests.live.harness import Stack, throw_away_stack
from topologies.servers.node_connections import Link

pytestmark = pytest.mark.full
KEYS = 40_000
FILL = f"for i = 1, {KEYS} do redis.call('SET', 'k' .. i, string.rep('x', 1000)) end"
SPEC = {"topology": "standalone", "memory": {"maxmemory": "128mb", "eviction": "allkeys-lru"}, "replication": {"backlog": "1mb"}}
REFUSAL = "memory.maxmemory is 24.0 MiB, but the stored data of node-1 takes"


@pytest.fixture(scope="module")
def stack(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Stack]:
    with throw_away_stack("guard", SPEC, tmp_path_factory.mktemp("s"), request.config) as made:
        made.up().ok()
        ask(made, "EVAL", FILL, "0")
        yield made


def ask(stack: Stack, *command: str) -> object:
    access = stack.access()
    stack.wait_healthy(access, 60)
    link = Link(access, access.inventory.node("node-1"))
    try:
        return link.ask(*command)
    finally:
        link.close()


def check_a_limit_below_the_data_is_refused_for_a_stopped_node(stack: Stack) -> None:
    stack.container("node-1").stop()
    stack.configure(**{"memory.maxmemory": "24mb"})
    stack.up().failed().says(REFUSAL)


def check_a_limit_below_kept_data_is_refused_and_one_with_room_is_accepted(stack: Stack) -> None:
    stack.destroy().ok()
    stack.up().failed().says(REFUSAL)
    stack.configure(topology="cluster", **{"memory.maxmemory": "128mb"})
    stack.up().failed().says("does not fit")
    assert stack.containers() == []
    stack.configure(topology="standalone", **{"memory.maxmemory": "96mb", "persistence.policy": "rdb"})
    stack.up().ok()
    assert ask(stack, "DBSIZE") == KEYS


def check_a_snapshot_from_before_persistence_was_switched_off_does_not_come_back(stack: Stack) -> None:
    stack.configure(**{"persistence.policy": "none"})
    stack.up().ok()
    ask(stack, "FLUSHALL")
    stack.container("node-1").restart(timeout=0)
    assert ask(stack, "DBSIZE") == 0


def check_a_node_that_was_removed_by_hand_and_then_from_the_spec_comes_back_without_its_files(stack: Stack) -> None:
    stack.configure(topology="replication", replicas="1", **{"persistence.policy": "aof"})
    stack.up().ok()
    stack.container("node-2").remove(force=True)
    stack.configure(topology="standalone", replicas="0")
    stack.up("--refresh").ok()
    stack.configure(topology="replication", replicas="1")
    stack.up().ok()
    assert b"server.conf is from earlier settings" in stack.container("node-2").logs()


@pytest.mark.separate(seconds=100)
def test_the_data_of_a_stack_through_changes_of_its_spec(stack):
    check_a_limit_below_the_data_is_refused_for_a_stopped_node(stack)
    check_a_limit_below_kept_data_is_refused_and_one_with_room_is_accepted(stack)
    check_a_snapshot_from_before_persistence_was_switched_off_does_not_come_back(stack)
    check_a_node_that_was_removed_by_hand_and_then_from_the_spec_comes_back_without_its_files(stack)
