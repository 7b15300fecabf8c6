"""Drills that lose all data of a stack with backups: its nodes with their volumes, the newest backup, or everything by a
FLUSHALL.

The repository is in a volume or behind a REST server."""

from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import ClassVar

import pytest

from tests.drills.drilling import FAST, answers, journal_of, run_drill
from tests.live.harness import ROOT, Stack, throw_away_stack
from tests.live.rest import rest_server
from topologies.drills.definition import catalogue
from topologies.drills.judge.verdict import Verdict
from topologies.drills.report.journal import worst_workload_results
from topologies.drills.workloads.registry import RECIPES
from topologies.stack.inventory import Topology

pytestmark = pytest.mark.full

RPO_SECONDS, RTO_SECONDS = 120, 120
PROMISED = {
    "backup.objectives.rpo_seconds": str(RPO_SECONDS),
    "backup.objectives.rto_seconds": str(RTO_SECONDS),
    "backup.point_in_time": "true",
    "backup.objectives.lag_seconds": "60",
}


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    if "name" in metafunc.fixturenames:
        drills = catalogue()
        metafunc.parametrize("name", [name for name in metafunc.cls.names if metafunc.cls.topology in drills[name].topologies])


class WithBackups:
    topology: ClassVar[Topology]
    remote: ClassVar[bool] = False

    @pytest.fixture(scope="class")
    @classmethod
    def stack(cls, request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Stack]:
        spec, folder = ROOT / "configs" / f"{cls.topology}.yaml", tmp_path_factory.mktemp("stacks")
        settings = {**FAST.get(cls.topology, {}), **PROMISED}
        with ExitStack() as stack:
            server = stack.enter_context(rest_server(checks_uploads=False)) if cls.remote else None
            settings |= server.overrides if server else {}
            made = stack.enter_context(throw_away_stack(f"loss-{cls.topology}", spec, folder, request.config, **settings))
            made.up().ok()
            made.wait_healthy(made.access(), 60)
            if server:
                server.tell(made)
            yield made


class DataLoss(WithBackups):
    """Subclassed by other topologies, each with a share of the drills. test_catalogue.py runs all of them on a cluster."""

    names: ClassVar[tuple[str, ...]]

    def test_what_was_acknowledged_before_the_cut_is_there_again(self, stack: Stack, name: str, tmp_path: Path) -> None:
        result = run_drill(stack, name, tmp_path, seconds=420)
        journal = journal_of(result, tmp_path)
        result.ok()
        found = answers(journal)
        assert found["check before-cut"][0] is Verdict.TRUE
        assert found["check lost"][0] is Verdict.FALSE, "else nothing was lost at all, and nothing brought back"
        stages = [mark["stage"] for mark in journal.repetitions[0].drawing["marks"] if mark["what"] == "fault"]
        assert stages[:2] == ["cut", "inject"]


class TestStandaloneOverRest(DataLoss):
    topology = "standalone"
    names = ("corrupt-backup",)
    remote = True


@pytest.mark.full
class TestSentinel(DataLoss):
    topology = "sentinel"
    names = ("point-in-time",)


@pytest.mark.full
class TestCluster(WithBackups):
    topology = "cluster"

    def test_careful_uses_hold_while_everything_is_lost_and_restored(self, stack: Stack, tmp_path: Path) -> None:
        result = run_drill(stack, "lose-everything", tmp_path, "--workload", "all", seconds=1200)  # a busy machine: four tries
        found = {use.name: use for use, _ in worst_workload_results(journal_of(result, tmp_path).repetitions)}
        assert set(found) == set(RECIPES)
        assert [f"{use.name}: {use.sentence}" for use in found.values() if use.verdict != "true"] == [], result.told()

    def test_slots_that_a_restore_shares_out_anew_are_no_split_brain(self, stack: Stack, tmp_path: Path) -> None:
        stack.script("reshard", "--weights", "1=2").ok()
        result = run_drill(stack, "lose-everything", tmp_path, "--no-up", seconds=420)
        assert answers(journal_of(result, tmp_path))["check split-brain"][0] is Verdict.TRUE
        result.ok()
