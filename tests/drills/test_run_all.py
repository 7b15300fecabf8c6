"""Every drill of the catalogue on a stack of every topology, with default objectives: all that fit do run, and all pass.

Ten times each (half of --kills), and once more on Valkey 9.1. `-k "TestCluster and crash"` chooses some of them.
"""

from collections.abc import Callable, Iterator
from pathlib import Path
from typing import ClassVar

import pytest

from tests.conftest import FIGURE
from tests.drills.drilling import FAST, drill, journal_of, json_of, run_drill
from tests.live.harness import ROOT, Stack, throw_away_stack
from topologies.drills.definition import catalogue
from topologies.drills.judge.verdict import Verdict
from topologies.drills.report.journal import Journal
from topologies.stack.inventory import Topology

UP_SECONDS = 60
SECONDS_PER_DRILL = 480
EXPECTED_SECONDS = 30
SHARE_OF_KILLS = 2
"""Each drill is repeated half as often as --kills says."""
VALKEY = {"engine.name": "valkey", "engine.version": "9.1"}

Record = Callable[[str, object], None]


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    """One test for each drill that is meant for the topology of a class."""
    if "drill_name" in metafunc.fixturenames:
        topology = metafunc.cls.topology
        separate = pytest.mark.separate(seconds=EXPECTED_SECONDS * repetitions(metafunc.cls, metafunc.config))
        names = [one.name for one in catalogue().values() if topology in one.topologies]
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

    def test_it_passes_or_does_not_fit(
        self, stack: Stack, drill_name: str, pytestconfig: pytest.Config, tmp_path: Path, record_property: Record
    ) -> None:
        misfit = catalogue()[drill_name].misfit(stack.access().inventory)
        repeat = repetitions(type(self), pytestconfig)
        result = run_drill(stack, drill_name, tmp_path, "--repeat", str(repeat), seconds=SECONDS_PER_DRILL * repeat)
        if misfit:
            result.failed().says(misfit)
            return
        journal = journal_of(result, tmp_path)
        record_property(FIGURE, f"{stack.name}: {drill_name}: {journal.result}; {figures(journal)}")
        result.ok()
        assert len(journal.repetitions) == repeat
        assert proven(journal) == []

    def test_the_stack_is_as_declared_after_all_drills(self, stack: Stack) -> None:
        stack.wait_healthy(stack.access(), UP_SECONDS)
        stack.preview("--expect-no-changes").ok()


def figures(journal: Journal) -> str:
    """What was measured in seconds, as min / median / max, and how many requests failed in a change that nobody may notice."""
    seconds = [
        f"{one.name} {one.least:.3f} / {one.middle:.3f} / {one.most:.3f}{'' if one.limit is None else f' of {one.limit:.2f}'} s"
        for one in journal.figures
        if one.unit == "s" and one.name in ("writes refused", "gap on other shards", "two primaries", "time to redundancy")
    ]
    unnoticed = [check.summary for repetition in journal.repetitions if (check := repetition.check("unnoticed"))]
    return ", ".join((*seconds, *unnoticed))


def proven(journal: Journal) -> list[str]:
    """What is missing for a proof: evidence of the fault, acknowledged writes, checks and objectives that are not true.

    Lost writes and two primaries are false as checks where an objective allows for some of them.
    """
    missing = [] if journal.result == "met" and not journal.problems else [journal.summary, *journal.problems]
    for repetition in journal.repetitions:
        marks = repetition.drawing["marks"]
        stages = {mark["stage"] for mark in marks if mark["what"] == "fault"}
        missing += [f"no {stage} of the fault" for stage in ("inject", "evidence", "heal") if stage not in stages]
        if not sum(window.acknowledged for window in repetition.windows):
            missing.append("no write was acknowledged")
        allowed = {"lost", "split-brain"}
        missing += [
            f"{check.name}: {check.summary}"
            for check in repetition.checks
            if check.verdict is not Verdict.TRUE and not (check.name in allowed and check.verdict is Verdict.FALSE)
        ]
        missing += [outcome.text for outcome in repetition.outcomes if outcome.verdict is not Verdict.TRUE]
        missing += [] if repetition.outcomes else ["nothing was compared with an objective"]
    return missing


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
