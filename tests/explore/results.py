"""The folder of a run: one subfolder for each scenario. Several processes can share it, and a later one continues."""

import contextlib
import fcntl
import json
from collections import Counter
from collections.abc import Iterator, Sequence
from dataclasses import asdict, dataclass
from pathlib import Path

from tests.explore.history import Finding
from topologies.errors import ExitCode
from topologies.util.plural import plural


@dataclass(frozen=True)
class Outcome:
    """`unknown` says why a scenario could not be played to its end. `scenario` is the text of its file.

    `excused` are the limits that were missed while the machine stalled.
    """

    scenario: str
    release: str
    seconds: float
    findings: tuple[Finding, ...] = ()
    unknown: str = ""
    excused: Sequence[str] = ()

    @property
    def word(self) -> str:
        return "failed" if self.findings else "unknown" if self.unknown else "passed"

    def save(self, folder: Path) -> None:
        draft = folder / "outcome.new"
        draft.write_text(json.dumps(asdict(self), indent=2))
        draft.replace(folder / "outcome.json")


def saved_outcome(folder: Path) -> Outcome | None:
    if not (folder / "outcome.json").exists():
        return None
    fields = json.loads((folder / "outcome.json").read_text())
    findings = tuple(Finding(**finding) for finding in fields["findings"])
    return Outcome(**{**fields, "findings": findings, "excused": tuple(fields["excused"])})


@contextlib.contextmanager
def claim(folder: Path) -> Iterator[bool]:
    """Whether this process is to play the scenario: it has no outcome, and no other process is playing it."""
    folder.mkdir(parents=True, exist_ok=True)
    with (folder / "lock").open("w") as lock:
        try:
            fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
        except BlockingIOError:
            yield False
        else:
            yield saved_outcome(folder) is None


def summary(outcomes: Sequence[Outcome]) -> str:
    words, kinds = Counter(one.word for one in outcomes), Counter(finding.kind for one in outcomes for finding in one.findings)
    in_a_row = next((place for place, one in enumerate(reversed(outcomes)) if one.word != "passed"), len(outcomes))
    counts = ", ".join(f"{words[word]} {word}" for word in ("passed", "failed", "unknown"))
    total = f"{plural(len(outcomes), 'scenario')}: {counts}; the last {in_a_row} found nothing"
    if stalled := sum(bool(one.excused) for one in outcomes):
        total += f"; in {stalled}, a stall of the machine excused a missed limit"
    return "\n".join((total, *(f"{count:5}  {kind}" for kind, count in kinds.most_common())))


def exit_code_of(outcomes: Sequence[Outcome]) -> ExitCode:
    words = {outcome.word for outcome in outcomes}
    return ExitCode.MISSED if "failed" in words else ExitCode.OK if words == {"passed"} else ExitCode.UNKNOWN
