"""What could not be read when it was read last: a backup, the repository as a whole, or the archive.

Each subject has a verdict of its own, which only a reading of that subject lifts. The verdicts are kept in the stack's home,
because a damaged repository may not take them. `status` reports them, and the retention relies on no backup that has one.
"""

import time
from collections.abc import Mapping
from dataclasses import asdict, dataclass, field
from typing import Any

from topologies.backup.repository.home import BackupHome

NOTE = "failed_readings"
CATALOGUE, INTEGRITY, ARCHIVE = "catalogue", "integrity", "archive"
"""The subjects that are not backups: the list of backups, and the checks of the two repositories."""


@dataclass(frozen=True)
class FailedReading:
    """`is_damage`: the repository has answered, and has not delivered. `read_data`: the check has read every object."""

    reason: str
    is_damage: bool = False
    read_data: bool = False
    at: float = field(default_factory=time.time)


def failed_readings(status: Mapping[str, Any], repository: str) -> dict[str, FailedReading]:
    """The verdicts about one `backup.repository` in the notes of jobs, by subject. Pure."""
    noted = status.get(NOTE, {}).get(repository, {})
    found = {subject: FailedReading(**fields) for subject, fields in noted.items()}
    last = status.get("last_verification")  # releases up to 0.9 noted one verdict for all backups
    if last and last["state"] != "passed" and status.get("repository", repository) == repository:
        found.setdefault(last["id"], FailedReading(last["reason"], is_damage=True, at=last["at"]))
    return found


class FailedReadings:
    """Reads and changes the verdicts about one `backup.repository`."""

    def __init__(self, home: BackupHome, repository: str) -> None:
        self._home = home
        self._repository = repository

    def all(self) -> dict[str, FailedReading]:
        return failed_readings(self._home.status(), self._repository)

    def add(self, subject: str, failure: FailedReading) -> None:
        """Note a failure. It does not replace one that has shown more."""
        with self._home.changed_status() as status:
            found = failed_readings(status, self._repository)
            known = found.get(subject, failure)
            if failure.is_damage >= known.is_damage and failure.read_data >= known.read_data:
                found[subject] = failure
            self._store(status, found)

    def lift(self, *subjects: str) -> None:
        if not self.all().keys() & subjects:
            return
        with self._home.changed_status() as status:
            found = failed_readings(status, self._repository)
            self._store(status, {subject: failure for subject, failure in found.items() if subject not in subjects})

    def _store(self, status: dict[str, Any], found: Mapping[str, FailedReading]) -> None:
        status.setdefault(NOTE, {})[self._repository] = {subject: asdict(failure) for subject, failure in found.items()}
        status.pop("last_verification", None)
