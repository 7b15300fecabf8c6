"""Runs random steps on one stack until the time is over or something is wrong.

usage: python -m tests.soak.run [--spec FILE] [--set FIELD=VALUE …] [--seed N] [--hours H] [--steps FILE] [--report DIR]

The report's folder has `steps.txt`, the exact steps; `--steps` runs those of such a file again, on the same spec, also after you
have removed lines. `contradiction.txt` is what was wrong, with all keys. `output.txt` is what all commands printed. The last two
steps have folders of their own, with the histories of drills, the last states and the logs of all containers.
"""

import contextlib
import json
import math
import random
import shutil
import sys
import tempfile
import time
import traceback
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import UTC, datetime
from itertools import count, islice
from pathlib import Path
from typing import Annotated, Self

import typer

from tests.drills.drilling import FAST
from tests.live.harness import ROOT, Result, Stack, run, throw_away_stack
from tests.live.ledger import Load, fill, run_on
from tests.soak import resources
from tests.soak.expected_data import ExpectedData, Meanwhile
from tests.soak.steps import (
    Script,
    State,
    Step,
    fields_of,
    first_line,
    may_lose_writes,
    read_script,
    steps,
    written,
)
from tests.waiting import wait_until
from topologies.commands._command import run as run_command
from topologies.drills.leftover_keys import remove_leftover_keys
from topologies.errors import ExitCode, ToolkitError, UsageError
from topologies.health.observing.observation import observe_stack
from topologies.util.plural import plural

STEP_SECONDS = 1200
HEALTHY_SECONDS = 90
REMOVAL_SECONDS = 10
"""Docker removes some containers after their command has ended."""
WRITERS, PAUSE_SECONDS = 2, 0.01
KEY_PREFIX = "soak:"
ENOUGH_DRILLS = 3
"""If at least this many drills ran and all were unknown, the run's result is unknown."""
FIRST_WRITES = 100
"""Number of acknowledged writes to wait for before each command."""
SMALL = {"memory.maxmemory": "64mb", "replication.backlog": "4mb", "backup.objectives.rpo_seconds": "3600",
         "backup.objectives.rto_seconds": "300", "backup.point_in_time": "true",
         "backup.max_shrink_percent": "100",  # drills and restores of old backups shrink the data
         "backup.retention.last": "30", "parameters.auto-aof-rewrite-min-size": "4mb"}  # fmt: skip
"""Overrides for a small, busy stack: append-only files are rewritten every few minutes while they are archived."""


class Contradiction(AssertionError):
    """The stack's state differs from what the previous steps should have produced."""

    @classmethod
    def of_keys(cls, findings: Mapping[str, Collection[str]]) -> Self:
        """What is wrong with which keys; the message names the first ones, the notes all."""
        error = cls("; ".join(f"{len(keys):,} {what}: {', '.join(islice(keys, 5))}" for what, keys in findings.items()))
        for what, keys in findings.items():
            error.add_note("\n".join((f"All {len(keys):,} {what}:", *keys)))
        return error


@dataclass(frozen=True)
class Taken:
    """The result of a step: its duration, its longest write pause, and the reason if a drill's result was unknown."""

    step: Step
    seconds: float
    pause: float
    unknown: str = ""


def must_succeed(command: Step, result: Result) -> None:
    """Raise Contradiction if the command failed. An unknown result of a drill is allowed."""
    if result.code != ExitCode.OK and (result.code != ExitCode.UNKNOWN or command[:2] != ("drill", "run")):
        raise Contradiction(result.told())


def conclusion(taken: Sequence[Taken]) -> tuple[str, ExitCode]:
    """What a run without a contradiction has shown."""
    drills = [one for one in taken if one.step[0] == "drill"]
    unknown = sum(bool(one.unknown) for one in drills)
    code = ExitCode.UNKNOWN if len(drills) >= ENOUGH_DRILLS and unknown == len(drills) else ExitCode.OK
    return f"{plural(len(taken), 'step')}, {plural(len(drills), 'drill')}, {unknown} of them unknown", code


class Soak:
    """One stack, its ledger, and the folder of the report."""

    def __init__(self, stack: Stack, state: State, report: Path) -> None:
        self._stack, self._state, self._report = stack, state, report
        self._data = ExpectedData()
        self._backups: list[str] = []
        self._usage: list[resources.Usage] = []
        self._access = stack.access()
        self._kept = set(stack.leftovers()) - {node.container for node in self._access.inventory.nodes}
        self._number = 0
        self._taken: list[Taken] = []

    def run(self, chosen: Iterable[Step], most_seconds: float) -> ExitCode:
        """Take steps until the first contradiction, or until the time is over; prints what they show."""
        deadline = time.monotonic() + most_seconds
        for step in chosen:
            if time.monotonic() > deadline:
                break
            self._number += 1
            folder = self._folder(self._number)
            folder.mkdir()
            with (self._report / "steps.txt").open("a") as script:
                script.write(f"{written(step)}\n")
            began = time.monotonic()
            try:
                taken = self._take(step, folder)
            except Exception as error:  # collect evidence for any error, before the stack is removed
                self._report_contradiction(step, error)
                self._keep_traces(folder)
                return ExitCode.MISSED
            # A step may show what the one before it has broken.
            shutil.rmtree(self._folder(self._number - 1), ignore_errors=True)
            took = (
                f"{taken.seconds:.0f} s, with all checks {time.monotonic() - began:.0f} s; writes paused for {taken.pause:.1f} s"
            )
            print(f"{self._number:3}  {written(step)}: {took}; {resources.written(self._usage[-1])}", flush=True)
            if taken.unknown:
                print(f"     result unknown: {taken.unknown}", flush=True)
            self._taken.append(taken)
        text, code = conclusion(self._taken)
        print(text, flush=True)
        return code

    def _folder(self, number: int) -> Path:
        return self._report / f"{number:03}"

    def _take(self, step: Step, folder: Path) -> Taken:
        """Take a step and compare the stack with all steps before."""
        stack, data = self._stack, self._data
        with Load(self._access, f"{KEY_PREFIX}{self._number}", WRITERS, PAUSE_SECONDS) as load:
            load.wait_for(FIRST_WRITES)
            data.add(load.ledger.acknowledged)
            before = dict(data.present)
            must_succeed(step, result := self._execute(step, folder))
        meanwhile = {key: value for key, value in load.ledger.acknowledged.items() if key not in before}
        may_be_lost = may_lose_writes(step, self._access.inventory)
        self._state = self._state.after(step)
        self._access = stack.access()
        stack.wait_healthy(self._access, HEALTHY_SECONDS)
        if step[0] == "backup":
            data.backed_up(before, meanwhile)
            self._backups.append(json.loads(result.output)["id"])
        if step[0] == "restore":
            meanwhile |= data.restored(int(step[2]))
            remove_leftover_keys(self._access)  # a drill may have run while the backup was made
        self._compare(Meanwhile(meanwhile, may_be_lost))
        self._look_at_resources()
        unknown = json.loads(result.output)["summary"] if result.code == ExitCode.UNKNOWN else ""
        return Taken(step, result.seconds, load.longest_pause, unknown)

    def _execute(self, step: Step, folder: Path) -> Result:
        """Run the command of a step, as a user does."""
        stack, words = self._stack, list(step)
        if step[0] == "set":
            stack.configure(**fields_of(step))
            words = ["up"]
        if step[0] == "restore":
            words[2] = self._backups[int(step[2]) - 1]
        if step[:2] == ("drill", "run"):
            words += ["--no-up", "--report", str(folder), "--json"]
        if step[0] == "backup":
            words += ["--json"]
        began = datetime.now(UTC).isoformat(timespec="seconds")
        result = run([sys.executable, f"scripts/{words[0]}.py", *words[1:], "--stack", stack.name], stack.env, STEP_SECONDS)
        with (self._report / "output.txt").open("a") as outputs:
            outputs.write(f"\n{began} step {self._number}: {result.command}\nended with {result.code}\n{result.text}")
        return result

    def _compare(self, meanwhile: Meanwhile) -> None:
        """Compare the ledger with what the stack holds; the next step begins with what is there."""
        data, access = self._data, self._access
        replies = run_on(access, "GET", [*data.present, *data.absent, *meanwhile.written])
        found = {key: value for key, value in replies.items() if value is not None}
        if wrong := data.contradictions(found, meanwhile):
            raise Contradiction.of_keys(wrong)
        data.add({key: value for key, value in meanwhile.written.items() if key in found})
        data.add(fill(access, f"{KEY_PREFIX}{self._number}:after", FIRST_WRITES).acknowledged)
        old = data.oldest()
        run_on(access, "UNLINK", old)
        data.deleted(old)

    def _look_at_resources(self) -> None:
        inventory = self._access.inventory
        if keys := resources.other_keys(self._access, KEY_PREFIX):
            raise Contradiction.of_keys({"keys were left behind": keys})
        self._kept |= resources.outliving(inventory)
        self._usage.append(resources.usage_of(self._stack, self._access))
        if wrong := resources.growing(self._usage):
            raise Contradiction("; ".join(wrong))

        def left() -> str:
            objects = resources.left_behind(self._stack.leftovers(), inventory, self._kept)
            return ", ".join((*objects, *sorted(set(resources.unfinished(self._stack)) - self._kept)))

        wait_until("the removal of what nobody needs", left, REMOVAL_SECONDS)

    def _report_contradiction(self, step: Step, error: Exception) -> None:
        what = str(error) if isinstance(error, AssertionError | ToolkitError) else f"{type(error).__name__}: {error}"
        text = f"step {self._number}, `{written(step)}`: {what}"
        (self._report / "contradiction.txt").write_text(f"{text}\n\n{''.join(traceback.format_exception(error))}")
        known = f"Everything known of it is in {self._report}; the first line of steps.txt there runs the steps again"
        print(f"{text}\n{known}", flush=True)

    def _keep_traces(self, folder: Path) -> None:
        """Save the nodes' states and logs, as far as they can be read."""
        with _attempt("the outputs of the stack"):
            self._access = self._stack.access()
        with _attempt("the last states"):
            (folder / "states.txt").write_text("\n".join(str(node) for node in observe_stack(self._access).nodes))
        with _attempt("the logs"):
            for name, text in resources.container_logs(self._stack.name).items():
                (folder / f"{name}.log").write_text(text)


@contextlib.contextmanager
def _attempt(what: str) -> Iterator[None]:
    """Print an error and continue, so that it does not hide the original failure."""
    try:
        yield
    except Exception as error:
        print(f"{what} could not be read: {type(error).__name__}: {error}", flush=True)


def soak(
    spec: Path, changed: Mapping[str, str], chosen: Iterator[Step] | None, seed: int, seconds: float, report: Path
) -> ExitCode:
    """Make a stack from a spec with `changed` fields, run steps on it, and remove it.

    `report` is an empty folder.
    """
    topology = State(spec.read_text(), {}).spec.topology
    settings = {**FAST.get(topology, {}), **SMALL, **changed}
    state = State(spec.read_text(), settings)
    (report / "steps.txt").write_text(f"{first_line(spec, changed, report / 'steps.txt')}\n")
    code = ExitCode.OK
    try:
        with (
            tempfile.TemporaryDirectory() as folder,
            throw_away_stack("soak", spec, Path(folder), None, **settings) as stack,
        ):
            stack.extra_env["TMPDIR"] = str(resources.temporary_files(stack))
            stack.up().ok()
            code = Soak(stack, state, report).run(steps(state, seed) if chosen is None else chosen, seconds)
    except Exception as error:
        if code != ExitCode.MISSED:
            raise
        print(f"the clean-up failed, too: {error}", flush=True)
    return code


def report_folder(asked: Path | None, default: Path) -> Path:
    """Make the folder of a report: the default has a number after its name when it exists. Raises UsageError."""
    if asked is None:
        names = (default.with_name(f"{default.name}-{number}") if number > 1 else default for number in count(1))
        asked = next(folder for folder in names if not folder.exists())
    asked.mkdir(parents=True, exist_ok=True)
    if any(asked.iterdir()):
        raise UsageError(f"--report: {asked} has files already; name another folder")
    return asked


def main(
    spec: Annotated[Path | None, typer.Option(help="The spec of the stack at the beginning; default: a cluster.")] = None,
    changed: Annotated[list[str] | None, typer.Option("--set", metavar="FIELD=VALUE", help="Change a field; repeatable.")] = None,
    seed: Annotated[int | None, typer.Option(help="The same seed gives the same steps; default: a new one.")] = None,
    hours: Annotated[float, typer.Option(help="No step begins later. All steps of a file are run.")] = 1.0,
    steps_file: Annotated[Path | None, typer.Option("--steps", help="Run the steps of this file, on the same spec.")] = None,
    report: Annotated[Path | None, typer.Option(help="A new or empty folder; default: reports/soak-SEED.")] = None,
) -> ExitCode:
    """Random drills, changes, backups and restores on one stack, until something is wrong."""
    seed = random.SystemRandom().randrange(10_000) if seed is None else seed
    script = read_script(steps_file.read_text()) if steps_file else Script((), None, {})
    spec = spec or script.spec or ROOT / "configs" / "cluster.yaml"
    fields = {**script.changed, **fields_of(("set", *(changed or ())))}
    report = report_folder(report, ROOT / "reports" / f"soak-{seed}")
    print(f"seed {seed}, report in {report}", flush=True)
    if steps_file:
        return soak(spec, fields, iter(script.steps), seed, math.inf, report)
    return soak(spec, fields, None, seed, hours * 3600, report)


if __name__ == "__main__":
    run_command(main)
