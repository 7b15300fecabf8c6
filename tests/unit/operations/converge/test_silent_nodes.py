"""When a silent server of a cluster is taken for one that hangs, and what is done then. No engine is asked."""

from collections.abc import Iterable
from datetime import UTC, datetime, timedelta
from types import SimpleNamespace
from typing import Any, cast

import pytest

from tests.unit.observations import foreign, formed, identifier, inventory_of, observed, replicated, silent, with_line
from topologies.docker.containers import node_containers
from topologies.docker.containers.node_containers import END, Containers, share_of
from topologies.errors import Unreachable
from topologies.health.observing.observation import NodeState
from topologies.operations.converge.silent_nodes import SILENT_SECONDS, SilentNodes, given_up
from topologies.stack.inventory import Inventory, NodeEntry

CLUSTER = inventory_of("cluster", shards=3, replicas=1)
REPLICA, PRIMARY = "node-1-2", "node-1-1"


def failed(name: str, states: dict[str, NodeState], flags: frozenset[str], **changes: object) -> dict[str, NodeState]:
    """`name` answers nobody; the others have these flags on it."""
    seen = {other: with_line(state, identifier(name), flags=flags, **changes) for other, state in states.items() if other != name}
    return seen | {name: silent(name)}


DEAD_REPLICA = failed(REPLICA, formed(CLUSTER), frozenset({"slave", "fail"}))
DEAD_PRIMARY = failed(PRIMARY, formed(CLUSTER), frozenset({"master", "fail"}))
REPLACED_PRIMARY = failed(PRIMARY, formed(CLUSTER, {1: REPLICA}), frozenset({"master", "fail"}), slots=())
STALE = "11:M 10 Jan 2027 07:24:10.660 * Ignore stale message from 0fcc64fc () in shard 2508503a"


def test_a_silent_replica_that_all_primaries_hold_for_failed_is_given_up() -> None:
    assert given_up(observed(CLUSTER, DEAD_REPLICA), CLUSTER) == (REPLICA,)


@pytest.mark.parametrize("flags", [frozenset({"slave"}), frozenset({"slave", "fail?"})])
def test_a_node_that_is_silent_to_us_alone_or_to_some_is_not_given_up(flags: frozenset[str]) -> None:
    assert given_up(observed(CLUSTER, failed(REPLICA, formed(CLUSTER), flags)), CLUSTER) == ()


def test_one_primary_that_still_reaches_it_is_enough_to_leave_it_alone() -> None:
    states = dict(DEAD_REPLICA)
    states["node-2-1"] = with_line(states["node-2-1"], identifier(REPLICA), flags=frozenset({"slave"}))
    assert given_up(observed(CLUSTER, states), CLUSTER) == ()


def test_without_a_primary_that_answers_or_with_a_stranger_in_its_place_nothing_is_given_up() -> None:
    alone = {name: silent(name) for name in DEAD_REPLICA}
    assert given_up(observed(CLUSTER, alone), CLUSTER) == ()
    assert given_up(observed(CLUSTER, DEAD_REPLICA | {REPLICA: foreign(REPLICA)}), CLUSTER) == ()
    replication = inventory_of("replication")
    assert given_up(observed(replication, replicated(replication) | {"node-2": silent("node-2")}), replication) == ()


class Engine:
    """An engine on which every node takes `share` of a processor."""

    def __init__(self, share: float | None, inventory: Inventory = CLUSTER) -> None:
        self.share, self.inventory = share, inventory
        self.restarted: list[tuple[str, int | None]] = []
        self.broken: set[str] = set()
        self.last_line = ""

    def last_line_of_server(self, _node: NodeEntry) -> str:
        return self.last_line

    def processor_share(self, node: NodeEntry) -> float | None:
        assert node.name in {one.name for one in self.inventory.data_nodes}
        return self.share

    def restart(self, node: NodeEntry, patience_seconds: int | None = None) -> None:
        self.restarted.append((node.name, patience_seconds))

    def gave_up(self, nodes: Iterable[NodeEntry]) -> str | None:
        return next((f"{node.name} does not start" for node in nodes if node.name in self.broken), None)


class Loop:
    """A loop that looks every second."""

    def __init__(self, share: float | None) -> None:
        self.engine = Engine(share)
        self.time = 0.0
        self.told: list[str] = []
        self.nodes = SilentNodes(CLUSTER, self.told.append, lambda: self.time, lambda _: cast(Containers, self.engine))
        self.answer: str | None = None

    def look(self, states: dict[str, NodeState], seconds: float) -> "Loop":
        for _ in range(int(seconds) + 1):
            self.answer = self.nodes.check(observed(CLUSTER, states))
            self.time += 1
        return self


def test_what_hangs_is_ended_at_once_and_started_again_and_that_is_told() -> None:
    loop = Loop(share=0.6).look(DEAD_REPLICA, SILENT_SECONDS)
    assert loop.engine.restarted == [(REPLICA, 0)]
    assert loop.told[0].startswith("node-1-2 hung")


@pytest.mark.parametrize(
    ("states", "last_line", "policy", "share", "is_restarted"),
    [
        (REPLACED_PRIMARY, "", "rdb", 1.0, True),
        (DEAD_PRIMARY, STALE, "aof", 1.0, True),
        (DEAD_PRIMARY, STALE, "aof", 0.003, False),
        (DEAD_PRIMARY, STALE, "rdb", 1.0, False),
        (DEAD_PRIMARY, "11:M 10 Jan 2027 07:24:10.660 * Cluster state changed: ok", "aof", 1.0, False),
    ],
)
def test_a_primary_with_slots_is_restarted_only_for_the_bug_and_without_loss(states, last_line, policy, share, is_restarted):
    loop = Loop(share)
    loop.engine.inventory = inventory_of("cluster", shards=3, replicas=1, persistence={"policy": policy})
    loop.engine.last_line = last_line
    assert loop.look(states, SILENT_SECONDS).engine.restarted == ([(PRIMARY, 0)] if is_restarted else [])


@pytest.mark.parametrize("share", [0.003, None])
def test_what_is_frozen_or_does_not_run_is_left_alone(share: float | None) -> None:
    loop = Loop(share).look(DEAD_REPLICA, 3 * SILENT_SECONDS)
    assert loop.engine.restarted == [] and loop.told == []


def test_the_patience_begins_anew_when_the_node_was_there_in_between_and_no_node_is_started_twice() -> None:
    loop = Loop(share=1.0).look(DEAD_REPLICA, SILENT_SECONDS - 2).look(formed(CLUSTER), 0).look(DEAD_REPLICA, SILENT_SECONDS - 2)
    assert loop.engine.restarted == []
    again = Loop(share=1.0).look(DEAD_REPLICA, 4 * SILENT_SECONDS)
    assert len(again.engine.restarted) == 1


def test_a_node_that_cannot_start_ends_the_wait_unless_it_is_to_be_replaced() -> None:
    loop = Loop(share=None)
    loop.engine.broken.add(REPLICA)
    assert loop.look(DEAD_REPLICA, 0).answer is None, "it may just have been started"
    assert loop.look(DEAD_REPLICA, 1).answer == "node-1-2 does not start"
    assert loop.nodes.check(observed(CLUSTER, DEAD_REPLICA), ignored=REPLICA) is None


def test_an_engine_that_does_not_answer_is_reported_once_and_ends_no_wait() -> None:
    told: list[str] = []
    clock = iter((0.0, SILENT_SECONDS, 2 * SILENT_SECONDS))

    def refuses(_: Inventory) -> Containers:
        raise Unreachable("the Docker engine does not answer")

    nodes = SilentNodes(CLUSTER, told.append, lambda: next(clock), refuses)
    assert [nodes.check(observed(CLUSTER, DEAD_REPLICA)) for _ in range(3)] == [None] * 3
    assert told == ["node-1-2 cannot be looked at: the Docker engine does not answer"]


@pytest.mark.parametrize(("seconds", "restarts", "fails"), [(2, 5, True), (2, 1, False), (3000, 5, False)])
def test_a_container_that_ends_soon_after_each_start_cannot_start(seconds: int, restarts: int, fails: bool) -> None:
    started = datetime(2026, 1, 1, tzinfo=UTC)
    state = {
        "Status": "restarting",
        "StartedAt": started.isoformat(),
        "FinishedAt": (started + timedelta(seconds=seconds)).isoformat(),
    }

    class Recorded(Containers):
        def __init__(self) -> None:
            self._restarts = {}
            self.inventory = CLUSTER

        def inspect(self, _node: NodeEntry) -> dict[str, Any]:
            return {"State": state, "RestartCount": restarts}

        def last_words(self, _node: NodeEntry) -> str:
            return "damaged"

    assert bool(Recorded().gave_up([CLUSTER.node(REPLICA)])) is fails


def sample(used_seconds: float, before: str = "2026-01-01T10:00:00.000000789Z") -> dict[str, Any]:
    return {
        "read": "2026-01-01T10:00:02.000000000Z",
        "preread": before,
        "cpu_stats": {"cpu_usage": {"total_usage": int((7 + used_seconds) * 1e9)}},
        "precpu_stats": {"cpu_usage": {"total_usage": 7 * 10**9}},
    }


def test_the_share_of_a_processor_is_what_was_used_between_two_readings() -> None:
    assert share_of(sample(1.0)) == pytest.approx(0.5)
    assert share_of(sample(1.0, before="0001-01-01T00:00:00Z")) is None, "there was no reading before"
    assert share_of({"read": "2026-01-01T10:00:02Z", "cpu_stats": {}, "precpu_stats": {}}) is None


WAITING_LOG = (
    b"no failover after 0 s, and 10.0.0.9 still holds data: promote it; or create /data/start-anyway to give that data up"
)


def containers_with(status: str, printed: str, log: bytes) -> tuple[Containers, list[str]]:
    """Containers that all print this for a script, and the list of the scripts that they have run."""
    scripts = []

    def exec_run(command):
        scripts.append(command[-1])
        return SimpleNamespace(exit_code=0, output=f"{printed}\n{END}".encode())

    container = SimpleNamespace(status=status, exec_run=exec_run, logs=lambda **_: log)
    inspection = {"State": {"Status": status}, "RestartCount": 0}
    api = SimpleNamespace(inspect_container=lambda _: inspection, logs=lambda *_, **__: log)
    engine = SimpleNamespace(api=api, containers=SimpleNamespace(get=lambda _: container))
    containers = Containers(inventory_of("replication"))
    containers._engines = SimpleNamespace(of=lambda _: engine)
    return containers, scripts


@pytest.mark.parametrize(
    ("status", "printed", "log", "gives_up"),
    [
        ("running", "waiting yes", WAITING_LOG, True),
        ("running", "waiting yes", b"a later line", True),
        ("running", "waiting no", WAITING_LOG, False),
        ("running", "", WAITING_LOG, True),
        ("running", "", b"Ready to accept connections", False),
        ("paused", "waiting yes", WAITING_LOG, False),
    ],
    ids=["it waits", "whatever it logs", "the log is from its last run", "release 0.8 waits", "release 0.8 runs", "frozen"],
)
def test_a_node_that_waits_for_a_person_ends_the_wait(status: str, printed: str, log: bytes, gives_up: bool, monkeypatch) -> None:
    monkeypatch.setattr(node_containers, "WAITING_POLL_SECONDS", 0)
    containers, _ = containers_with(status, printed, log)
    reason = containers.gave_up(containers.inventory.data_nodes[:1])
    assert (log.decode() in str(reason)) == gives_up


def test_a_poll_starts_a_process_in_a_silent_node_every_two_seconds(monkeypatch) -> None:
    containers, scripts = containers_with("running", "waiting no", b"")
    for now in (10.0, 11.0, 11.9, 12.0, 13.0, 14.0):
        monkeypatch.setattr(node_containers, "time", SimpleNamespace(monotonic=lambda now=now: now))
        containers.gave_up(containers.inventory.data_nodes[:1])
    assert len(scripts) == 2
