"""Detects backups that were made after a data loss. Pure.

Such a backup is intact, so it passes verification. It is compared with the last trusted one when it is made, and the verdict is
stored with it: after pruning, data that shrank slowly would look like a sudden loss.
"""

from collections.abc import Callable, Iterator, Sequence
from dataclasses import replace

from topologies.backup.repository.catalogue import BackupEntry
from topologies.backup.repository.manifest import Manifest, ShardRecord
from topologies.remedies import Message, Remedy, advised
from topologies.util.byte_sizes import MIB, format_bytes
from topologies.util.plural import plural

MIN_LOST_KEYS, MIN_LOST_BYTES = 10, MIB
"""Minimum loss that counts, because tiny data sets often halve. A smaller loss counts only if the backup is empty."""
UNLIMITED_PERCENT = 100


def trusted(known: Sequence[BackupEntry], owner: str) -> list[BackupEntry]:
    """The backups to compare with, best first: the stack's own, then those of the machine that it may be replacing."""
    candidates = (entry for entry in known if entry.is_restorable and not entry.is_suspect)
    return sorted(candidates, key=lambda entry: (entry.owner == owner, entry.id), reverse=True)


def shrinkage(new: Manifest, old: Manifest, max_percent: int) -> str:
    """Describe the loss if `new` is more than `max_percent` smaller than `old`; otherwise return an empty string."""

    def has_shrunk(now: int, before: int, minimum: int) -> bool:
        return before - now >= minimum and (before - now) * 100 > before * max_percent

    for name, now, before in _comparable_parts(new, old):
        if has_shrunk(now.keys, before.keys, MIN_LOST_KEYS if new.keys else 1):
            return f"{name} has {plural(now.keys, 'key')}, down from {before.keys:,} in backup {old.id}"
        if has_shrunk(now.bytes, before.bytes, MIN_LOST_BYTES):
            return f"{name} has {format_bytes(now.bytes)}, down from {format_bytes(before.bytes)} in backup {old.id}"
    return ""


def _comparable_parts(new: Manifest, old: Manifest) -> Iterator[tuple[str, Manifest | ShardRecord, Manifest | ShardRecord]]:
    """Pair the totals, and each shard whose slots are unchanged: losing one shard of many barely changes the total."""
    yield "it", new, old
    by_slots = {shard.slots: shard for shard in old.shards}
    yield from ((f"shard {shard.shard}", shard, by_slots[shard.slots]) for shard in new.shards if shard.slots in by_slots)


def with_missing_verdicts(known: Sequence[BackupEntry], is_empty: Callable[[BackupEntry], bool]) -> list[BackupEntry]:
    """Judge backups of releases up to 0.3, which stored no verdict: trailing empty ones are suspect if an earlier one is not."""
    empty: set[str] = set()
    for entry in reversed([entry for entry in known if entry.is_restorable and not entry.is_suspect]):
        if entry.is_suspect is not None or not is_empty(entry):
            return [replace(other, is_suspect=True) if other.id in empty else other for other in known]
        empty.add(entry.id)
    return list(known)


def explain_suspect(stack: str, backup: str, suspicion: str) -> Message:
    return advised(
        f"backup {backup} is suspect: {suspicion}. If data was lost, restore an earlier backup by its name, then create a new "
        "one",
        Remedy.ACCEPT_BACKUP(stack, backup, when="if not"),
    )
