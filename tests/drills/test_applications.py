"""Uses of Redis through drills: careful ones hold, every careless twin is caught, and keys of strangers stay as they are.

Drills with uses are part of the full run, but for one: several instances of every use take a processor of their own.
"""

from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any, ClassVar

import pytest
import redis

from tests.conftest import FIGURE
from tests.drills.breaking import seed, take_back
from tests.drills.drilling import FAST, run_drill
from tests.drills.seeded import Setting
from tests.live.harness import ROOT, Stack
from tests.live.sandboxes import running_stack
from tests.postgres import MISSING, Server
from topologies.docker.engine.docker_client import docker_client
from topologies.drills.defaults import KEY_PREFIX
from topologies.drills.judge.evaluate import WorkloadResult
from topologies.drills.report import journal as journals
from topologies.drills.report.journal import worst_workload_results
from topologies.drills.workloads.registry import NAIVE, RECIPES
from topologies.errors import ExitCode
from topologies.health.observing.observation import observe_stack
from topologies.recipes.bloom_filter import BloomFilter
from topologies.recipes.broadcast import Channel
from topologies.recipes.distributed_lock import FencedLock
from topologies.recipes.feature_flags import FeatureFlags
from topologies.recipes.job_queue import JobQueue
from topologies.recipes.leaderboard import Leaderboard
from topologies.recipes.session_store import SessionStore
from topologies.recipes.time_series import TimeSeries
from topologies.recipes.unique_visitors import UniqueVisitors
from topologies.servers.application_client import application_client
from topologies.servers.node_connections import node_client
from topologies.spec.host_names import LOCAL_HOST
from topologies.stack.inventory import Access, Topology

pytestmark = pytest.mark.full

LOSERS = ("leaderboard", "broadcast")
"""Uses that write often enough behind a partition to lose seconds of it when the old primary steps down."""
ELSEWHERE: dict[Topology, set[str]] = {
    "sentinel": set(), "cluster": {"near-cache-careless", "broadcast-careless", "leaderboard-total"},
}  # fmt: skip
"""Naive versions that only break on another topology: see `WHY_NOT_BROKEN` in `workloads/comparison.py`."""
HEALTHY_SECONDS = 90
COMMAND_BYTES = 25
"""More than the PING that a primary sends to its replicas, less than any command with a key."""
STEPS = f"{KEY_PREFIX}:steps"
STRANGERS = {f"stranger:{number}": f"value {number}" for number in range(50)}


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    if "drill" in metafunc.fixturenames:
        metafunc.parametrize("drill", metafunc.cls.drills)


class Playing:
    """A stack of its own for each topology, and drills with workloads on it."""

    topology: ClassVar[Topology]

    @pytest.fixture(scope="class")
    @classmethod
    def stack(cls, request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Stack]:
        spec = ROOT / "configs" / f"{cls.topology}.yaml"
        folder = tmp_path_factory.mktemp("stacks")
        with running_stack(f"uses-{cls.topology}", spec, folder, request.config, **FAST.get(cls.topology, {})) as made:
            yield made

    def play(
        self, stack: Stack, drill: str, names: tuple[str, ...], report: Path, tell: Any, *arguments: str
    ) -> dict[str, WorkloadResult]:
        """One drill with these workloads; what became of each. What the drill says of the stack itself is for other tests."""
        stack.wait_healthy(stack.access(), HEALTHY_SECONDS)
        result = run_drill(stack, drill, report, "--no-up", "--workload", ",".join(names), *arguments)
        assert result.code in (ExitCode.OK, ExitCode.MISSED, ExitCode.UNKNOWN), result.told()
        journal = journals.load(report)
        assert not journal.problems, result.told()
        found = {use.name: use for use, _ in worst_workload_results(journal.repetitions)}
        for use in found.values():
            tell(FIGURE, f"{self.topology}, {drill}, {use.name}: {use.verdict}: {use.sentence}")
        assert set(found) == set(names)
        return found


class Applications(Playing):
    """Subclassed for each topology that fails over by itself."""

    def test_careful_uses_hold_and_strangers_are_not_touched(self, stack: Stack, tmp_path: Path, record_property: Any) -> None:
        access = stack.access()
        stack.wait_healthy(access, HEALTHY_SECONDS)
        put_strangers(access)
        found = self.play(stack, "crash-primary", RECIPES, tmp_path, record_property)
        assert [f"{use.name}: {use.sentence}" for use in found.values() if use.verdict == "false"] == []
        stack.wait_healthy(access, HEALTHY_SECONDS)
        strangers, ours = keys(access)
        assert strangers == STRANGERS
        assert ours == []

    def test_what_is_repeated_writes_again_so_that_wait_has_something_to_wait_for(self, stack: Stack) -> None:
        access = stack.access()
        stack.wait_healthy(access, HEALTHY_SECONDS)
        client = application_client(access)
        silent = []
        for word, do in steps(client).items():
            do()
            before = offset(access)
            do()
            if offset(access) - before < COMMAND_BYTES:
                silent.append(word)
        for key in client.scan_iter(match=f"{STEPS}:*"):
            client.delete(key)
        assert silent == []

    def test_a_refusal_is_never_taken_for_done(self, stack: Stack) -> None:
        """A replica refuses every write, also one in the middle of a script."""
        access = stack.access()
        stack.wait_healthy(access, HEALTHY_SECONDS)
        replica = next(node for node in access.inventory.data_nodes if not observe_stack(access).of(node.name).is_primary)
        taken = []
        for word, do in steps(node_client(access, replica, user="app")).items():
            try:
                do()
            except redis.RedisError:
                continue
            taken.append(word)
        assert taken == []

    def test_a_session_may_have_more_fields_than_lua_can_unpack(self, stack: Stack) -> None:
        access = stack.access()
        stack.wait_healthy(access, HEALTHY_SECONDS)
        sessions = SessionStore(application_client(access), 60, prefix=f"{STEPS}:session")
        fields = {f"field-{number}": "x" for number in range(10_000)}
        assert sessions.start("large", fields)
        assert sessions.access("large", fields) == fields
        sessions.logout("large")

    @pytest.mark.full
    def test_every_careless_use_is_caught_by_a_drill(self, stack: Stack, tmp_path: Path, record_property: Any) -> None:
        missing = set(NAIVE) - ELSEWHERE[self.topology]
        for number, drill in enumerate(("hang-primary", "isolate-primary", "crash-primary")):
            if missing:
                names = tuple(sorted(missing))
                found = self.play(stack, drill, names, tmp_path / str(number), record_property)
                missing -= {name for name, use in found.items() if use.verdict == "false"}
        assert missing == set()

    @pytest.mark.full
    def test_careful_uses_hold_within_what_the_policy_promises(
        self, stack: Stack, drill: str, tmp_path: Path, record_property: Any
    ) -> None:
        found = self.play(stack, drill, RECIPES, tmp_path, record_property)
        assert [f"{use.name}: {use.sentence}" for use in found.values() if use.verdict != "true"] == []

    @pytest.mark.full
    def test_nothing_is_lost_when_the_application_waits_for_every_replica(
        self, stack: Stack, tmp_path: Path, record_property: Any
    ) -> None:
        replicas = str(stack.access().inventory.replicas)
        names = ("lock", "queue", "session", "leaderboard", "broadcast", "write-behind", "visits")
        found = self.play(stack, "isolate-primary", names, tmp_path, record_property, "--mode", "wait", "--acks", replicas)
        assert [f"{use.name}: {use.sentence}" for use in found.values() if use.verdict != "true"] == []


class TestSentinel(Applications):
    topology = "sentinel"
    drills = ("hang-primary", "isolate-primary")

    @pytest.mark.full
    @pytest.mark.skipif(bool(MISSING), reason=MISSING)
    def test_caches_hold_before_a_postgresql_too_and_leave_no_table(
        self, stack: Stack, tmp_path: Path, record_property: Any
    ) -> None:
        network = docker_client(LOCAL_HOST).networks.get(stack.access().inventory.network.name)
        with Server(network.attrs["IPAM"]["Config"][0]["Gateway"]) as server:
            told = tmp_path / "origin"
            told.write_text(server.url)
            names = ("cache-aside", "write-behind")
            found = self.play(stack, "crash-primary", names, tmp_path / "report", record_property, "--origin", str(told))
            assert [f"{use.name}: {use.sentence}" for use in found.values() if use.verdict != "true"] == []
            assert server.ask("SELECT count(*) FROM pg_tables WHERE tablename LIKE 'drill%'") == [[0]]
            assert server.ask("SELECT xact_commit > 100 FROM pg_stat_database WHERE datname = current_database()") == [[True]]
        written = (file.read_text() for file in (tmp_path / "report").iterdir())
        assert not any(server.password in text for text in written)

    @pytest.mark.full
    def test_where_nothing_limits_what_a_cut_off_primary_takes_careful_uses_fail_with_what_they_lost(
        self, stack: Stack, tmp_path: Path, record_property: Any
    ) -> None:
        access = stack.access()
        stack.wait_healthy(access, HEALTHY_SECONDS)
        undo = seed(access, (Setting("data", "min-replicas-to-write", "0"),))
        try:
            found = self.play(stack, "isolate-primary", RECIPES, tmp_path, record_property)
        finally:
            take_back(access, undo)
        broken = {name: use.sentence for name, use in found.items() if use.verdict == "false"}
        assert set(LOSERS) <= set(broken), broken


@pytest.mark.full
class TestCluster(Applications):
    topology = "cluster"
    drills = ("isolate-primary",)

    def test_careful_uses_hold_while_slots_move(self, stack: Stack, tmp_path: Path, record_property: Any) -> None:
        found = self.play(stack, "reshard", RECIPES, tmp_path, record_property)
        assert [f"{use.name}: {use.sentence}" for use in found.values() if use.verdict != "true"] == []

    def test_a_workload_whose_keys_have_no_slot_in_common_is_refused_before_anything_is_touched(
        self, stack: Stack, tmp_path: Path
    ) -> None:
        access = stack.access()
        stack.wait_healthy(access, HEALTHY_SECONDS)
        names = "leaderboard,leaderboard-total"
        before = keys(access)
        result = run_drill(stack, "crash-primary", tmp_path / "report", "--no-up", "--workload", names)
        result.failed(ExitCode.INVALID).says("leaderboard-total cannot be played", "give all one {hash tag}")
        assert keys(access) == before
        assert all(observe_stack(access).of(node.name).reachable for node in access.inventory.data_nodes)
        assert not (tmp_path / "report").exists()


@pytest.mark.full
class TestReplication(Playing):
    topology = "replication"

    def test_careful_uses_find_the_replica_that_was_promoted_by_hand(
        self, stack: Stack, tmp_path: Path, record_property: Any
    ) -> None:
        """A hung primary closes no connection, so this is harder than a crash."""
        found = self.play(stack, "hang-takeover", RECIPES, tmp_path, record_property)
        assert [f"{use.name}: {use.sentence}" for use in found.values() if use.verdict != "true"] == []


def steps(client: Any) -> dict[str, Callable[[], object]]:
    """One step of every use that takes something as done when it is answered."""
    name = "step"
    lock = FencedLock(client, name, 60, prefix=f"{STEPS}:lock")
    return {
        "lock": lock.acquire,
        "queue": lambda: JobQueue(client, name, prefix=f"{STEPS}:queue").put("1"),
        "board": lambda: Leaderboard(client, name, prefix=f"{STEPS}:board").add("player", 1, "1"),
        "broadcast": lambda: Channel(client, name, prefix=f"{STEPS}:broadcast").publish("1"),
        "flags": lambda: FeatureFlags(client, name, {"flag": "off"}, prefix=f"{STEPS}:flags").publish("flag", "on", 1),
        "session start": lambda: SessionStore(client, 60, prefix=f"{STEPS}:session").start(name, {"user": "1"}),
        "time series": lambda: TimeSeries(client, name, prefix=f"{STEPS}:series").add(1, 1),
        "bloom": lambda: BloomFilter(client, name, 100, prefix=f"{STEPS}:bloom").add("member"),
        "visits": lambda: UniqueVisitors(client, name, prefix=f"{STEPS}:visits").add(1),
    }


def put_strangers(access: Access) -> None:
    """Keys of somebody else, on whichever node takes each."""
    clients = primaries(access)
    for key, value in STRANGERS.items():
        for client in clients:
            try:
                client.set(key, value)
                break
            except Exception as error:
                if "MOVED" not in str(error) and type(error).__name__ != "MovedError":
                    raise


def keys(access: Access) -> tuple[dict[str, str], list[str]]:
    """Keys of strangers with their values, and keys of drills, on all primaries; probes of writability are not counted."""
    strangers: dict[str, str] = {}
    ours: list[str] = []
    for client in primaries(access):
        for key in client.scan_iter(count=1000):
            if key.startswith("stranger:"):
                strangers[key] = client.get(key)
            elif key.startswith(KEY_PREFIX) and "probe" not in key:
                ours.append(key)
    return strangers, ours


def offset(access: Access) -> int:
    """How far all primaries have written, in bytes of replication."""
    return sum(int(client.info("replication")["master_repl_offset"]) for client in primaries(access))


def primaries(access: Access) -> list[Any]:
    seen = observe_stack(access)
    nodes = [node for node in access.inventory.data_nodes if seen.of(node.name).is_primary]
    return [node_client(access, node, decode_responses=True) for node in nodes]
