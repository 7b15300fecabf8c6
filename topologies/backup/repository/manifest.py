"""The manifest of a backup: its shards with their snapshots, and what a restore has to know about the source."""

from collections.abc import Container
from datetime import UTC, datetime, timedelta
from typing import Any, Literal

from pydantic import BaseModel, ConfigDict, Field, field_validator

from topologies.servers.replies import SLOT_COUNT, Slots, format_slots, slot_total, uncovered
from topologies.stack.inventory import Topology

MANIFEST_VERSION = 1
_ID = "%Y%m%dT%H%M%S.%f"
EXPIRY_STEPS = 20
INTERRUPTED = "the run was interrupted"
State = Literal["complete", "failed"]


class _Record(BaseModel):
    model_config = ConfigDict(frozen=True, extra="ignore")


class ShardRecord(_Record):
    """The snapshot of one shard. `snapshot` is the id of its entry; `sha256` and `bytes` describe the RDB as `source` sent it.

    `offset` is the replication offset of the snapshot. Unix times in seconds: `began` of the request, `cut` of the first
    byte, which comes after the server's fork, `ended` of the last byte. `keys` and `used_memory_bytes` are what the source
    reported then.
    """

    shard: int
    slots: Slots
    source: str
    source_role: Literal["primary", "replica"]
    lag_bytes: int
    replication_id: str
    offset: int
    began: float
    cut: float
    ended: float
    keys: int
    used_memory_bytes: int
    data_memory_bytes: int | None = None
    bytes: int
    sha256: str
    snapshot: str
    expiries: tuple[int, ...] | None = None
    """From a sample: the Unix time at which each further 1/EXPIRY_STEPS of the keys has expired. None: not known."""


class Manifest(_Record):
    """One backup of a whole stack. `skew_seconds` is how far apart the snapshots can be."""

    manifest_version: int = MANIFEST_VERSION
    id: str
    state: State
    reason: str | None = None
    suspicion: str | None = None
    """Why data may have been missing when the backup was made."""
    stack: str
    topology: Topology
    engine: str
    version: str
    began: float
    ended: float
    skew_seconds: float
    consistent: bool
    pause_seconds: float | None = None
    shards: tuple[ShardRecord, ...]
    shard_count: int
    users: dict[str, str] = Field(default_factory=dict)
    parameters: dict[str, dict[str, str]] = Field(default_factory=dict)
    modules: tuple[str, ...] = ()
    spec: dict[str, Any] = Field(default_factory=dict)
    digest: dict[str, Any] | None = None
    """The result of `Digest.to_data`. It is computed after the backup, stored in its own entry, and added on reading."""

    def data_memory_bytes(self, shard: ShardRecord) -> int:
        """The memory of a shard's data alone. For backups of earlier releases, it is estimated by subtracting the backlog."""
        if shard.data_memory_bytes is not None:
            return shard.data_memory_bytes
        replicated = self.topology != "standalone" and self.spec.get("replicas") != 0
        backlog = int(self.parameters.get("data", {}).get("repl-backlog-size", "0")) if replicated else 0
        return max(0, shard.used_memory_bytes - backlog)

    @field_validator("reason")
    @classmethod
    def _in_words(cls, reason: str | None) -> str | None:
        """Releases up to 0.5 have stored the name of the exception."""
        return INTERRUPTED if reason == "KeyboardInterrupt" else reason

    @property
    def release(self) -> str:
        """The engine and its version without the patch number: redis 8.0."""
        return f"{self.engine} {'.'.join(self.version.split('.')[:2])}"

    @property
    def had_schedule(self) -> bool:
        """Whether the stack had a backup schedule when this backup was made."""
        return bool(self.spec.get("backup", {}).get("schedule"))

    @property
    def keys(self) -> int:
        return sum(shard.keys for shard in self.shards)

    @property
    def bytes(self) -> int:
        return sum(shard.bytes for shard in self.shards)

    @property
    def at(self) -> datetime:
        """The moment that the backup shows."""
        return datetime.fromtimestamp(min((shard.cut for shard in self.shards), default=self.began), UTC)


def make_id(began: float, last: str | None = None) -> str:
    """Name a backup by its start time in UTC. The name sorts after `last` even if the clock went back."""
    name = _named(datetime.fromtimestamp(began, UTC))
    if last is None or name > last:
        return name
    return _named(time_of_id(last) + timedelta(milliseconds=1))


def time_of_id(name: str) -> datetime:
    return datetime.strptime(name, f"{_ID}Z").replace(tzinfo=UTC)


def _named(moment: datetime) -> str:
    return moment.strftime(_ID)[:-3] + "Z"


def skew_seconds(shards: tuple[ShardRecord, ...]) -> float:
    """The longest possible time between the snapshots of the shards."""
    return max((s.cut for s in shards), default=0.0) - min((s.began for s in shards), default=0.0)


def gaps(manifest: Manifest) -> list[str]:
    """Describe each reason why a backup is incomplete; empty for a complete one."""
    found = []
    have = {shard.shard for shard in manifest.shards}
    missing = [number for number in range(1, manifest.shard_count + 1) if number not in have]
    if missing:
        found.append(f"shard {', '.join(map(str, missing))} of {manifest.shard_count} is missing from backup {manifest.id}")
    if manifest.topology == "cluster" and not missing:
        lost = uncovered(shard.slots for shard in manifest.shards)
        if lost:
            found.append(f"slots {format_slots(lost)} are in no shard of backup {manifest.id}")
        total = sum(slot_total(shard.slots) for shard in manifest.shards)
        if not lost and total > SLOT_COUNT:
            found.append(f"{total - SLOT_COUNT} slots are in two shards of backup {manifest.id}: they moved while it was made")
    if manifest.state == "failed":
        found.append(f"backup {manifest.id} failed: {manifest.reason}")
    return found


def missing_snapshots(manifest: Manifest, snapshots: Container[str]) -> list[str]:
    """Shards in the manifest whose snapshots are not among the `snapshots` in the repository, one sentence each. Pure."""
    missing = [shard for shard in manifest.shards if shard.snapshot not in snapshots]
    return [
        f"shard {shard.shard} of {len(manifest.shards)} is missing from backup {manifest.id}: its snapshot {shard.snapshot[:8]} "
        "is gone from the repository"
        for shard in missing
    ]
