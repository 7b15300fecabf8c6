"""Running all drills: each is run, whatever became of the others, and the worst result counts."""

import json
from contextlib import nullcontext
from pathlib import Path
from types import SimpleNamespace
from typing import Any, cast

import pytest

from tests.unit.observations import inventory_of
from topologies.drills import run_drills
from topologies.drills.definition import catalogue, find
from topologies.drills.run_drills import DrillResult, run_all, run_drill, worst_exit_code
from topologies.drills.runner import DrillRequest
from topologies.errors import CheckFailed, ExitCode, InvalidInput, Undetermined, Unreachable, UsageError
from topologies.stack.inventory import Access
from topologies.stack.program_project import SavedOutputs

DRILLS = [drill for drill in catalogue().values() if not drill.traits.needs_pulumi][:4]


def journal(code: ExitCode, interrupted: bool = False, stalled: bool = False, summary: str = "") -> Any:
    found = SimpleNamespace(exit_code=code, interrupted=interrupted, is_void=stalled, summary=summary)
    found.model_copy = lambda update: SimpleNamespace(**{**vars(found), **update})
    return found


def run_with(
    monkeypatch: pytest.MonkeyPatch, *ends: Any, drills: int | None = None, access: Access | None = None
) -> tuple[ExitCode, list[DrillResult], list[DrillRequest]]:
    """Run as many drills as there are ends: a journal, or an error that is raised."""
    orders: list[DrillRequest] = []
    left = iter(ends)

    class Runner:
        def __init__(self, _access: Access, order: DrillRequest, _progress: object) -> None:
            orders.append(order)

        def run(self) -> Any:
            end = next(left)
            if isinstance(end, BaseException):
                raise end
            return end

    monkeypatch.setattr(run_drills, "DrillRunner", Runner)
    monkeypatch.setattr(run_drills, "save_report", lambda *_: None)
    monkeypatch.setattr(run_drills, "drill_lock", lambda *_: nullcontext())
    access = access or cast(Access, SimpleNamespace(inventory=inventory_of("cluster")))
    found: list[DrillResult] = []
    code = run_all(
        access, [DrillRequest(drill, Path("reports")) for drill in DRILLS[: drills or len(ends)]], lambda _: None, found.append
    )
    return code, found, orders


def test_a_refused_drill_does_not_keep_the_others_from_running(monkeypatch: pytest.MonkeyPatch) -> None:
    ends = (Undetermined("not run"), journal(ExitCode.MISSED), InvalidInput("does not fit"), journal(ExitCode.OK))
    code, found, _ = run_with(monkeypatch, *ends)
    assert [result.exit_code for result in found] == [ExitCode.UNKNOWN, ExitCode.MISSED, ExitCode.INVALID, ExitCode.OK]
    assert code is ExitCode.MISSED, "a missed objective is worse than anything that is not known"


def test_only_an_interruption_ends_it_early_also_when_an_objective_was_missed_before(monkeypatch: pytest.MonkeyPatch) -> None:
    for last in (journal(ExitCode.MISSED, interrupted=True), KeyboardInterrupt()):
        _, found, _ = run_with(monkeypatch, journal(ExitCode.OK), last, journal(ExitCode.OK))
        assert len(found) == 2


def test_a_stack_that_is_not_healthy_is_waited_for_at_length_only_once(monkeypatch: pytest.MonkeyPatch) -> None:
    broken = CheckFailed("not in its steady state")
    _, _, orders = run_with(monkeypatch, broken, broken, journal(ExitCode.OK), journal(ExitCode.OK))
    assert [order.patience_seconds for order in orders] == [90, 10, 10, 90]


def test_a_drill_is_run_again_while_the_machine_stalls_but_not_for_ever(monkeypatch: pytest.MonkeyPatch) -> None:
    stalled = journal(ExitCode.UNKNOWN, stalled=True)
    _, found, orders = run_with(monkeypatch, stalled, journal(ExitCode.OK), *[stalled] * 4, drills=2)
    assert [order.drill.name for order in orders] == [DRILLS[0].name] * 2 + [DRILLS[1].name] * 4
    assert [result.exit_code for result in found] == [ExitCode.OK, ExitCode.UNKNOWN]
    monkeypatch.setattr(run_drills, "REPEAT_SECONDS", 0)
    assert len(run_with(monkeypatch, stalled, drills=1)[2]) == 1, "a slow machine makes each run longer"


def test_the_report_names_the_void_runs_before_it(monkeypatch: pytest.MonkeyPatch) -> None:
    void = [journal(ExitCode.UNKNOWN, stalled=True, summary=summary) for summary in ("3 s.", "4 s.")]
    _, _, orders = run_with(monkeypatch, *void, journal(ExitCode.OK), journal(ExitCode.OK), drills=2)
    first, second = f"{run_drills.EARLIER_RUN}. 3 s.", f"{run_drills.EARLIER_RUN}. 4 s."
    assert [order.notes for order in orders] == [(), (first,), (first, second), ()]


@pytest.mark.parametrize(
    ("codes", "worst"),
    [
        ((), ExitCode.UNKNOWN),
        ((ExitCode.OK, ExitCode.OK), ExitCode.OK),
        ((ExitCode.UNKNOWN, ExitCode.MISSED, ExitCode.OK), ExitCode.MISSED),
        ((ExitCode.UNKNOWN, ExitCode.UNREACHABLE), ExitCode.UNREACHABLE),
        ((ExitCode.BROKEN, ExitCode.BUSY), ExitCode.BROKEN),
        ((ExitCode.INTERRUPTED, ExitCode.MISSED), ExitCode.MISSED),
    ],
)
def test_the_worst_exit_code_stands_for_all(codes: tuple[ExitCode, ...], worst: ExitCode) -> None:
    assert worst_exit_code(codes) is worst


def test_no_twin_is_created_for_a_report_that_cannot_be_written(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    (tmp_path / "file").touch()
    monkeypatch.setattr(run_drills, "drill_lock", lambda *_: nullcontext())
    monkeypatch.setattr(run_drills, "twin_of", lambda *_: pytest.fail("a twin was created"))
    access = cast(Access, SimpleNamespace(inventory=inventory_of("cluster")))
    with pytest.raises(InvalidInput, match="cannot hold the report"):
        run_drill(access, DrillRequest(find("power-loss"), tmp_path / "file" / "report"), lambda _: None)


@pytest.fixture
def saved(tmp_path: Path) -> Access:
    outputs = {"inventory": inventory_of("cluster").model_dump(mode="json"), "credentials": {}}
    (tmp_path / "outputs.json").write_text(json.dumps(outputs))
    return SavedOutputs(tmp_path / "outputs.json").stack(None).access()


@pytest.mark.parametrize("name", ["replace-primary", "lose-everything", "drain-host", "rotate-passwords", "enable-tls"])
def test_saved_outputs_refuse_a_fault_that_they_cannot_heal(monkeypatch: pytest.MonkeyPatch, saved: Access, name: str) -> None:
    monkeypatch.setattr(run_drills, "DrillRunner", lambda *_: pytest.fail("the drill began"))
    with pytest.raises(UsageError, match="use --project in place of --outputs"):
        run_drills.run_unlocked(saved, DrillRequest(find(name), Path("reports")), lambda _: None)


def test_a_drill_on_saved_outputs_ends_without_another_update(monkeypatch: pytest.MonkeyPatch, saved: Access) -> None:
    code, _, (order,) = run_with(monkeypatch, journal(ExitCode.OK), access=saved)
    assert (code, order.check_roles) == (ExitCode.OK, False)


def test_each_run_begins_with_the_stack_as_the_last_one_left_it(monkeypatch, saved):
    """`drain-host` moves nodes to other hosts, and a restore that has failed leaves no stack to read."""
    versions = iter(["moved", "moved again", Unreachable("the stack is not up"), "restored"])
    ends, seen, found = iter([True, False, False]), [], []

    def reread(_stack):
        if isinstance(version := next(versions), Unreachable):
            raise version
        return saved.model_copy(update={"inventory": saved.inventory.model_copy(update={"stack": version})})

    def runner(access, *_):
        seen.append(access.inventory.stack)
        return SimpleNamespace(run=lambda: journal(ExitCode.OK, stalled=next(ends)))

    monkeypatch.setattr(type(saved.origin), "reread", reread)
    monkeypatch.setattr(run_drills, "DrillRunner", runner)
    monkeypatch.setattr(run_drills, "save_report", lambda *_: None)
    monkeypatch.setattr(run_drills, "drill_lock", lambda *_: nullcontext())
    run_all(saved, [DrillRequest(drill, Path("reports")) for drill in DRILLS[:3]], lambda _: None, found.append)
    assert seen == ["moved", "moved again", "restored"]
    assert [result.exit_code for result in found] == [ExitCode.OK, ExitCode.UNREACHABLE, ExitCode.OK]
