"""Every drill that fits the default stack of a topology meets the default objectives there.

Ten times each (half of --kills), and once more on Valkey 9.1. `-k "TestCluster and crash"` chooses some of them.
"""

from collections.abc import Callable, Iterator
from pathlib import Path
from typing import ClassVar

import pytest

from tests.conftest import FIGURE
from tests.drills.drilling import FAST, drill, journal_of, json_of, run_drill
from tests.drills.proof import SECONDS_PER_DRILL, figures, missing_proof
from tests.live.harness import ROOT, Stack, throw_away_stack
from tests.unit.observations import inventory_of
from topologies.drills.definition import catalogue
from topologies.stack.inventory import Topology

UP_SECONDS = 60
EXPECTED_SECONDS = 30
SHARE_OF_KILLS = 2
"""Each drill is repeated half as often as --kills says."""
VALKEY = {"engine.name": "valkey", "engine.version": "9.1"}

Record = Callable[[str, object], None]


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    """One test for each drill that fits the stack of a class."""
    if "drill_name" in metafunc.fixturenames:
        inventory = inventory_of(metafunc.cls.topology)
        separate = pytest.mark.separate(seconds=EXPECTED_SECONDS * repetitions(metafunc.cls, metafunc.config))
        names = [name for name, definition in catalogue().items() if definition.misfit(inventory) is None]
        metafunc.parametrize("drill_name", [pytest.param(name, marks=separate) for name in names])


def repetitions(drills: "type[EveryDrill]", config: pytest.Config) -> int:
    return max(1, config.getoption("--kills") // SHARE_OF_KILLS) if drills.repeated else 1


class EveryDrill:
    """Subclassed by each topology and engine; those that take longest come first."""

    topology: ClassVar[Topology]
    engine: ClassVar[dict[str, str]] = {}
    repeated: ClassVar[bool] = True

    @pytest.fixture(scope="class")
    @classmethod
    def stack(cls, request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Stack]:
        settings = {**FAST.get(cls.topology, {}), **cls.engine}
        folder = tmp_path_factory.mktemp("stacks")
        with throw_away_stack(
            f"drills-{cls.topology}", ROOT / "configs" / f"{cls.topology}.yaml", folder, request.config, **settings
        ) as made:
            made.up().ok()
            made.wait_healthy(made.access(), UP_SECONDS)
            yield made

    def test_it_passes(
        self, stack: Stack, drill_name: str, pytestconfig: pytest.Config, tmp_path: Path, record_property: Record
    ) -> None:
        repeat = repetitions(type(self), pytestconfig)
        result = run_drill(stack, drill_name, tmp_path, "--repeat", str(repeat), seconds=SECONDS_PER_DRILL * repeat)
        journal = journal_of(result, tmp_path)
        record_property(FIGURE, f"{stack.name}: {drill_name}: {journal.result}; {figures(journal)}")
        result.ok()
        assert len(journal.repetitions) == repeat
        assert missing_proof(journal) == []

    def test_the_stack_is_as_declared_after_all_drills(self, stack: Stack) -> None:
        stack.wait_healthy(stack.access(), UP_SECONDS)
        stack.preview("--expect-no-changes").ok()


@pytest.mark.full
class TestSentinel(EveryDrill):
    topology = "sentinel"


@pytest.mark.full
class TestCluster(EveryDrill):
    topology = "cluster"


@pytest.mark.full
class TestReplication(EveryDrill):
    topology = "replication"


@pytest.mark.full
class TestStandalone(EveryDrill):
    topology = "standalone"

    def test_run_all_runs_those_that_fit(self, stack: Stack, tmp_path: Path) -> None:
        inventory = stack.access().inventory
        fitting = {one.name for one in catalogue().values() if one.misfit(inventory) is None}
        result = drill(stack, "run-all", "--report", str(tmp_path), "--json", seconds=SECONDS_PER_DRILL * len(fitting)).ok()
        assert {entry["drill"]: entry["result"] for entry in json_of(result)} == dict.fromkeys(fitting, "met")


@pytest.mark.full
class TestSentinelOnValkey(EveryDrill):
    topology, engine, repeated = "sentinel", VALKEY, False


@pytest.mark.full
class TestClusterOnValkey(EveryDrill):
    topology, engine, repeated = "cluster", VALKEY, False


@pytest.mark.full
class TestReplicationOnValkey(EveryDrill):
    topology, engine, repeated = "replication", VALKEY, False


@pytest.mark.full
class TestStandaloneOnValkey(EveryDrill):
    topology, engine, repeated = "standalone", VALKEY, False
