"""One ledger across all steps: which acknowledged writes the stack must hold, and which keys must be gone. Pure.

Each step has writers of its own. What they wrote before the command began must survive every step but the restore of an older
backup. What they wrote meanwhile may be lost only by a fault for which the objectives allow a loss.
"""

from collections.abc import Collection, Iterable
from dataclasses import dataclass, field
from itertools import islice

Written = dict[str, str]
"""Keys and values of acknowledged writes, in the order of their acknowledgements."""
MOST_KEYS = 20_000
"""The oldest keys beyond that number are deleted, so that only a leak lets the stack grow. As many deleted keys are checked."""


@dataclass(frozen=True)
class Meanwhile:
    """What was acknowledged while a command ran, and what becomes of it."""

    written: Written = field(default_factory=dict)
    may_be_lost: bool = False


@dataclass
class ExpectedData:
    """`present` must be there with these values, `absent` must not be there."""

    present: Written = field(default_factory=dict)
    absent: dict[str, None] = field(default_factory=dict)
    """In the order of their deletion."""
    backups: list[Written] = field(default_factory=list)
    """For each backup what it must contain."""
    undecided: list[Written] = field(default_factory=list)
    """For each backup what was written while it was made."""

    def add(self, written: Written) -> None:
        self.present |= written
        self._remember_absent(self.absent)

    def backed_up(self, before: Written, meanwhile: Written) -> None:
        """A backup was made: it has `before`, and nobody knows how much of `meanwhile`."""
        self.backups.append(before)
        self.undecided.append(meanwhile)

    def restored(self, number: int) -> Written:
        """The data is that of a backup again (the first one is 1).

        Returns what was written while it was made. `add` those of them that are there, because later backups have them, too.
        """
        content = self.backups[number - 1]
        gone = [key for key in (*self.absent, *self.present) if key not in self.undecided[number - 1]]
        self.present = dict(content)
        self._remember_absent(gone)
        return self.undecided[number - 1]

    def oldest(self) -> list[str]:
        """Keys to delete."""
        return list(islice(self.present, max(0, len(self.present) - MOST_KEYS)))

    def deleted(self, keys: Collection[str]) -> None:
        """These keys were deleted, and must not come back."""
        for key in keys:
            del self.present[key]
        self._remember_absent((*self.absent, *keys))

    def _remember_absent(self, keys: Iterable[str]) -> None:
        """Remember the last ones of `keys` that are not there (again)."""
        self.absent = dict.fromkeys([key for key in keys if key not in self.present][-MOST_KEYS:])

    def contradictions(self, found: Written, meanwhile: Meanwhile) -> dict[str, Collection[str]]:
        """What is wrong with `found`, the keys and values that the stack holds of those that were asked for; with all keys."""
        lost = [key for key, value in self.present.items() if found.get(key) != value]
        came_back = [key for key in self.absent if key in found]
        gone = [key for key, value in meanwhile.written.items() if found.get(key) != value]
        wrong = [key for key in gone if key in found]
        findings = {
            f"of {len(self.present):,} writes acknowledged before the step are lost": lost,
            f"of {len(self.absent):,} deleted keys are there again": came_back,
            "writes acknowledged during the step are lost or changed": wrong if meanwhile.may_be_lost else gone,
        }
        return {what: keys for what, keys in findings.items() if keys}
