"""Stacks broken on purpose: on each seeded fault the drill that is named has to fail, for the reason that is stated.

The same drills must pass on the same stacks while these are intact. The end of the run lists what caught each fault.
"""

from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path
from typing import ClassVar

import pytest

from tests.conftest import FIGURE
from tests.drills.breaking import Undo, seed, take_back
from tests.drills.doctor import DOCTORED, Doctored
from tests.drills.drilling import FAST, answers, heal, journal_of, run_drill
from tests.drills.rows import Row, judge
from tests.drills.seeded import PROMISED, Control, drills_of, of_topology
from tests.live.harness import ROOT, Stack
from tests.live.sandboxes import running_stack
from tests.waiting import wait_until
from topologies.drills import steady_state
from topologies.drills.definition import find
from topologies.drills.history import read_history
from topologies.drills.judge.evaluate import judge_history
from topologies.drills.judge.verdict import Verdict
from topologies.drills.report.journal import EXIT_CODES, Journal, result_of
from topologies.drills.run_drills import EARLIER_RUN
from topologies.drills.runner import DrillRequest, criteria_of
from topologies.errors import ExitCode
from topologies.stack.inventory import Access, Topology

HEALTHY_SECONDS = 60
QUICK: tuple[Topology, ...] = ("standalone", "cluster")
"""Where `make test-live` runs the drills on an intact stack, too; `make test-full` does so on all topologies."""
STOP_PRIMARY = DrillRequest(find("stop-primary"), Path(), check_roles=False)
"""The drill whose history is judged again."""
OPTIONS = ("--no-up", "--rate", "200")
"""Another `pulumi up` would be one more thing that meets the seeded fault. A low rate keeps the clients on time."""
ShowRow = Callable[[Row], None]


@dataclass
class SeededStack:
    """A stack that is broken and put back, and what is left to be put back."""

    stack: Stack
    access: Access
    undo: list[Undo] = field(default_factory=list)

    def restore(self) -> None:
        """As it was: settings by hand, the memory of sentinels by a restart, what a drill may have left by `heal`."""
        undo, self.undo = self.undo, []
        take_back(self.access, undo)
        if undo:
            with ThreadPoolExecutor() as pool:
                list(pool.map(lambda node: self.stack.container(node.name).restart(timeout=5), self.access.inventory.sentinels))
        heal(self.stack).ok()
        wait_until(f"{self.stack.name} healthy again", lambda: steady_state.find_problem(self.access), HEALTHY_SECONDS)


@pytest.fixture
def show_row(record_property: Callable[[str, object], None]) -> ShowRow:
    """Shows the row at the end of the run."""

    def add(row: Row) -> None:
        record_property(FIGURE, f"{row.topology}, {row.seeded}: {row.drill} {'' if row.caught else 'NOT '}ok: {row.by}")

    return add


class Controls:
    """Subclassed for each topology."""

    topology: ClassVar[Topology]

    @pytest.fixture(scope="class")
    @classmethod
    def seeded_stack(cls, request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[SeededStack]:
        settings = {**FAST.get(cls.topology, {}), **PROMISED.get(cls.topology, {})}
        folder = tmp_path_factory.mktemp("stacks")
        name = f"controls-{cls.topology}"
        with running_stack(name, ROOT / "configs" / f"{cls.topology}.yaml", folder, request.config, **settings) as made:
            access = made.access()
            made.wait_healthy(access, HEALTHY_SECONDS)
            yield SeededStack(made, access)

    @pytest.fixture
    def intact(self, seeded_stack: SeededStack) -> Iterator[SeededStack]:
        """The stack as declared, before and after."""
        seeded_stack.restore()
        yield seeded_stack
        seeded_stack.restore()

    def test_the_drill_passes_on_the_intact_stack(
        self, seeded_stack: SeededStack, drill: str, tmp_path: Path, show_row: ShowRow
    ) -> None:
        seeded_stack.restore()
        result = run_drill(seeded_stack.stack, drill, tmp_path, *OPTIONS)
        journal = journal_of(result, tmp_path)
        show_row(Row(self.topology, "nothing", drill, journal.summary, result.code == ExitCode.OK, result.seconds))
        assert result.code == ExitCode.OK and journal.result == "met", result.told()

    def test_the_seeded_fault_is_caught(self, intact: SeededStack, control: Control, tmp_path: Path, show_row: ShowRow) -> None:
        intact.undo = seed(intact.access, control.steps)
        result = run_drill(intact.stack, control.drill, tmp_path, *OPTIONS)
        journal = journal_of(result, tmp_path) if (tmp_path / "journal.json").exists() else None
        caught, by = judge(control, result.code, result.text, answers(journal) if journal else None)
        was_void = journal and any(note.startswith(EARLIER_RUN) for note in journal.notes)
        assert caught or not was_void, f"the machine stalled, and the void run removed the seeded fault: {result.told()}"
        show_row(Row(self.topology, control.seeded, control.drill, by, caught, result.seconds))
        assert caught, f"{by}\n{result.told()}"


class TestStandalone(Controls):
    topology = "standalone"


class TestReplication(Controls):
    topology = "replication"


class TestSentinel(Controls):
    topology = "sentinel"


class TestCluster(Controls):
    topology = "cluster"

    @pytest.fixture(scope="class")
    @classmethod
    def passed(cls, seeded_stack: SeededStack, tmp_path_factory: pytest.TempPathFactory) -> tuple[Journal, Path]:
        """A drill that passed, with its history."""
        seeded_stack.restore()
        folder = tmp_path_factory.mktemp("passed")
        result = run_drill(seeded_stack.stack, "stop-primary", folder, *OPTIONS).ok()
        return journal_of(result, folder), folder / "history.jsonl"

    def test_a_true_history_passes_again(
        self, seeded_stack: SeededStack, passed: tuple[Journal, Path], show_row: ShowRow
    ) -> None:
        _, path = passed
        repetitions = judge_history(
            lambda: read_history(path), criteria_of(STOP_PRIMARY, STOP_PRIMARY.load, seeded_stack.access.inventory)
        )
        verdicts = [repetition.verdict for repetition in repetitions]
        show_row(Row(self.topology, "nothing", "stop-primary, judged again", f"{verdicts}", verdicts == [Verdict.TRUE], 0.0))
        assert verdicts == [Verdict.TRUE]

    @pytest.mark.parametrize("doctored", DOCTORED, ids=lambda one: one.name)
    def test_a_doctored_history_is_caught(
        self, seeded_stack: SeededStack, passed: tuple[Journal, Path], doctored: Doctored, show_row: ShowRow
    ) -> None:
        _, path = passed
        history = doctored.change(list(read_history(path)))
        (repetition,) = judge_history(
            lambda: history, criteria_of(STOP_PRIMARY, STOP_PRIMARY.load, seeded_stack.access.inventory)
        )
        check = next(check for check in repetition.checks if check.name == doctored.check)
        code = EXIT_CODES[result_of([repetition.verdict])]
        wanted = ExitCode.MISSED if doctored.verdict is Verdict.FALSE else ExitCode.UNKNOWN
        caught = check.verdict is doctored.verdict and code == wanted
        by = f"{check.name} {check.verdict}: {check.summary}; exit code {code.value}"
        show_row(Row(self.topology, f"history: {doctored.changed}", "stop-primary, judged again", by, caught, 0.0))
        assert caught, by


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    """Each class gets the drills and controls of its topology."""
    topology: Topology | None = getattr(metafunc.cls, "topology", None)
    if topology is not None and "drill" in metafunc.fixturenames:
        marks = () if topology in QUICK else (pytest.mark.full,)
        metafunc.parametrize("drill", [pytest.param(drill, marks=marks) for drill in drills_of(topology)])
    if topology is not None and "control" in metafunc.fixturenames:
        controls = of_topology(topology)
        metafunc.parametrize("control", controls, ids=[control.name for control in controls])
