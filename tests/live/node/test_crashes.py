"""A replica takes over at once from a crashed server, unless that could cost more than a restart."""

import contextlib
import os
import signal
import statistics
import time

import pytest

from tests.conftest import FIGURE
from tests.live.crashes import Crashes
from tests.live.faults import kill_servers, server_process
from tests.live.sandboxes import running_stack
from tests.waiting import wait_until
from topologies.errors import Unreachable
from topologies.operations.converge.converge import converge
from topologies.operations.switchover import switchover
from topologies.spec.failure_policy import EVERYSEC
from topologies.testing import sandbox

pytestmark = pytest.mark.timed  # without CPU time, a node rightly leaves it to the ordinary failover

SLOW_LOADING = "key-load-delay 10000\nloading-process-events-interval-bytes 1024"
both = pytest.mark.parametrize("topology", ["sentinel", "cluster"])


@pytest.fixture
def create(tmp_path, pytestconfig):
    """Stacks with the default timeouts, which no restart of a container reaches."""
    with contextlib.ExitStack() as held:

        def create(topology: str, **fields) -> Crashes:
            spec = {"topology": topology, "memory": {"maxmemory": "64mb"}, **fields}
            crashes = Crashes(held.enter_context(running_stack("crash", spec, tmp_path, pytestconfig)))
            held.callback(lambda: print(crashes.logs()))
            return held.enter_context(crashes.under_load())

        yield create


def crash(stack: Crashes, *names: str) -> str:
    with stack.crashing(*names) as said:
        kill_servers(stack.stack, map(stack.inventory.node, names))
    return "\n".join(said)


def is_immediate(said: str) -> bool:
    return all("took over" in line for line in said.splitlines())


def hold_back(stack: Crashes, *replicas: str) -> None:
    for name in replicas:
        stack.ask(name, "CLIENT", "PAUSE", 4000, "WRITE")
    time.sleep(1.5)  # the lag


@both
def test_a_crash_during_a_fork_then_one_of_the_successor(create, topology):
    stack = create(topology)
    first = stack.writer()
    stack.ask(first, "CONFIG", "SET", "rdb-key-save-delay", 60_000_000)
    stack.ask(first, "BGSAVE")
    assert is_immediate(crash(stack, first))
    second = stack.writer()
    assert second != first
    stack.await_healthy()
    with stack.crashing(second) as said:
        os.kill(server_process(stack.stack, second), signal.SIGSEGV)
    assert is_immediate(*said)
    assert stack.writer() != second
    stack.check()


@both
def test_a_successor_that_crashes_before_the_first_node_is_back(create, topology):
    stack = create(topology)
    with stack.crashing(first := stack.writer()):
        kill_servers(stack.stack, [stack.inventory.node(first)])
        stack.crashed.append(second := stack.writer())
        kill_servers(stack.stack, [stack.inventory.node(second)])
    assert second != first
    stack.check()


@both
def test_a_lagging_replica_is_never_chosen(create, topology):
    stack = create(topology, replicas=2)
    lagging, current = stack.replicas()
    stack.ask(lagging, "CONFIG", "SET", "replica-priority", 1)
    hold_back(stack, lagging)
    assert is_immediate(crash(stack, stack.writer()))
    assert stack.writer() == current
    stack.ask(lagging, "CONFIG", "SET", "replica-priority", 100)
    stack.await_healthy()
    hold_back(stack, *stack.replicas())
    assert "no replica is in sync" in crash(stack, current)
    assert stack.writer() == current
    stack.check()


def test_two_shards_at_once_take_turns(create):
    stack = create("cluster", shards=5)
    assert is_immediate(crash(stack, stack.writer(1), stack.writer(2)))
    stack.check()


def test_a_cluster_holds_no_election_that_could_go_wrong(create):
    stack = create("cluster")
    assert crash(stack, stack.writer(1), stack.writer(2)).count("no majority") == 2
    stack.check()
    first = stack.writer(3)
    assert is_immediate(crash(stack, first))
    stack.await_healthy()
    stack.crashed.append(stack.writer(3))
    switchover(stack.access, shard=3)
    stack.await_healthy()
    stack.run(first, "rm /data/last-crash")
    assert "too recent" in crash(stack, first)
    stack.check()


def test_a_minority_of_sentinels_promotes_nobody(create):
    stack = create("sentinel")
    stack.kill(*stack.sentinels[1:])
    first = stack.writer()
    assert "too few sentinels" in crash(stack, first)
    stack.start(*stack.sentinels)
    assert stack.writer() == first
    stack.check()


def test_a_crash_loop_ends_after_one_round(create):
    stack = create("sentinel", replicas=1)
    first = stack.writer()
    for _ in range(2):
        assert is_immediate(crash(stack, stack.writer()))
        stack.await_healthy()
    assert "s ago, too" in crash(stack, first)
    assert stack.writer() == first
    stack.check()


@pytest.mark.parametrize(("topology", "fields"), [("sentinel", {}), ("sentinel", {"sentinel": {"count": 1}}), ("cluster", {})])
def test_a_container_that_returns_and_loads_slowly_blocks_no_failover(create, topology, fields):
    """redis issue 4561."""
    stack = create(topology, **fields)
    first = stack.writer()
    stack.write("slow", 3000)
    stack.ask(first, "BGREWRITEAOF")
    stack.await_node(first, lambda node: not node.info.persistence.rewrite_in_progress)
    stack.edit_volume(first, "/config", f"echo '{SLOW_LOADING}' >> data/declared.conf")
    with stack.crashing(first):
        stack.kill(first)
        stack.start(first)
    assert stack.writer() != first
    stack.await_node(first, lambda node: node.loading)
    stack.ask(first, "CONFIG", "SET", "key-load-delay", 0)
    stack.check()


@both
def test_a_primary_without_files_does_not_empty_its_replicas(create, topology):
    """redis issue 1297."""
    stack = create(topology, persistence="none", tls="required", engine={"name": "valkey", "version": "9.1"})
    assert is_immediate(crash(stack, stack.writer()))
    stack.check()


def test_the_oom_killer_leaves_the_start_script_alive(create):
    """redis issue 509."""
    stack = create("sentinel")
    stack.stack.container(first := stack.writer()).update(mem_limit="100m", memswap_limit="100m")
    with stack.crashing(first) as said, pytest.raises(Unreachable):
        stack.ask(first, "EVAL", "local all = {} for i = 1, 400 do all[i] = i .. ARGV[1] end", 0, "x" * 1_000_000)
    assert is_immediate(*said)
    assert stack.writer() != first
    stack.check()


def test_a_crashed_node_does_not_take_the_role_back_while_its_successor_is_down(create):
    """redis issue 12570."""
    stack = create("sentinel", replicas=1, sentinel={"down_after_seconds": 2, "failover_timeout_seconds": 3})
    first = stack.writer()
    assert is_immediate(crash(stack, first))
    stack.kill(first)
    assert stack.write("only-on-the-successor")
    time.sleep(EVERYSEC)
    with stack.crashing(second := stack.writer()):
        stack.kill(second)
        stack.start(first)
        time.sleep(8)  # longer than a failover takes
        assert stack.primaries() == []
        stack.start(second)
    stack.check()
    assert stack.unserved() == set()


def test_a_running_node_follows_the_setting(create):
    stack = create("sentinel", replication={"failover_on_crash": False})
    kill_servers(stack.stack, [stack.inventory.node(first := stack.writer())])
    assert stack.writer() == first
    converge(stack.access)
    stack.edit_volume(first, "/config", "sed -i /FAILOVER_ON_CRASH/s/no/yes/ node-*/node.env")
    wait_until("a health check", lambda: stack.run(first, "[ -s /data/last-offset ] || echo none"), 30, 0.5)
    assert is_immediate(crash(stack, first))
    stack.check()


@pytest.mark.parametrize("topology", ["standalone", "cluster"])
def test_a_sandbox_has_the_fault(topology):
    with sandbox(topology) as stack:
        first = stack.primary()
        stack.crash_process()
        stack.wait_until_healthy()
        assert (stack.primary() == first) == (topology == "standalone"), stack.logs()
        assert stack.client().set("after", 1)


@pytest.mark.full
@both
def test_ten_crashes_under_load(create, topology, record_property):
    stack = create(topology)
    outcomes = []
    for number in range(10):
        primary = stack.writer(number % len(stack.keys) + 1)
        for name in stack.replicas(stack.inventory.node(primary).shard):
            stack.await_node(name, lambda node: node.replication and node.replication.link_up and not node.unpromotable)
        stack.prepare(primary)
        outcomes.append(crash(stack, primary))
    lost, written = stack.check(), sum(map(len, stack.writes.values()))
    pauses = f"median {statistics.median(stack.pauses()):.2f} s, maximum {max(stack.pauses()):.2f} s"
    record_property(FIGURE, f"{topology}: {lost} of {written} writes lost in {len(outcomes)} crashes; no writes: {pauses}")
    assert [said for said in outcomes if not is_immediate(said)] == []
