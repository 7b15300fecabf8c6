"""The journal: one JSON file with what was done, what was found, and what it was judged by. The report is made from it alone.

`met` and `missed` are findings about the stack; `unknown` means that the drill could not tell, `broken` that the drill itself
failed.
"""

from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import Any

from pydantic import BaseModel, ConfigDict, ValidationError

from topologies.drills.judge.evaluate import Repetition, WorkloadResult
from topologies.drills.judge.statistics import summarise
from topologies.drills.judge.verdict import Verdict, worst
from topologies.drills.report.summary import Result, as_sentence, judged_objectives, summarise_result
from topologies.drills.workloads.judgement import severity
from topologies.errors import ExitCode, InvalidInput
from topologies.util.byte_sizes import MIB
from topologies.util.drafts import write_whole
from topologies.util.user_files import read_user_json

SCHEMA_VERSION = 1
LARGEST_JOURNAL = 64 * MIB
EXIT_CODES: dict[Result, ExitCode] = {
    "met": ExitCode.OK,
    "missed": ExitCode.MISSED,
    "unknown": ExitCode.UNKNOWN,
    "broken": ExitCode.BROKEN,
    "interrupted": ExitCode.INTERRUPTED,
}


class _Model(BaseModel):
    model_config = ConfigDict(frozen=True, extra="ignore")


class FigureSummary(_Model):
    """One figure over all repetitions. `limit` is the objective that it is compared with, if there is one."""

    name: str
    unit: str
    limit: float | None
    least: float
    middle: float
    most: float
    values: tuple[float, ...]


class DrillSummary(_Model):
    """Which drill was run; `plan` is its definition."""

    name: str
    title: str
    description: str
    kind: str
    plan: dict[str, Any] = {}


class CommandResult(_Model):
    """How the user's own command (`--with`) fared in one repetition. `exit_code` is negative for a signal."""

    repetition: int
    command: str
    exit_code: int
    seconds: float
    verdict: Verdict
    sentence: str
    last_lines: tuple[str, ...] = ()
    seconds_after_fault: float | None = None
    """When it ended."""


class Circumstances(_Model):
    """What was run, where, and what it was judged by."""

    drill: DrillSummary
    stack: str
    topology: str
    engine: str
    versions: dict[str, str]
    spec: dict[str, Any]
    objectives: dict[str, Any]
    workload: dict[str, Any]
    started: str


class Journal(Circumstances):
    """Everything that is known about a drill."""

    schema_version: int = SCHEMA_VERSION
    finished: str
    result: Result
    summary: str
    repetitions: tuple[Repetition, ...]
    figures: tuple[FigureSummary, ...]
    commands: tuple[CommandResult, ...] = ()
    problems: tuple[str, ...] = ()
    notes: tuple[str, ...] = ()
    interrupted: bool = False
    """Ended by Ctrl-C or SIGTERM. `result` still says `missed` if an objective had been missed before."""

    @property
    def exit_code(self) -> ExitCode:
        return EXIT_CODES[self.result]

    @property
    def word(self) -> str:
        """The result as people read it: without an objective, nothing was met."""
        return "measured" if self.result == "met" and not judged_objectives(self.repetitions) else self.result

    @property
    def is_void(self) -> bool:
        """Unknown only because the machine stalled: on a quieter machine the same drill can give an answer."""
        unknown = [repetition for repetition in self.repetitions if repetition.verdict is Verdict.UNKNOWN]
        return self.result == "unknown" and bool(unknown) and all(repetition.is_void for repetition in unknown)


def write_up(
    circumstances: Circumstances, repetitions: Sequence[Repetition], finished: str, problems: Sequence[str] = (),
    notes: Sequence[str] = (), interrupted: bool = False, commands: Sequence[CommandResult] = (),
) -> Journal:  # fmt: skip
    """The journal of a drill. Without any repetition its result is at best unknown."""
    verdicts = [repetition.verdict for repetition in repetitions]
    summary = summarise_result(result_of(verdicts, problems, interrupted), repetitions, problems)
    if commands:
        verdict = worst(command.verdict for command in commands)
        sentence = as_sentence(next(command.sentence for command in commands if command.verdict is verdict))
        summary = f"{summary} {sentence}" if verdict is Verdict.TRUE else f"{sentence} The stack itself: {summary}"
        verdicts = [worst(verdicts), verdict]
    return Journal(
        **dict(circumstances),
        finished=finished,
        result=result_of(verdicts, problems, interrupted),
        summary=summary,
        repetitions=tuple(repetitions),
        figures=summarise_figures(repetitions),
        commands=tuple(commands),
        problems=tuple(problems),
        notes=tuple(notes),
        interrupted=interrupted,
    )


def result_of(verdicts: Iterable[Verdict], problems: Sequence[str] = (), interrupted: bool = False) -> Result:
    """A missed objective stays a finding even if the drill broke later. A broken drill never counts as met."""
    verdict = worst(verdicts)
    if verdict is Verdict.FALSE:
        return "missed"
    if interrupted:
        return "interrupted"
    if problems:
        return "broken"
    return "met" if verdict is Verdict.TRUE else "unknown"


def summarise_figures(repetitions: Sequence[Repetition]) -> tuple[FigureSummary, ...]:
    """The figures over all repetitions, in the order of the table."""

    def of_window(name: str) -> list[float | None]:
        """The worst value of the shards that were hit."""
        return [
            max((value for window in repetition.hit if (value := getattr(window, name)) is not None), default=None)
            for repetition in repetitions
        ]

    def of_objective(name: str) -> list[float | None]:
        return [outcome.measured if (outcome := repetition.outcome(name)) else None for repetition in repetitions]

    def of_check(name: str, figure: str) -> list[float | None]:
        found = [check.figures.get(figure) if (check := repetition.check(name)) else None for repetition in repetitions]
        return [float(value) if isinstance(value, int | float) else None for value in found]

    def limit(name: str) -> float | None:
        outcomes = (repetition.outcome(name) for repetition in repetitions)
        return next((outcome.limit_seconds for outcome in outcomes if outcome), None)

    not_sent = [float(sum(window.shed for window in repetition.windows)) for repetition in repetitions]
    stalled = [None if repetition.stalled_share is None else 100 * repetition.stalled_share for repetition in repetitions]
    rows: list[tuple[str, str, float | None, list[float | None]]] = [
        ("writes refused", "s", limit("unavailable"), of_window("unavailable")),
        ("detection", "s", None, of_window("detection")),
        ("election", "s", None, of_window("election")),
        ("client recovery", "s", None, of_window("client_recovery")),
        ("slowest client", "s", None, of_window("slowest_client")),
        ("gap on other shards", "s", limit("others-unavailable"), of_objective("others-unavailable")),
        ("two primaries", "s", limit("two-primaries"), of_check("split-brain", "seconds")),
        ("time to redundancy", "s", limit("redundancy"), of_check("redundancy", "seconds")),
        ("acknowledged", "writes", None, of_check("lost", "acknowledged")),
        ("refused", "writes", None, of_check("lost", "refused")),
        ("not sent", "writes", None, [*not_sent]),
        ("unknown", "writes", None, of_check("lost", "unknown")),
        ("machine stood still", "%", None, stalled),
        ("lost", "writes", 0.0 if limit("lost") == 0 else None, of_check("lost", "lost")),
        ("data loss", "s", limit("lost") or None, of_check("lost", "lost_span_seconds")),
        ("keys before", "keys", None, of_check("lost", "keys_before")),
        ("keys after", "keys", None, of_check("lost", "keys_after")),
    ]
    return tuple(
        FigureSummary(name=name, unit=unit, limit=most, **vars(summary))
        for name, unit, most, values in rows
        if (summary := summarise(values)) is not None
    )


def worst_workload_results(repetitions: Iterable[Repetition]) -> list[tuple[WorkloadResult, int]]:
    """Every workload as in its worst repetition, with the number of that repetition."""
    found: dict[str, tuple[WorkloadResult, int]] = {}
    for repetition in repetitions:
        for use in repetition.uses:
            before = found.get(use.name)
            if before is None or severity(use.verdict, use.figures) > severity(before[0].verdict, before[0].figures):
                found[use.name] = (use, repetition.number)
    return list(found.values())


def save(journal: Journal, directory: Path) -> Path:
    """Write `journal.json`, whole or not at all; raises OSError."""
    path = directory / "journal.json"
    write_whole(path, journal.model_dump_json(indent=1) + "\n")
    return path


def load(directory: Path) -> Journal:
    """Read the journal of a drill; raises InvalidInput if there is none that this release understands."""
    path = directory / "journal.json"
    try:
        data = read_user_json(path, LARGEST_JOURNAL)
    except (OSError, ValueError) as error:
        raise InvalidInput(f"{path} is not the journal of a drill: {error}") from None
    version = data.get("schema_version") if isinstance(data, dict) else None
    if version != SCHEMA_VERSION:
        raise InvalidInput(f"{path} has schema version {version}, this release reads {SCHEMA_VERSION}; run the drill again")
    try:
        return Journal.model_validate(data)
    except ValidationError as error:
        problems = tuple(f"{'.'.join(map(str, e['loc']))}: {e['msg']}" for e in error.errors()[:10])
        raise InvalidInput(f"{path} is not the journal of a drill", problems) from None
