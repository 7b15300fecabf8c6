"""A client that never stops writing, while the primary hangs in a slow command or the network between the nodes is gone."""

import contextlib
import itertools
import threading
import time

import pytest
import redis
from redis.backoff import NoBackoff
from redis.exceptions import RedisClusterException
from redis.retry import Retry

from tests.live.faults import role_of
from tests.live.outages import SETTLE_SECONDS, Outages
from tests.live.sandboxes import running_stack
from tests.waiting import wait_until
from topologies.drills.faults.fault import Scene
from topologies.drills.faults.network import CHAIN_IN, Isolate
from topologies.drills.faults.plan import FaultPlan
from topologies.servers.application_client import application_client
from topologies.servers.node_connections import Fleet, node_client
from topologies.servers.timeouts import Timeouts
from topologies.spec.failover_time import cluster_recovery_bound
from topologies.spec.failure_policy import REPLICATION_IN_FLIGHT

pytestmark = pytest.mark.timed
KEY = "{b}"
"""In the first shard of a cluster."""
PATIENT = Timeouts(1.0, 600.0)
RETURN_SECONDS = 5.0
LAG_LIMIT = {"min_replicas_to_write": 1, "max_lag_seconds": 5}
MAY_SLEEP = {"parameters": {"enable-debug-command": "yes"}}
VALKEY, OLDEST = {"name": "valkey", "version": "9.1"}, {"name": "redis", "version": "7.0"}


class Writer(threading.Thread):
    """Appends numbers to a list. Like ioredis, it waits for a reply for as long as its connection lasts."""

    def __init__(self, stack: Outages) -> None:
        super().__init__(daemon=True)
        self.client = application_client(stack.access, timeouts=PATIENT, retry=Retry(NoBackoff(), 0))
        self.acknowledged: dict[int, float] = {}
        self.longest_wait = 0.0
        self.is_done = threading.Event()

    def run(self) -> None:
        for number in itertools.count():
            sent = time.monotonic()
            try:
                self.client.rpush(KEY, number)
                self.acknowledged[number] = time.monotonic()
            except redis.RedisError, RedisClusterException:
                time.sleep(0.05)
            self.longest_wait = max(self.longest_wait, time.monotonic() - sent)
            if self.is_done.wait(0.002):
                return

    def await_write(self) -> None:
        count = len(self.acknowledged)
        wait_until("a write", lambda: "" if len(self.acknowledged) > count else "none", SETTLE_SECONDS, 0.01)

    def lost_seconds(self) -> float:
        """From the first lost write to the last."""
        acknowledged = dict(self.acknowledged)
        present = set(map(int, self.client.lrange(KEY, 0, -1)))
        times = [moment for number, moment in acknowledged.items() if number not in present]
        return max(times) - min(times) if times else 0.0

    def steady_after(self, moment: float) -> float:
        """Seconds from that moment to the end of the last pause of more than a second."""
        pairs = itertools.pairwise(list(self.acknowledged.values()))
        return max((after - moment for before, after in pairs if after > moment and after - before > 1), default=0.0)


@pytest.fixture
def create(tmp_path, pytestconfig):
    with contextlib.ExitStack() as held:

        def create(spec) -> tuple[Outages, Writer]:
            stack = Outages(held.enter_context(running_stack("links", spec, tmp_path, pytestconfig)))
            held.callback(lambda: print(stack.logs()))
            stack.settle()
            (writer := Writer(stack)).start()
            held.callback(writer.is_done.set)
            writer.await_write()
            return stack, writer

        yield create


def case(*values, marks=pytest.mark.full, **spec):
    words = [*values, *(value.get("name", name) if isinstance(value, dict) else value for name, value in spec.items())]
    return pytest.param(*values, spec, marks=marks, id="-".join(map(str, words)))


def block(stack: Outages, name: str, seconds: float) -> None:
    """A slow command whose length does not depend on the machine."""
    with node_client(stack.access, stack.inventory.node(name), "admin", PATIENT) as client:
        client.execute_command("DEBUG", "SLEEP", seconds)


@pytest.mark.parametrize(
    ("seconds", "spec"),
    [
        case(10, topology="sentinel", replicas=1, marks=pytest.mark.release),
        case(10, topology="sentinel", replicas=1, engine=VALKEY, tls="required"),
        case(10, topology="sentinel", replicas=1, engine=OLDEST),
        case(12, topology="cluster"),
    ],
)
def test_a_primary_that_wakes_after_its_failover_loses_at_most_a_second(create, seconds, spec):
    stack, writer = create(spec | MAY_SLEEP)
    first = stack.data_nodes[0]
    block(stack, first, seconds)
    stack.await_node(first, lambda node: node.reachable and not node.is_primary)
    writer.await_write()
    print(f"lost: {writer.lost_seconds():.2f} s")
    assert writer.lost_seconds() <= REPLICATION_IN_FLIGHT


@pytest.mark.full
def test_a_primary_that_wakes_during_its_failover_loses_at_most_a_second(create):
    """Its scripts are frozen with it, and no sentinel names the successor yet."""
    stack, writer = create({"topology": "sentinel", "replicas": 1, "sentinel": {"down_after_seconds": 2}})
    container = stack.stack.container("node-1")
    with Fleet(stack.access) as fleet:
        container.pause()
        try:
            wait_until("a promotion", lambda: "" if role_of(fleet.links["node-2"]) == "primary" else "none", SETTLE_SECONDS, 0.01)
        finally:
            container.unpause()
    stack.await_node("node-1", lambda node: node.reachable and not node.is_primary)
    writer.await_write()
    print(f"lost: {writer.lost_seconds():.2f} s")
    assert writer.lost_seconds() <= REPLICATION_IN_FLIGHT


@pytest.mark.full
def test_a_primary_that_wakes_after_two_failovers_loses_at_most_a_second(create):
    fields = {"sentinel": {"down_after_seconds": 2}, "replicas": 3, "replication": {"min_replicas_to_write": 0}}
    stack, writer = create({"topology": "sentinel", **fields})
    container = stack.stack.container("node-1")
    container.pause()
    try:
        wait_until("a failover", lambda: "" if stack.primaries() else "none", SETTLE_SECONDS)
        time.sleep(5)  # the other replicas follow
        (second,) = stack.primaries()
        stack.kill(second)
        wait_until("another failover", lambda: "" if stack.primaries() else "none", SETTLE_SECONDS)
        time.sleep(2)  # all sentinels hear of it
    finally:
        container.unpause()
    stack.await_node("node-1", lambda node: node.reachable and not node.is_primary)
    writer.await_write()
    print(f"lost: {writer.lost_seconds():.2f} s")
    assert writer.lost_seconds() <= REPLICATION_IN_FLIGHT


@pytest.mark.full
def test_a_primary_that_was_cut_off_with_a_sentinel_gives_way_when_the_network_returns(create):
    stack, writer = create({"topology": "sentinel", "replicas": 1})
    side = [stack.inventory.node(name) for name in ("node-1", "sentinel-1")]
    others = [node.address for node in stack.inventory.nodes if node not in side]
    partition = Isolate(Scene(stack.access, other_side=others), side)
    try:
        partition.prepare()
        partition.inject()
        time.sleep(20)
        assert stack.primaries() == ["node-1", "node-2"]
    finally:
        partition.heal()
    returned = time.monotonic()
    stack.await_node("node-1", lambda node: node.reachable and not node.is_primary)
    print(f"it follows after {time.monotonic() - returned:.1f} s")
    assert time.monotonic() - returned < RETURN_SECONDS
    writer.await_write()


@pytest.mark.full
def test_a_primary_that_wakes_before_its_failover_stays_and_loses_nothing(create):
    stack, writer = create({"topology": "sentinel", "replicas": 1, "sentinel": {"down_after_seconds": 30}, **MAY_SLEEP})
    block(stack, "node-1", 4)
    woken = time.monotonic()
    time.sleep(3)
    assert (stack.primaries(), writer.lost_seconds()) == (["node-1"], 0)
    assert writer.steady_after(woken + 0.5) == 0
    assert "sync_partial_ok:0" in stack.ask("node-1", "INFO", "stats")


@pytest.mark.parametrize(
    ("seconds", "spec"),
    [
        case(15, topology="sentinel", marks=pytest.mark.release),
        case(100, topology="cluster", replication=LAG_LIMIT),
    ],
)
def test_writes_return_soon_after_the_network(create, seconds, spec):
    """Packets are dropped where they arrive, so that the sender notices as little as when a switch restarts."""
    stack, writer = create(spec)
    nodes = stack.inventory.nodes
    scene = Scene(stack.access, other_side=[node.address for node in nodes])
    outage = Isolate(scene, nodes, FaultPlan(do="isolate", direction="in"))
    try:
        outage.prepare()
        outage.inject()
        time.sleep(seconds)
        assert time.monotonic() - max(writer.acknowledged.values()) > 1, "the outage has not stopped the writes"
        returned = time.monotonic()
        outage.run_everywhere(f"iptables -w -F {CHAIN_IN}")
    finally:
        outage.heal()
    writer.await_write()
    stack.stack.wait_healthy(stack.access, SETTLE_SECONDS)
    healthy = time.monotonic() - returned
    time.sleep(RETURN_SECONDS)  # a needless failover would come now
    print(f"writes after {writer.steady_after(returned):.1f} s, ok after {healthy:.1f} s, lost: {writer.lost_seconds():.2f} s")
    if cluster := stack.inventory.cluster:
        assert writer.steady_after(returned) <= cluster_recovery_bound(cluster.node_timeout_ms / 1000).with_slack
    else:
        assert writer.steady_after(returned) <= RETURN_SECONDS


@pytest.mark.full
@pytest.mark.parametrize("topology", ["replication", "sentinel", "cluster"])
def test_a_primary_that_stops_lets_no_client_wait_for_a_silent_replica(create, topology):
    stack, writer = create({"topology": topology, "replicas": 2, "replication": {"min_replicas_to_write": 0}})
    first, *_, last = (stack.stack.container(node.name) for node in stack.inventory.data_nodes if node.shard == 1)
    last.pause()
    try:
        first.stop()
    finally:
        last.unpause()
    assert b"handed over" in first.logs()
    print(f"a write has waited {writer.longest_wait:.2f} s")
    assert writer.longest_wait < 2
