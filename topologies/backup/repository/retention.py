"""Decides which backups are kept, and why. Pure; `pruning.py` carries it out.

The rules are restic's: the last backup of each hour, day, ISO week and month counts, for as many of these as have one. In
addition the newest complete backup, the last verified one, the last one of a former server version and those that were restored
lately always stay. Damaged backups count for no rule, so that no good one is removed because of them, and stay until a newer one
was verified. Suspect backups displace none either: the rules are applied once with them and once without.
"""

from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import datetime, timedelta, tzinfo
from itertools import pairwise

from topologies.backup.repository.catalogue import BackupEntry
from topologies.backup.repository.manifest import Manifest
from topologies.spec.fields.backup import Retention

KEPT_AFTER_RESTORE = timedelta(days=7)
"""How long a restored backup is kept. An interrupted restore may have replaced the data, and needs the same backup again."""
KEPT_AFTER_UPGRADE = timedelta(days=30)
"""How long the last backup of a former server version is kept. That version usually cannot read the later ones."""


@dataclass(frozen=True)
class RetentionDecision:
    """Whether a backup is kept, and why."""

    entry: BackupEntry
    keep: bool
    reasons: tuple[str, ...]


_PERIODS: tuple[tuple[str, Callable[[datetime], object]], ...] = (
    ("hourly", lambda at: (at.date(), at.hour, at.utcoffset())),
    ("daily", lambda at: at.date()),
    ("weekly", lambda at: at.isocalendar()[:2]),
    ("monthly", lambda at: (at.year, at.month)),
)


def decide_retention(
    entries: Iterable[BackupEntry], retention: Retention, zone: tzinfo, now: datetime, damaged: Collection[str] = (),
    restored: Collection[str] = (), manifests: Mapping[str, Manifest] | None = None, is_scheduled: bool = False,
) -> list[RetentionDecision]:  # fmt: skip
    """Decide for each backup, oldest first, whether to keep it.

    Calendar periods use `zone`. `damaged` and `restored` are the ids of damaged and recently restored backups. `manifests`
    are by id. A prune that `is_scheduled` keeps the backups from times without a schedule, because nobody expected it then.
    """
    known = sorted(entries, key=lambda entry: entry.id)
    complete = [entry for entry in known if entry.is_restorable and entry.id not in damaged]
    trusted = [entry for entry in complete if not entry.is_suspect]
    kept: dict[str, list[str]] = {entry.id: [] for entry in known}
    for entry, rule in _kept_by_rules(trusted, retention, zone, now):
        kept[entry.id].append(rule)
    for entry, rule in _kept_by_rules(complete, retention, zone, now):
        if entry.is_suspect:
            kept[entry.id].append(f"{rule} (suspect)")
    if verified := last_verified(trusted):
        kept[verified.id].append("last verified")
    for entry in complete:
        if entry.id in restored:
            kept[entry.id].append("restored lately")
    manifests = manifests or {}
    for former in _last_of_former_versions([manifests[entry.id] for entry in trusted if entry.id in manifests]):
        if now - former.at < KEPT_AFTER_UPGRADE:
            kept[former.id].append(f"the last of {former.release}")
    for entry in complete:
        if is_scheduled and entry.id in manifests and not manifests[entry.id].had_schedule:
            kept[entry.id].append("made by hand, before there was a schedule")
    newest = complete[-1].id if complete else None
    failed = [entry.id for entry in known if entry.state == "failed" and (newest is None or entry.id > newest)]
    damaged_complete = {entry.id for entry in known if entry.is_restorable} & set(damaged)
    return [
        _decide_damaged(entry, verified) if entry.id in damaged_complete else _decide(entry, kept[entry.id], failed[-1:])
        for entry in known
    ]


def _last_of_former_versions(manifests: Sequence[Manifest]) -> list[Manifest]:
    return [manifest for manifest, following in pairwise(manifests) if manifest.release != following.release]


def _kept_by_rules(
    complete: Sequence[BackupEntry], retention: Retention, zone: tzinfo, now: datetime
) -> Iterator[tuple[BackupEntry, str]]:
    for number, entry in enumerate(reversed(complete[-retention.last :]), start=1):
        yield entry, f"last {number} of {retention.last}"
    for name, period in _PERIODS:
        for entry in _last_of_each(complete, period, zone, getattr(retention, name)):
            yield entry, name
    for entry in _window(complete, now - timedelta(hours=retention.window_hours)) if retention.window_hours else ():
        yield entry, f"window of {retention.window_hours} h"


def last_verified(complete: Iterable[BackupEntry]) -> BackupEntry | None:
    """The newest backup that was verified or rehearsed."""
    proven = [entry for entry in complete if entry.is_restorable and entry.is_proven]
    return max(proven, key=lambda entry: entry.id, default=None)


def _decide(entry: BackupEntry, reasons: Sequence[str], failed: Sequence[str]) -> RetentionDecision:
    if entry.is_restorable:
        return RetentionDecision(entry, bool(reasons), tuple(reasons) or ("no rule keeps it",))
    if entry.id in failed:
        return RetentionDecision(entry, True, ("the latest attempt: no complete backup since",))
    return RetentionDecision(entry, False, (entry.state,))


def _decide_damaged(entry: BackupEntry, verified: BackupEntry | None) -> RetentionDecision:
    if verified is None or entry.id > verified.id:
        return RetentionDecision(entry, True, ("damaged, and no newer one was verified",))
    return RetentionDecision(entry, False, ("damaged",))


def _last_of_each(
    complete: Sequence[BackupEntry], period: Callable[[datetime], object], zone: tzinfo, count: int
) -> list[BackupEntry]:
    """The last backup of each of the newest `count` periods that have one."""
    found: dict[object, BackupEntry] = {}
    for entry in reversed(complete):
        key = period(entry.at.astimezone(zone))
        if key not in found and len(found) < count:
            found[key] = entry
    return list(found.values())


def _window(complete: Sequence[BackupEntry], since: datetime) -> list[BackupEntry]:
    """Backups in the window, and the one before it, which is needed to restore the beginning of the window."""
    inside = [entry for entry in complete if entry.at >= since]
    before = [entry for entry in complete if entry.at < since]
    return before[-1:] + inside
