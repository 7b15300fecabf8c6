"""Which backups a repository holds, according to the tags of its entries. Pure."""

__lazy_modules__ = ["topologies.backup.repository.manifest", "topologies.backup.repository.restic"]

from collections.abc import Collection, Iterable
from dataclasses import dataclass, replace
from datetime import datetime

from topologies.backup.repository.manifest import time_of_id
from topologies.backup.repository.restic import RepositoryEntry
from topologies.errors import CheckFailed, InvalidInput
from topologies.remedies import Remedy, advised
from topologies.util.plural import plural

LATEST = "latest"
MANIFEST_FILE = "manifest.json"
DATA_STEP = "data"
"""The `step` of a verification that failed when servers loaded the snapshots, although their checksums may be right."""


def shard_file(shard: int) -> str:
    """The name of a shard's snapshot in its entry."""
    return f"shard-{shard}.rdb"


def tags_of(stack: str, backup_id: str, kind: str, **more: str) -> dict[str, str]:
    """The tags by which an entry of the repository is found."""
    return {"stack": stack, "set": backup_id, "kind": kind, **more}


@dataclass(frozen=True)
class BackupEntry:
    """One backup in the catalogue.

    `state` is complete, failed, or unfinished (no manifest: interrupted or still running). `verified` and `rehearsed` are the
    times of the last attempt if it passed; `refuted` is the time of the last verification if it failed. `manifest`, `digest` and
    `snapshots` are entry ids. `owner` is the stack's owner id; earlier releases stored none. `is_suspect`: it is far smaller than
    the last trusted backup and has not been accepted; None without a verdict (`suspect_backups.py`). `has_failed_data`: the last
    verification failed in its DATA_STEP. Accepting the backup lifts such a failure. A complete backup has no `manifest` if the
    repository has lost it.
    """

    id: str
    stack: str
    state: str
    at: datetime
    manifest: str | None
    snapshots: tuple[str, ...]
    verified: datetime | None = None
    rehearsed: datetime | None = None
    digest: str | None = None
    refuted: datetime | None = None
    owner: str = ""
    is_suspect: bool | None = None
    has_failed_data: bool = False
    rehearsal: str | None = None
    """The entry id of its last rehearsal, passed or failed."""

    @property
    def is_restorable(self) -> bool:
        return self.state == "complete"

    @property
    def is_proven(self) -> bool:
        """Whether it was verified or rehearsed, and no verification failed after that."""
        proofs = [at for at in (self.verified, self.rehearsed) if at]
        return bool(proofs) and (self.refuted is None or max(proofs) > self.refuted)

    @property
    def is_refuted(self) -> bool:
        """Whether a verification failed, and nothing proved the backup after that."""
        return self.refuted is not None and not self.is_proven


def entries(snapshots: Iterable[RepositoryEntry], stack: str) -> list[BackupEntry]:
    """The backups of one stack, oldest first."""
    groups: dict[str, list[RepositoryEntry]] = {}
    for one in snapshots:
        if one.tags.get("stack") == stack and "set" in one.tags:
            groups.setdefault(one.tags["set"], []).append(one)
    return [_entry(identity, stack, group) for identity, group in sorted(groups.items())]


def _entry(identity: str, stack: str, group: list[RepositoryEntry]) -> BackupEntry:
    def last(kind: str) -> RepositoryEntry | None:
        found = [one for one in group if one.tags.get("kind") == kind]
        return max(found, key=lambda one: one.time, default=None)

    def ended(kind: str, state: str) -> datetime | None:
        found = last(kind)
        return found.time if found and found.tags.get("state") == state else None

    manifest, digest = last("manifest"), last("digest")
    verdict = manifest.tags.get("suspect", "") if manifest else ""
    verification = last("verification")
    acceptance = last("acceptance")
    rehearsal = last("rehearsal")
    refuted = ended("verification", "failed")
    has_failed_data = verification is not None and verification.tags.get("step") == DATA_STEP
    if has_failed_data and refuted and acceptance and acceptance.time > refuted:
        refuted = None
    return BackupEntry(
        id=identity,
        stack=stack,
        state=manifest.tags.get("state", "failed") if manifest else "unfinished",
        at=min(one.time for one in group),
        manifest=manifest.id if manifest else None,
        snapshots=tuple(sorted(one.id for one in group)),
        verified=ended("verification", "passed"),
        rehearsed=ended("rehearsal", "passed"),
        digest=digest.id if digest else None,
        refuted=refuted,
        owner=next((one.tags["owner"] for one in group if "owner" in one.tags), ""),
        is_suspect=False if acceptance else {"yes": True, "no": False}.get(verdict),
        has_failed_data=has_failed_data,
        rehearsal=rehearsal.id if rehearsal else None,
    )


def with_lost(known: Iterable[BackupEntry], stored: Iterable[str], stack: str, owner: str) -> list[BackupEntry]:
    """Add the `stored` backups whose manifest is gone. They must not pass for interrupted runs, nor leave `latest` to another."""
    by_id = {entry.id: entry for entry in known}
    for name in stored:
        entry = by_id.get(name) or BackupEntry(name, stack, "unfinished", time_of_id(name), None, (), owner=owner)
        if entry.manifest is None:
            by_id[name] = replace(entry, state="complete", verified=None, rehearsed=None)
    return [by_id[name] for name in sorted(by_id)]


def made_by(owners: Collection[str], known: Iterable[BackupEntry]) -> list[BackupEntry]:
    """The backups of stacks with these owner ids. Another machine may have one of the same name, and use the same repository."""
    return [entry for entry in known if entry.owner in owners]


def find(known: Iterable[BackupEntry], name: str) -> BackupEntry:
    """Find a backup by its name, a unique prefix, or `latest`. Raises InvalidInput or CheckFailed."""
    every = list(known)
    good = [entry for entry in every if entry.is_restorable]
    listed = ", ".join(entry.id for entry in good[-5:]) or "none yet"
    if name == LATEST:
        if not good:
            raise InvalidInput(advised("there is no complete backup", Remedy.CREATE_BACKUP()))
        return good[-1]
    matching = [entry for entry in every if entry.id.startswith(name)]
    if len(matching) != 1:
        what = "is no backup" if not matching else f"stands for {plural(len(matching), 'backup')}"
        raise InvalidInput(f"{name!r} {what}; the newest complete ones are {listed}")
    if not matching[0].is_restorable:
        raise CheckFailed(f"backup {matching[0].id} is {matching[0].state}, so it cannot be restored; complete ones are {listed}")
    return matching[0]
