"""How a soak run judges the commands of its steps."""

import contextlib
from collections.abc import Iterator
from pathlib import Path
from unittest.mock import MagicMock

import pytest

from tests.live.harness import ROOT, Result
from tests.soak import resources, run
from tests.soak.run import Contradiction, Soak, Taken, conclusion, must_succeed, report_folder
from tests.soak.steps import Step, read
from topologies.errors import ExitCode, ToolkitError, UsageError


def ended(step: str, code: int) -> None:
    must_succeed(read(step), Result(step, code, "", "", 1.0))


@pytest.mark.parametrize(("step", "code"), [("up", ExitCode.UNKNOWN), ("drill run hang-primary", ExitCode.MISSED)])
def test_only_a_drill_may_be_unable_to_tell(step: str, code: int) -> None:
    ended("drill run hang-primary", ExitCode.UNKNOWN)
    with pytest.raises(Contradiction):
        ended(step, code)


def test_a_run_whose_drills_all_ended_unknown_is_no_success() -> None:
    known, unknown = (Taken(("drill", "run", "hang-primary"), 20, 1, reason) for reason in ("", "too busy"))
    other = Taken(("up",), 20, 1)
    assert conclusion([unknown, other, unknown, unknown]) == ("4 steps, 3 drills, 3 of them unknown", ExitCode.UNKNOWN)
    assert conclusion([unknown, other, unknown, known]) == ("4 steps, 3 drills, 2 of them unknown", ExitCode.OK)
    assert conclusion([unknown, other, unknown])[1] == ExitCode.OK


def test_no_run_touches_the_report_of_another(tmp_path: Path) -> None:
    default = tmp_path / "reports" / "soak-7"
    assert [report_folder(None, default).name for _ in range(3)] == ["soak-7", "soak-7-2", "soak-7-3"]
    own = tmp_path / "own"
    assert report_folder(own, default) == report_folder(own, default) == own
    (own / "steps.txt").touch()
    with pytest.raises(UsageError):
        report_folder(own, default)
    assert (own / "steps.txt").exists()


def test_the_report_has_the_whole_contradiction_whatever_fails_afterwards(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    keys = [f"soak:{number}" for number in range(20)]

    def take(_self: Soak, _step: Step, _folder: Path) -> Taken:
        raise Contradiction.of_keys({"writes are lost": keys})

    @contextlib.contextmanager
    def stack_that_stays(*_: object, **_settings: str) -> Iterator[MagicMock]:
        yield MagicMock(access=MagicMock(side_effect=[MagicMock(), ToolkitError("no node answers")]))
        raise AssertionError("left behind")

    monkeypatch.setattr(run, "throw_away_stack", stack_that_stays)
    monkeypatch.setattr(resources, "temporary_files", lambda _: tmp_path)
    monkeypatch.setattr(resources, "container_logs", lambda _: {"node-1": "its log"})
    monkeypatch.setattr(Soak, "_take", take)
    assert run.soak(ROOT / "configs" / "replication.yaml", {}, iter([("up",)]), 7, 60, tmp_path) == ExitCode.MISSED
    kept = (tmp_path / "contradiction.txt").read_text()
    assert kept.startswith("step 1, `up`: 20 writes are lost: soak:0, ")
    assert "Traceback" in kept and set(keys) <= set(kept.splitlines())
    assert (tmp_path / "001" / "node-1.log").read_text() == "its log"
    printed = capsys.readouterr().out
    assert printed.index("20 writes are lost") < printed.index("no node answers") < printed.index("left behind")
