"""What only one may do at a time: refused or waited for while another process does it, and free however that one ended."""

import os
import subprocess
import sys
import threading
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from itertools import product
from pathlib import Path
from unittest import mock

import pytest

from tests.unit.pulumi_cli.test_processes import backend, write_lock  # noqa: F401 - a fixture
from topologies.errors import Busy
from topologies.paths import PROJECT_FOLDER
from topologies.stack import lock as module
from topologies.stack import program_state
from topologies.stack.lock import DRILL, EXCLUDES, MIGRATION, OWN_DRILL, REPAIR, RESHARD, RESTORE, UPDATE, alone, require_no_rival

HOLDER = """
import sys
from pathlib import Path
from topologies.stack import lock
lock.lock_folder = lambda: Path(sys.argv[1])
with lock.alone("shop", "restore"):
    print("held", flush=True)
    sys.stdin.read()
"""


@pytest.fixture
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setattr(module, "lock_folder", lambda: tmp_path / "stacks")
    return tmp_path / "stacks"


@contextmanager
def held(folder: Path) -> Iterator["subprocess.Popen[str]"]:
    root = PROJECT_FOLDER
    command = [sys.executable, "-c", HOLDER, str(folder)]
    with subprocess.Popen(command, cwd=root, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True) as process:
        assert process.stdout is not None and process.stdout.readline() == "held\n"
        yield process
        process.kill()


def test_a_second_one_is_refused_until_the_first_has_ended_however(folder: Path) -> None:
    with held(folder) as process:
        with pytest.raises(Busy, match="another restore of stack shop is running"), alone("shop", "restore"):
            pass
        with alone("other", "restore"), alone("shop", "digest"):
            pass
        process.kill()
        process.wait()
        with alone("shop", "restore"):
            pass
    assert list(folder.iterdir()) == []


def test_whoever_is_patient_is_told_and_waits(folder: Path) -> None:
    told: list[str] = []
    with held(folder) as process:

        def end_it(text: str) -> None:
            told.append(text)
            process.kill()

        with alone("shop", "restore", end_it):
            assert process.wait() != 0
            with pytest.raises(Busy), alone("shop", "restore"):
                pass
    assert list(folder.iterdir()) == []
    assert told == ["another restore of stack shop is running on this machine: waiting until it has ended"]


def documented_exclusions() -> dict[tuple[str, str], bool]:
    """The table of the guide, which users rely on."""
    lines = (PROJECT_FOLDER / "docs/guide/locks.md").read_text().splitlines()
    rows = [[cell.strip() for cell in line.strip("|").split("|")] for line in lines if line.count("|") == len(EXCLUDES) + 2]
    (_, *columns), _rule, *body = rows
    return {(row, column): cell == "no" for row, *cells in body for column, cell in zip(columns, cells, strict=True)}


def is_refused(task: str, **options) -> bool:
    try:
        with alone("shop", task, **options):
            return False
    except Busy:
        return True


@pytest.mark.usefixtures("folder")
@pytest.mark.parametrize(("first", "second"), list(product(EXCLUDES, repeat=2)))
def test_every_pair_behaves_as_the_guide_says_in_both_orders(first: str, second: str) -> None:
    table = documented_exclusions()
    with alone("shop", first), mock.patch.dict(os.environ, {OWN_DRILL: ""}):  # the second is no part of the first
        assert is_refused(second) == table[first, second] == table[second, first]
        with alone("other", second):
            pass
    assert not is_refused(second)


@pytest.mark.usefixtures("folder")
def test_a_refusal_names_what_runs() -> None:
    with alone("shop", MIGRATION):
        with pytest.raises(Busy, match="migration of stack shop is running"), alone("shop", UPDATE):
            pass
        with pytest.raises(Busy, match="migration of stack shop is running"):
            require_no_rival("shop", UPDATE)


@pytest.mark.usefixtures("folder")
def test_the_program_of_an_update_is_not_refused_by_that_update() -> None:
    with alone("shop", UPDATE):
        require_no_rival("shop", UPDATE)
        assert not is_refused(RESTORE, within=UPDATE)
        assert is_refused(RESTORE)


def test_a_drill_may_restore_also_in_a_command_that_it_starts(folder: Path) -> None:
    with alone("shop", DRILL):
        assert not is_refused(UPDATE)
        assert is_refused(DRILL)
        with held(folder):
            assert is_refused(UPDATE), "the parts of a drill still exclude each other"
    assert OWN_DRILL not in os.environ


@pytest.mark.usefixtures("folder")
def test_of_rivals_that_start_together_exactly_one_runs() -> None:
    rivals = (UPDATE, RESTORE, MIGRATION, RESHARD, REPAIR)
    together = threading.Barrier(len(rivals), timeout=60)

    def runs(task: str) -> bool:
        together.wait()
        try:
            with alone("shop", task):
                together.wait()
                return True
        except Busy:
            together.wait()
            return False

    with ThreadPoolExecutor(len(rivals)) as pool:
        for _ in range(20):
            assert sum(pool.map(runs, rivals)) == 1


@pytest.mark.parametrize("task", EXCLUDES[UPDATE])
def test_a_plain_pulumi_up_excludes_what_an_update_excludes(backend: Path, task: str) -> None:  # noqa: F811
    write_lock(backend, 1, "some-other-machine")
    assert is_refused(task)
    (backend / "one.json").unlink()
    assert not is_refused(task)


def test_all_projects_of_a_remote_backend_share_their_locks(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setenv("PULUMI_HOME", str(tmp_path / "home"))
    monkeypatch.setenv("PULUMI_BACKEND_URL", "s3://states")
    monkeypatch.setenv(program_state.PROJECT, str(tmp_path / "clone"))
    with alone("shop", UPDATE):
        monkeypatch.setenv(program_state.PROJECT, str(tmp_path / "second-clone"))
        monkeypatch.setenv("PULUMI_BACKEND_URL", "s3://states/?profile=colleague")
        assert is_refused(RESTORE)
        monkeypatch.setenv("PULUMI_BACKEND_URL", "s3://other-states")
        assert not is_refused(RESTORE)


def test_a_relative_backend_lies_in_the_project_wherever_a_command_starts(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setenv("PULUMI_BACKEND_URL", "file://./state")
    monkeypatch.setenv(program_state.PROJECT, str(tmp_path))
    assert module.lock_folder().is_relative_to(tmp_path / "state")
