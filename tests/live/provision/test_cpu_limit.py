"""A CPU limit replaces nodes only when the spec changes it. The stacks are caches, so their keys exist in memory alone."""

import subprocess

from tests.live.ledger import fill, lost

CACHE = {"topology": "replication", "replicas": 1, "persistence": {"policy": "none"}}
NODES = ("node-1", "node-2")


def container_ids(stack):
    return {stack.container(name).id for name in NODES}


def cpu_limits(stack):
    return {stack.container(name).attrs["HostConfig"]["NanoCpus"] / 10**9 for name in NODES}


def test_memory_changes_in_place_beside_a_limit(make):
    spec = CACHE | {"limits": {"cpus": 1}, "memory": {"maxmemory": "128mb"}}
    stack = make(spec)
    before = container_ids(stack)
    memory_before = stack.container("node-1").attrs["HostConfig"]["Memory"]

    stack.write_spec(spec | {"memory": {"maxmemory": "256mb"}})
    stack.up().ok()

    assert container_ids(stack) == before
    assert stack.container("node-1").attrs["HostConfig"]["Memory"] > memory_before
    assert cpu_limits(stack) == {1}


def test_a_limit_that_was_changed_by_hand_is_set_back_in_place_after_a_refresh(make):
    stack = make(CACHE | {"limits": {"cpus": 1}})
    before = container_ids(stack)
    subprocess.run(["docker", "update", "--cpus=1.5", *before], check=True)

    stack.up("--refresh").ok()

    assert container_ids(stack) == before
    assert cpu_limits(stack) == {1}


def test_a_limit_is_added_changed_and_removed_without_data_loss(make):
    stack = make(CACHE)
    written = fill(stack.access(), "before")

    for cpus in (1, 2, None):
        stack.write_spec(CACHE | {"limits": {"cpus": cpus}})
        stack.up().ok()
        assert cpu_limits(stack) == {cpus or 0}
        assert lost(stack.access(), written) == []
        stack.preview("--expect-no-changes").ok()
