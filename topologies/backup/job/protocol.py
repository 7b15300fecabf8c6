"""The messages between a command and a backup job in its container. Each is one line of JSON, except a `Chunk`.

The command sends the job's code, a `JobSetup` and a `Request`. The job answers with `Message`s, and ends with `Done` or `Failed`.
After a request that is not `is_last`, it waits for another one.
Both sides run the same release, so the format may change freely.
"""

import json
from collections.abc import Callable
from dataclasses import dataclass, field
from typing import IO, Any, ClassVar, Literal, get_args

from pydantic import BaseModel, ConfigDict, Field, TypeAdapter

from topologies.backup.point_in_time.restore_plan import NodeArchive
from topologies.backup.rehearsal_result import Rehearsal
from topologies.backup.repository.catalogue import shard_file
from topologies.backup.repository.manifest import Manifest, ShardRecord
from topologies.spec.fields.backup import BackupSettings
from topologies.stack.inventory import Inventory

GO_ON = b"go on\n"
"""The caller's answer to `Prepared`."""
CHUNK = b"chunk "


class JobSetup(BaseModel):
    """The stack that a job or the agent works for. `inventory` is None while the stack is down."""

    model_config = ConfigDict(frozen=True, hide_input_in_errors=True)

    stack: str
    stack_owner: str = ""
    """Empty when only the key of the backups is known."""
    settings: BackupSettings
    time_zone_rules: str | None = None
    inventory: Inventory | None = None
    passwords: dict[str, str] = Field(default_factory=dict, repr=False)
    proxy: dict[str, str] = Field(default_factory=dict, repr=False)
    """The variables with which restic reaches a remote repository. They may hold a password."""

    @property
    def users(self) -> dict[str, str]:
        return self.inventory.users.get("data", {}) if self.inventory else {}


class Request[R]:
    """A request to a job; `R` is its result type. `main.HANDLERS` maps each request to its function."""

    is_background: ClassVar[bool] = False
    """Whether the job runs at low CPU priority. Restores do not, because a user waits for them."""
    locks_repository: ClassVar[bool] = False
    reads_nodes: ClassVar[bool] = False
    is_last: ClassVar[bool] = True
    """Whether the job ends after it has answered this request."""
    operation: ClassVar[str] = ""
    """The name that monitoring shows for the running job."""

    @classmethod
    def result_type(cls) -> Any:
        return get_args(vars(cls)["__orig_bases__"][0])[0]


# ---- results ----------------------------------------------------------------------------------------------------------------


@dataclass(frozen=True)
class BackupSummary:
    """A row of `backup list`. Fields from the manifest are None if there is no manifest."""

    id: str
    state: str
    at: str
    verified: str | None
    rehearsed: str | None
    digest: str | None = None
    shards: int | None = None
    keys: int | None = None
    bytes: int | None = None
    skew_seconds: float | None = None
    consistent: bool | None = None
    engine: str | None = None
    topology: str | None = None
    reason: str | None = None
    suspicion: str | None = None


@dataclass(frozen=True)
class Verification:
    id: str
    bytes: int
    seconds: float


@dataclass(frozen=True)
class BackupCheck:
    """`hint` says what to do when it is not `ok`."""

    name: str
    ok: bool
    text: str
    hint: str = ""


@dataclass(frozen=True)
class PruneDecision:
    id: str
    state: str
    keep: bool
    reasons: list[str]


@dataclass(frozen=True)
class KeyOrigin:
    """The backups that an exported key opens."""

    stack: str
    repository: str
    ca: str | None


# ---- requests ---------------------------------------------------------------------------------------------------------------


@dataclass(frozen=True)
class Create(Request[Manifest]):
    is_background = locks_repository = reads_nodes = True
    operation = "backup"


@dataclass(frozen=True)
class CreateAndCopy(Request[Manifest]):
    """Make a backup, and copy its snapshots to the volume of the scratch servers if there is room.

    With the copies, the job sends `Copied`, reads the snapshots back from the repository, and then waits for a `Record`.
    """

    is_background = locks_repository = reads_nodes = True
    is_last = False
    operation = "backup"


@dataclass(frozen=True)
class ListBackups(Request[list[BackupSummary]]):
    pass


@dataclass(frozen=True)
class ListRehearsals(Request[list[Rehearsal]]):
    """Get the last rehearsal of each backup, the newest last. Then wait for the `ListBackups` or `Show` that they belong to."""

    is_last = False


@dataclass(frozen=True)
class Show(Request[Manifest]):
    backup: str
    to_restore: bool = False
    """Get the details of a backup. A damaged one is refused."""


@dataclass(frozen=True)
class Choose(Request[Manifest]):
    """Find an undamaged backup, then wait for the `Exchange` or `Send` that restores it."""

    is_last = False
    backup: str


@dataclass(frozen=True)
class Verify(Request[Verification]):
    """Compare a backup with its checksums, and record the outcome."""

    is_background = locks_repository = True
    operation = "verification"
    backup: str


@dataclass(frozen=True)
class VerifyAndCopy(Request[tuple[Verification, Manifest, bool]]):
    """Compare a backup with its checksums, and copy its snapshots to the volume of the scratch servers if there is room.

    The result ends with whether there was. The job then waits for a `Record`: the caller goes on to the digest.
    """

    is_background = locks_repository = True
    is_last = False
    operation = "verification"
    backup: str


@dataclass(frozen=True)
class Check(Request[list[BackupCheck]]):
    is_background = locks_repository = True
    read_data: bool


@dataclass(frozen=True)
class Prune(Request[list[PruneDecision]]):
    """Apply the retention. The backup that is `just_verified` need not be read again."""

    is_background = locks_repository = True
    dry_run: bool
    just_verified: str | None = None
    is_scheduled: bool = False


@dataclass(frozen=True)
class Accept(Request[str]):
    """Trust a suspect backup. Returns its full name."""

    locks_repository = True
    backup: str


@dataclass(frozen=True)
class Record(Request[None]):
    """Store an outcome in the catalogue. The job then waits for another one."""

    locks_repository = True
    is_last = False
    backup: str
    kind: Literal["verification", "digest", "rehearsal"]
    state: Literal["passed", "failed"]
    content: dict[str, Any]


@dataclass(frozen=True)
class LastRehearsal(Request[float | None]):
    """Get the Unix time of the last rehearsal, or None."""


@dataclass(frozen=True)
class StoreSecret(Request[bool]):
    """Store a secret. Returns whether it replaced the repository password; the old one is kept."""

    name: str
    value: str = field(repr=False)


@dataclass(frozen=True)
class ExportKey(Request[str]):
    passphrase: str = field(repr=False)


@dataclass(frozen=True)
class ImportKey(Request[KeyOrigin]):
    key: str
    passphrase: str = field(repr=False)
    replace: bool = False


@dataclass(frozen=True)
class WantedFile:
    """A file of the repository. `node` names the server that will load it, and the folder that it is written to."""

    node: str
    snapshot: str
    file: str
    bytes: int
    sha256: str

    @classmethod
    def of(cls, node: str, shard: ShardRecord) -> "WantedFile":
        return cls(node, shard.snapshot, shard_file(shard.shard), shard.bytes, shard.sha256)


@dataclass(frozen=True)
class Exchange(Request[dict[str, str]]):
    """Replace the data files of nodes with those of a backup. Returns the stamp of each checked file, by node.

    The job writes the new files beside the old ones, and sends `Prepared`. After GO_ON it swaps them in, empties the nodes in
    `emptied`, and sends `Swapped`.
    """

    backup: str
    wanted: list[WantedFile]
    emptied: list[str]
    aof: bool


@dataclass(frozen=True)
class Send(Request[None]):
    """Send snapshots to the caller as `Chunk`s, for nodes on other Docker hosts.

    The job then waits to be closed, because Docker may drop the unread output of a container that has ended (moby#49655).
    """

    is_last = False
    backup: str
    wanted: list[WantedFile]


@dataclass(frozen=True)
class Extract(Request[int]):
    """Write snapshots onto the volume of the scratch servers. Returns how many were written.

    If `memory_bytes` says what each needs, the job writes only as many as the Docker host can load at once. The backup
    `restoring` is protected from pruning for a while.
    """

    is_background = True
    wanted: list[WantedFile]
    restoring: str | None = None
    memory_bytes: list[int] | None = None


@dataclass(frozen=True)
class ListArchives(Request[dict[str, list[NodeArchive]]]):
    """Returns the archives of the nodes of all stacks with this name, by owner id."""


@dataclass(frozen=True)
class ExtractMoment(Request[None]):
    """Write the append-only files for a point in time to the scratch volume.

    `wanted` has the size of each file, and `manifests` the content of each manifest, by file name.
    """

    owner: str
    wanted: dict[str, int]
    bases: list[str]
    manifests: dict[str, str]


# ---- messages of the job ----------------------------------------------------------------------------------------------------


class Message:
    pass


@dataclass(frozen=True)
class Line(Message):
    """A progress line for the caller's `Report`."""

    text: str


@dataclass(frozen=True)
class Transfer(Message):
    """Progress of one shard's or node's snapshot. `total` may be an estimate."""

    name: str
    bytes: int
    total: int


Watch = Callable[[Transfer], None]


@dataclass(frozen=True)
class Heartbeat(Message):
    """Sent periodically, so that the caller can detect a hung job."""


@dataclass(frozen=True)
class Chunk(Message):
    """The next bytes of a node's snapshot. They follow as they are after a line with the node and their number."""

    node: str
    data: bytes

    @classmethod
    def read(cls, line: bytes, stream: IO[bytes]) -> "Chunk":
        """The chunk that begins with `line`. Its data is incomplete if the stream has ended."""
        node, size = line.removeprefix(CHUNK).split()
        return cls(node.decode(), stream.read(int(size)))


@dataclass(frozen=True)
class Copied(Message):
    """Scratch servers may load the snapshots. The manifest is not stored yet, so the backup can still fail."""

    manifest: Manifest


@dataclass(frozen=True)
class Prepared(Message):
    """The new files are written. The job replaces nothing until the caller answers with GO_ON."""


@dataclass(frozen=True)
class Swapped(Message):
    """The new files are in place, so the nodes may start. The job goes on to delete the old ones."""


@dataclass(frozen=True)
class Done(Message):
    result: Any


@dataclass(frozen=True)
class Failed(Message):
    message: str
    exit_code: int
    advice: tuple[dict[str, Any], ...] = ()


def encode(value: Request[Any] | Message) -> bytes:
    if isinstance(value, Chunk):
        return b"%b%b %d\n%b" % (CHUNK, value.node.encode(), len(value.data), value.data)
    return json.dumps([type(value).__name__, TypeAdapter(type(value)).dump_python(value, mode="json")]).encode() + b"\n"


def decode[R](line: bytes, base: type[R]) -> R:
    """The `Request` or `Message` in a line. Raises ValueError for any other line."""
    match json.loads(line):
        case [str(name), fields] if kind := {kind.__name__: kind for kind in base.__subclasses__()}.get(name):
            return TypeAdapter(kind).validate_python(fields)
    raise ValueError(f"not a {base.__name__}")
