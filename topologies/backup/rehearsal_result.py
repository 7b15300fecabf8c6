"""What a rehearsal has found, from the note that the catalogue keeps of it. Pure."""

from collections.abc import Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any, Literal

METHODS = {
    "files": "by its files",
    "streamed-files": "by its files, streamed as to several hosts",
    "keys": "key by key",
}
"""How a backup can be restored: the values of `method` in the outcome, and their wording."""
CHECKS = {
    "restore": "the backup is restored, and has its digest",
    "use": "applications can write and read",
    "time": "the time to restore meets backup.objectives.rto_seconds",
}
"""What a rehearsal checks, in order: the values of `failed_check` in the outcome, and their wording."""


@dataclass(frozen=True)
class Rehearsal:
    """The result of a rehearsal. What it did not get far enough to measure is None."""

    backup: str
    result: Literal["passed", "failed"]
    at: str
    """When it ended, in ISO 8601."""
    rto_seconds: float | None
    """The time to restore: until a new stack was open to applications."""
    method: str | None
    keys: int | None
    reason: str | None
    """Why it has failed."""


def rehearsal_of(note: Mapping[str, Any]) -> Rehearsal:
    """Read a note of any release. Up to 0.9, that of a failure has no figures."""
    return Rehearsal(
        backup=note["id"],
        result=note["state"],
        at=datetime.fromtimestamp(note["at"], UTC).isoformat(),
        rto_seconds=note.get("rto_seconds"),
        method=note.get("method"),
        keys=note.get("keys"),
        reason=note.get("reason"),
    )
