"""The bus of a cluster without `tls` takes orders only from the stack's nodes, and everything else works as without it."""

import json

import pytest

from tests.live.harness import build_image, throw_away_stack
from tests.live.ledger import Load, fill, lost, wait_until_durable
from tests.live.releases import check_out, up_with
from tests.live.strangers import assert_bus_is_closed, bus_file, certificates_in, is_let_in
from topologies.spec.engine_versions import TESTED

pytestmark = [pytest.mark.live, pytest.mark.full]

SPEC = {"topology": "cluster", "memory": {"maxmemory": "64mb"}}
LAST_WITH_OPEN_BUS = "a450960a"
CHECK = "cluster bus accepts only nodes with a certificate"
HEALTHY_SECONDS = 90


@pytest.fixture(scope="module")
def release(tmp_path_factory):
    return check_out(LAST_WITH_OPEN_BUS, tmp_path_factory.mktemp("release"))


def restart(stack, *names):
    for name in names:
        stack.container(name).restart(timeout=60)
        stack.wait_healthy(stack.access(), HEALTHY_SECONDS)


@pytest.mark.parametrize("server", TESTED, ids=lambda server: f"{server.name}-{server.version}")
def test_strangers_are_ignored_while_slots_move_and_nodes_restart(start, server):
    build_image(f"{server.name}-{server.version}")
    stack = start({**SPEC, "engine": {"name": server.name, "version": server.version}})
    access = stack.access()
    assert "ca" not in stack.outputs()["connection"]
    written = fill(access, "before", 1000)

    assert_bus_is_closed(stack)
    stack.script("reshard", "--weights", "1=1.1", "--way", "keys").ok()
    stack.script("reshard", "--weights", "2=1.1").ok()
    restart(stack, "node-1-1")  # it hands over, and then replicates from the port that its successor announces
    assert lost(access, written) == []


def test_nodes_with_ports_of_their_own_replicate_after_a_restart(make):
    """Redis 7.0 is the engine that replicates from the port that is announced for TLS."""
    build_image("redis-7.0")
    stack = make({**SPEC, "engine": {"version": "7.0"}, "network": {"announce": "localhost"}})
    written = fill(stack.access(), "before", 500)
    restart(stack, "node-1-1", "node-1-2")
    stack.script("reshard", "--weights", "1=1.1").ok()
    stack.script("drift").ok()
    assert lost(stack.access(), written) == []


def test_a_leaked_certificate_lets_a_stranger_in_until_it_is_rotated(make):
    stack = make(SPEC)
    access, leaked = stack.access(), bus_file(stack)
    with Load(access, "rotating", writers=2, pause=0.01) as load:
        load.wait_for(50)
        stack.script("rotate", "certificates").ok()
    assert (load.ledger.unknown, lost(access, load.ledger)) == (0, [])

    present = bus_file(stack)
    assert not is_let_in(access, leaked, certificates_in(present))
    restart(stack, "node-1-2")
    stack.preview("--expect-no-changes").ok()
    assert is_let_in(access, present, present), "the stranger of these tests could never get in"


def failed_checks(stack):
    checks = json.loads(stack.script("verify", "--json").output)["checks"]
    return "\n".join(f"{check['check']}: {check['reason']}" for check in checks if not check["passed"])


@pytest.mark.may_skip
def test_a_cluster_of_release_0_9_fails_the_check_and_switches_under_load(release, tmp_path, pytestconfig):
    with throw_away_stack("open-bus", SPEC, tmp_path, pytestconfig) as stack:
        stack.build_image()
        up_with(release, stack)
        access = stack.access()
        assert CHECK in failed_checks(stack)
        stack.script("reshard", "--weights", "1=1.1", "--way", "keys").ok()  # before the first `up` of this release

        with Load(access, "switching", writers=2, pause=0.01) as load:
            load.wait_for(100)
            stack.script("up", "--yes").ok()
            assert_bus_is_closed(stack)
        assert lost(access, load.ledger) == []
        assert failed_checks(stack) == ""


@pytest.mark.may_skip
def test_it_switches_although_a_node_is_down_and_a_shard_leaves_in_the_same_up(release, tmp_path, pytestconfig):
    """The node starts with TLS while the others have none, and the keys of the shard move with MIGRATE."""
    spec = {**SPEC, "shards": 4, "engine": {"version": "7.0"}}
    with throw_away_stack("open-bus", spec, tmp_path, pytestconfig) as stack:
        stack.build_image()
        up_with(release, stack)
        written = fill(stack.access(), "before")
        wait_until_durable(stack.access())
        stack.container("node-1-2").stop(timeout=60)

        stack.configure(shards="3")
        stack.script("up", "--yes").ok()
        stack.script("status").ok()
        assert_bus_is_closed(stack)
        assert lost(stack.access(), written) == []


@pytest.mark.may_skip
@pytest.mark.timed
def test_48_nodes_switch_under_load_and_form_their_cluster_again_after_down(release, tmp_path, pytestconfig):
    small = {"memory": {"maxmemory": "16mb"}, "replication": {"backlog": "1mb", "replica_buffer": "8mb"}}
    with throw_away_stack("open-bus", {**SPEC, "shards": 24, **small}, tmp_path, pytestconfig) as stack:
        stack.build_image()
        up_with(release, stack)
        access = stack.access()
        with Load(access, "switching", writers=2, pause=0.01) as load:
            load.wait_for(100)
            stack.script("up", "--yes", seconds=1800).ok()
        assert lost(access, load.ledger) == []
        assert_bus_is_closed(stack)

        stack.script("down").ok()
        stack.script("up").ok()
        assert lost(stack.access(), load.ledger) == []
