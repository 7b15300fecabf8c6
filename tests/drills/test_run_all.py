"""Every drill that fits the default stack of a topology meets the default objectives there.

A drill that test_catalogue.py runs on the same topology is left out, and so are those that a class names as run `elsewhere`.
"""

from collections.abc import Callable, Iterator
from pathlib import Path
from typing import ClassVar

import pytest

from tests.conftest import FIGURE
from tests.drills.drilling import FAST, drill, journal_of, json_of, run_drill
from tests.drills.places import PLACES
from tests.drills.proof import SECONDS_PER_DRILL, figures, missing_proof
from tests.drills.test_one_stack import IN_A_ROW
from tests.live.harness import ROOT, Stack, throw_away_stack
from tests.unit.observations import inventory_of
from topologies.drills.definition import catalogue
from topologies.stack.inventory import Topology

UP_SECONDS = 60
WITHOUT_FAILOVER = ("slow-link", "lossy-link", "slow-consumer")
"""They change no role, and run on a standalone."""

Record = Callable[[str, object], None]


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    """One test for each drill that fits the stack of a class."""
    if "drill_name" in metafunc.fixturenames:
        inventory = inventory_of(metafunc.cls.topology)
        covered = (*PLACES[metafunc.cls.topology].drills, *metafunc.cls.elsewhere)
        fitting = [name for name, definition in catalogue().items() if definition.misfit(inventory) is None]
        metafunc.parametrize("drill_name", [name for name in fitting if name not in covered])


class DefaultStack:
    """Subclassed by each topology."""

    topology: ClassVar[Topology]

    @pytest.fixture(scope="class")
    @classmethod
    def stack(cls, request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Stack]:
        settings = FAST.get(cls.topology, {})
        folder = tmp_path_factory.mktemp("stacks")
        with throw_away_stack(
            f"drills-{cls.topology}", ROOT / "configs" / f"{cls.topology}.yaml", folder, request.config, **settings
        ) as made:
            made.up().ok()
            made.wait_healthy(made.access(), UP_SECONDS)
            yield made


class EveryDrill(DefaultStack):
    elsewhere = ()

    def test_it_passes(self, stack: Stack, drill_name: str, tmp_path: Path, record_property: Record) -> None:
        result = run_drill(stack, drill_name, tmp_path, "--no-up", seconds=SECONDS_PER_DRILL)
        journal = journal_of(result, tmp_path)
        record_property(FIGURE, f"{stack.name}: {drill_name}: {journal.result}; {figures(journal)}")
        result.ok()
        assert missing_proof(journal) == []

    def test_the_stack_is_as_declared_after_all_drills(self, stack: Stack) -> None:
        stack.wait_healthy(stack.access(), UP_SECONDS)
        stack.preview("--expect-no-changes").ok()


@pytest.mark.full
class TestSentinel(EveryDrill):
    topology = "sentinel"
    elsewhere = (
        *IN_A_ROW,  # test_one_stack.py
        *WITHOUT_FAILOVER,
        "rotate-passwords",  # test_rotation.py
        "enable-tls",  # test_catalogue.py, and test_tls.py switches a Sentinel stack
        *("crash-replica", "fill-disk", "replace-node"),  # they change no role either, and run with plain replication
    )


@pytest.mark.full
class TestCluster(EveryDrill):
    topology = "cluster"
    elsewhere = (
        "rotate-passwords",  # test_catalogue.py: the same steps as with plain replication
        "enable-tls",  # test_catalogue.py, and test_tls.py switches a cluster
        "stop-primary",  # test_controls.py
        *("lossy-link", "fill-disk", "slow-consumer"),  # they change no role, and run on a standalone
        "replace-node",  # test_catalogue.py has replace-primary
    )


@pytest.mark.full
class TestReplication(EveryDrill):
    topology = "replication"
    elsewhere = (
        *WITHOUT_FAILOVER,
        "rotate-passwords",  # test_catalogue.py, with TLS
        *("crash-restart", "restart-all"),  # test_controls.py
        *("hang-primary", "isolate-primary", "flapping"),  # nobody takes over, as in crash-primary
    )


@pytest.mark.full
class TestStandalone(DefaultStack):
    topology = "standalone"

    def test_a_drill_is_repeated(self, stack: Stack, tmp_path: Path) -> None:
        result = run_drill(stack, "crash-restart", tmp_path, "--repeat", "2", seconds=2 * SECONDS_PER_DRILL).ok()
        assert len(journal_of(result, tmp_path).repetitions) == 2

    def test_run_all_runs_those_that_fit(self, stack: Stack, tmp_path: Path) -> None:
        inventory = stack.access().inventory
        fitting = {one.name for one in catalogue().values() if one.misfit(inventory) is None}
        result = drill(
            stack, "run-all", "--no-up", "--report", str(tmp_path), "--json", seconds=SECONDS_PER_DRILL * len(fitting)
        ).ok()
        assert {entry["drill"]: entry["result"] for entry in json_of(result)} == dict.fromkeys(fitting, "met")
