"""Parses server replies: INFO, ROLE, CLUSTER NODES, CLUSTER SHARDS, CLUSTER INFO and Sentinel's lists.

Pure functions over RESP2 replies decoded to text. They accept redis 7.0 to 8.x and valkey 8.1 to 9.x, and ignore what they
do not know. Redis's own words end here: `master` becomes primary, `slave` becomes replica.
"""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from functools import lru_cache
from itertools import chain
from typing import Literal

from topologies.errors import ToolkitError

SLOT_COUNT = 16384

Reply = str | int | list["Reply"] | None
"""A decoded RESP2 reply."""

Slots = tuple[tuple[int, int], ...]
"""Ranges of slots, both ends included, in order."""

DataRole = Literal["primary", "replica"]

FAILING = frozenset({"fail", "fail?", "noaddr"})
"""Flags of a node that cannot be reached according to the view that shows them."""


class UnexpectedReply(ToolkitError):
    """A server answered in a form that is not understood; the message quotes it."""


@dataclass(frozen=True)
class OpenSlot:
    """A slot in mid-migration. `state` is from the reporting node's view; `other` is the peer's node id."""

    slot: int
    state: Literal["migrating", "importing"]
    other: str


@dataclass(frozen=True)
class ClusterNode:
    """One line of CLUSTER NODES: a node as another (or itself) sees it."""

    node_id: str
    address: str
    port: int
    flags: frozenset[str]
    primary_id: str | None
    config_epoch: int
    connected: bool
    slots: Slots
    open_slots: tuple[OpenSlot, ...] = ()
    hostname: str = ""

    @property
    def is_primary(self) -> bool:
        return "master" in self.flags

    @property
    def in_handshake(self) -> bool:
        return "handshake" in self.flags

    @property
    def is_failing(self) -> bool:
        return bool(self.flags & FAILING)

    @property
    def is_failed(self) -> bool:
        """Whether the primaries agree that it has failed (FAIL), as opposed to one node's suspicion (PFAIL)."""
        return "fail" in self.flags


@dataclass(frozen=True)
class ShardMember:
    """A node in CLUSTER SHARDS; `health` is online, failed or loading."""

    node_id: str
    address: str
    port: int
    role: DataRole
    offset: int
    health: str


@dataclass(frozen=True)
class Shard:
    """One entry of CLUSTER SHARDS."""

    slots: Slots
    members: tuple[ShardMember, ...]


@dataclass(frozen=True)
class ConnectedReplica:
    """A replica as its primary sees it; `state` is `online` once it follows the stream of writes.

    `silent_seconds` have passed since its last acknowledgement, which it sends every second. That is not its lag:
    see `offset_history.py`.
    """

    address: str
    port: int
    state: str
    offset: int
    silent_seconds: int = 0


@dataclass(frozen=True)
class Replication:
    """A data node's replication state, as it reports it. `offset` is its own position in bytes.

    `promoted_from` and `promoted_at` are the replication id and offset at a primary's promotion. `has_never_synced`: a replica
    has had no link since its start. That, `is_standby` and `standby_lag_seconds` (None while unknown; see
    topologies/node/standby.sh) come only from INFO, not from ROLE.
    """

    role: DataRole
    offset: int
    replication_id: str
    primary_address: str | None = None
    primary_port: int | None = None
    link_up: bool = False
    sync_in_progress: bool = False
    replicas: tuple[ConnectedReplica, ...] = ()
    promoted_from: str = ""
    promoted_at: int = -1
    has_never_synced: bool = False
    is_standby: bool = False
    standby_lag_seconds: int | None = None
    link_down_seconds: int = 0
    sync_bytes: int = 0


@dataclass(frozen=True)
class Persistence:
    """The persistence section of INFO. The pairs are the progress of a load and of a child process: done, and in all.

    `saves` counts the snapshots begun since the start, and `loaded_keys` the keys of the last one that was loaded.
    """

    loading: bool
    aof_enabled: bool
    aof_last_rewrite_ok: bool
    aof_last_write_ok: bool
    last_save_ok: bool
    rewrite_in_progress: bool
    save_in_progress: bool
    changes_since_save: int
    log_bytes: int = 0
    loaded_bytes: tuple[int, int] = (0, 0)
    saved_keys: tuple[int, int] = (0, 0)
    saves: int = 0
    loaded_keys: int = 0

    @property
    def is_ok(self) -> bool:
        return self.aof_last_rewrite_ok and self.aof_last_write_ok and self.last_save_ok


@dataclass(frozen=True)
class ServerInfo:
    """The parts of INFO that say who a server is, what it holds and how it persists.

    `data_memory_bytes` is the memory of the data alone: without replication backlog, buffers and the server itself.
    `highest_database` is the last one that holds keys. `is_full`: it has no memory left, and nothing to evict. `oom_errors`
    counts the commands that it has refused for that reason since its start. `uncounted_memory_bytes` are used, but do not count
    against maxmemory: mostly the buffers of replicas that are behind.
    """

    engine: str
    version: str
    run_id: str
    uptime_seconds: int
    keys: int
    used_memory_bytes: int
    maxmemory_bytes: int
    eviction: str
    persistence: Persistence
    replication: Replication
    function_libraries: int = 0
    data_memory_bytes: int = 0
    highest_database: int = 0
    is_full: bool = False
    oom_errors: int = 0
    uncounted_memory_bytes: int = 0


@dataclass(frozen=True)
class SentinelEntry:
    """A primary, replica or peer in a sentinel's lists. `fields` are those of the reply, under Redis's own names."""

    address: str
    port: int
    flags: frozenset[str]
    fields: dict[str, str] = field(default_factory=dict, hash=False)

    @property
    def is_down(self) -> bool:
        if self.flags & {"s_down", "o_down"}:
            return True
        # A full primary of Redis 8.8 refuses SUBSCRIBE, so sentinels call it disconnected although it answers their pings.
        is_answering_primary = "master" in self.flags and self.fields.get("last-ping-sent") == "0"
        return "disconnected" in self.flags and not is_answering_primary

    def number(self, name: str) -> int:
        """A numeric field; 0 when the sentinel does not report it."""
        return int(self.fields.get(name, "0"))


def text(reply: Reply) -> str:
    """The reply as text; raises UnexpectedReply for anything else."""
    if not isinstance(reply, str):
        raise UnexpectedReply(f"expected text, the server answered {reply!r}")
    return reply


def items(reply: Reply) -> Sequence[Reply]:
    """The reply as a list; raises UnexpectedReply for anything else."""
    if not isinstance(reply, list):
        raise UnexpectedReply(f"expected a list, the server answered {reply!r}")
    return reply


def pairs(reply: Reply) -> dict[str, Reply]:
    """A flat list name, value, name, value … as a mapping."""
    flat = items(reply)
    return {text(flat[i]): flat[i + 1] for i in range(0, len(flat) - 1, 2)}


def info_fields(answer: str) -> dict[str, str]:
    """Every `name:value` line of an INFO-like answer."""
    lines = (line.strip() for line in answer.splitlines())
    return dict(line.split(":", 1) for line in lines if ":" in line and not line.startswith("#"))


def databases_with_keys(fields: Mapping[str, str]) -> list[int]:
    """The numbers of the databases that hold keys, from the fields of INFO."""
    return sorted(keys_by_database(fields))


def keys_by_database(fields: Mapping[str, str]) -> dict[int, int]:
    """The number of keys in each database that has any, from the fields of INFO."""
    return _by_database(fields, "keys")


def expiring_keys(fields: Mapping[str, str]) -> int:
    """The number of keys with an expiry, from the fields of INFO."""
    return sum(_by_database(fields, "expires").values())


def _by_database(fields: Mapping[str, str], name: str) -> dict[int, int]:
    """One keyspace counter (`keys`, `expires`) for each database that has keys."""
    databases = {int(name[2:]): value for name, value in fields.items() if name.startswith("db") and name[2:].isdigit()}
    return {number: int(_comma_fields(value).get(name, "0")) for number, value in sorted(databases.items())}


def server_info(answer: str) -> ServerInfo:
    """Read INFO (sections server, memory, persistence, replication, keyspace)."""
    fields = info_fields(answer)
    valkey = "valkey_version" in fields
    version = fields.get("valkey_version") or fields.get("redis_version")
    if version is None or "role" not in fields:
        raise UnexpectedReply(f"INFO names no version or role: {answer[:120]!r}")
    has_log = fields.get("aof_enabled") == "1"  # A server keeps the last errors of a log that has been turned off.
    return ServerInfo(
        engine="valkey" if valkey else "redis",
        version=version,
        run_id=fields.get("run_id", ""),
        uptime_seconds=int(fields.get("uptime_in_seconds", "0")),
        keys=sum(keys_by_database(fields).values()),
        used_memory_bytes=int(fields.get("used_memory", "0")),
        maxmemory_bytes=int(fields.get("maxmemory", "0")),
        eviction=fields.get("maxmemory_policy", ""),
        persistence=Persistence(
            loading=fields.get("loading") == "1",
            aof_enabled=has_log,
            aof_last_rewrite_ok=not has_log or fields.get("aof_last_bgrewrite_status", "ok") == "ok",
            aof_last_write_ok=not has_log or fields.get("aof_last_write_status", "ok") == "ok",
            last_save_ok=fields.get("rdb_last_bgsave_status", "ok") == "ok",
            rewrite_in_progress=fields.get("aof_rewrite_in_progress") == "1",
            save_in_progress=fields.get("rdb_bgsave_in_progress") == "1",
            changes_since_save=int(fields.get("rdb_changes_since_last_save", "0")),
            log_bytes=int(fields.get("aof_current_size", "0")),
            loaded_bytes=(int(fields.get("loading_loaded_bytes", "0")), int(fields.get("loading_total_bytes", "0"))),
            saved_keys=(int(fields.get("current_save_keys_processed", "0")), int(fields.get("current_save_keys_total", "0"))),
            saves=int(fields.get("rdb_saves", "0")),
            loaded_keys=int(fields.get("rdb_last_load_keys_loaded", "0")),
        ),
        replication=_replication(fields),
        function_libraries=int(fields.get("number_of_libraries", "0")),
        data_memory_bytes=data_memory_bytes(fields),
        highest_database=max(databases_with_keys(fields), default=0),
        is_full=_is_full(fields),
        oom_errors=oom_errors(fields),
        uncounted_memory_bytes=int(fields.get("mem_not_counted_for_evict", "0")),
    )


ALMOST_FULL = 0.98
FIRST_CLIENT_BYTES = 256 * 1024
"""What a first client costs: its buffers, and a latency histogram of about 25 KB for each command that is new to the server."""


def _is_full(fields: Mapping[str, str]) -> bool:
    """Whether a server refuses writes for want of memory. Policies such as `volatile-lru` evict only keys that expire."""
    most, policy = int(fields.get("maxmemory", "0")), fields.get("maxmemory_policy", "")
    counted = int(fields.get("used_memory", "0")) - int(fields.get("mem_not_counted_for_evict", "0"))
    evicts = policy.startswith("allkeys-") or (policy.startswith("volatile-") and any(_by_database(fields, "expires").values()))
    if evicts or not most:
        return False
    if counted + FIRST_CLIENT_BYTES >= most:  # a full server that has restarted has not refused anything yet
        return True
    # A request counts as used memory until it is refused, so a server that refuses large values never looks quite full.
    return oom_errors(fields) > 0 and counted >= most * ALMOST_FULL


def oom_errors(fields: Mapping[str, str]) -> int:
    return int(_comma_fields(fields.get("errorstat_OOM", "")).get("count", "0"))


def data_memory_bytes(fields: Mapping[str, str]) -> int:
    """The memory of the data alone, from the section `memory` of INFO."""
    others = ("used_memory_startup", "mem_total_replication_buffers", "mem_clients_normal", "mem_aof_buffer", "mem_cluster_links")
    return max(0, int(fields.get("used_memory", "0")) - sum(int(fields.get(name, "0")) for name in others))


def module_names(answer: str) -> frozenset[str]:
    """The modules of a server, from the section `modules` of INFO."""
    lines = (line.strip() for line in answer.splitlines())
    return frozenset(line.removeprefix("module:name=").partition(",")[0] for line in lines if line.startswith("module:name="))


def _comma_fields(value: str) -> dict[str, str]:
    return dict(part.split("=", 1) for part in value.split(",") if "=" in part)


STANDBY_PREFIX = "standby."
"""Standby nodes announce a name with this prefix instead of an address. Sentinels resolve no names, so they ignore them."""
NEVER_SYNCHRONISED = 1
"""The offset of a replica that has never synced (Redis 7 and 8, Valkey 9)."""


def _replication(fields: dict[str, str]) -> Replication:
    if fields["role"] == "master":
        replicas = (_comma_fields(v) for n, v in fields.items() if n.startswith("slave") and n[5:].isdigit())
        return Replication(
            role="primary",
            offset=int(fields.get("master_repl_offset", "0")),
            replication_id=fields.get("master_replid", ""),
            replicas=tuple(
                ConnectedReplica(
                    r.get("ip", ""),
                    int(r.get("port", "0")),
                    r.get("state", ""),
                    int(r.get("offset", "0")),
                    int(r.get("lag", "0")),
                )
                for r in replicas
                if not r.get("ip", "").startswith(STANDBY_PREFIX)
            ),
            promoted_from=fields.get("master_replid2", ""),
            promoted_at=int(fields.get("second_repl_offset", "0")) - 1,
        )
    is_standby, priority = fields.get("replica_announced") == "0", int(fields.get("slave_priority", "0"))
    return Replication(
        role="replica",
        # master_repl_offset counts what it holds on its own.
        offset=max(int(fields.get("slave_repl_offset", "0")), int(fields.get("master_repl_offset", "0"))),
        replication_id=fields.get("master_replid", ""),
        primary_address=fields.get("master_host"),
        primary_port=int(fields.get("master_port", "0")),
        link_up=fields.get("master_link_status") == "up",
        sync_in_progress=fields.get("master_sync_in_progress") == "1",
        sync_bytes=int(fields.get("master_sync_read_bytes", "0")),
        has_never_synced=fields.get("master_link_down_since_seconds") == "-1",
        link_down_seconds=max(0, int(fields.get("master_link_down_since_seconds", "0"))),
        is_standby=is_standby,
        standby_lag_seconds=priority - 1 if is_standby and priority else None,
    )


def role(reply: Reply) -> Replication:
    """Read ROLE of a data node; a smaller answer than INFO for tight polling. Raises UnexpectedReply for a sentinel's."""
    parts = items(reply)
    kind = text(parts[0])
    if kind == "master":
        connected = [items(entry) for entry in items(parts[2])]
        return Replication(
            role="primary",
            offset=int(str(parts[1])),
            replication_id="",
            replicas=tuple(ConnectedReplica(text(e[0]), int(text(e[1])), "", int(text(e[2]))) for e in connected),
        )
    if kind == "slave":
        state = text(parts[3])
        return Replication(
            role="replica",
            offset=int(str(parts[4])),
            replication_id="",
            primary_address=text(parts[1]),
            primary_port=int(str(parts[2])),
            link_up=state == "connected",
            sync_in_progress=state == "sync",
        )
    raise UnexpectedReply(f"ROLE answered {kind!r}: not a data node")


def cluster_nodes(answer: str) -> tuple[ClusterNode, ...]:
    """Read CLUSTER NODES: `id ip:port@bus[,hostname…] flags primary ping pong epoch link-state slots…`."""
    return tuple(_cluster_node(line) for line in answer.splitlines() if line.strip())


def _cluster_node(line: str) -> ClusterNode:
    fields = line.split()
    if len(fields) < 8:
        raise UnexpectedReply(f"CLUSTER NODES has a line of {len(fields)} fields: {line!r}")
    return _read_node(*fields[:4], *fields[6:])  # without the times of the last ping and pong


@lru_cache(maxsize=1024)
def _read_node(*fields: str) -> ClusterNode:
    """Parse the fields of one CLUSTER NODES line. Cached, because most nodes report the same line for a peer."""
    endpoint, hostname, *_ = f"{fields[1]},".split(",")
    address, _, port = endpoint.partition("@")[0].rpartition(":")
    plain = [s for s in fields[6:] if not s.startswith("[")]
    return ClusterNode(
        node_id=fields[0],
        address=address,
        port=int(port or 0),
        flags=frozenset(fields[2].split(",")) - {"noflags"},
        primary_id=None if fields[3] == "-" else fields[3],
        config_epoch=int(fields[4]),
        connected=fields[5] == "connected",
        slots=normalise(_range(s) for s in plain),
        open_slots=tuple(_open_slot(s) for s in fields[6:] if s.startswith("[")),
        hostname=hostname,
    )


def _range(word: str) -> tuple[int, int]:
    first, _, last = word.partition("-")
    return int(first), int(last or first)


def _open_slot(word: str) -> OpenSlot:
    body = word.strip("[]")
    if "->-" in body:
        slot, _, other = body.partition("->-")
        return OpenSlot(int(slot), "migrating", other)
    slot, arrow, other = body.partition("-<-")
    if not arrow:
        raise UnexpectedReply(f"CLUSTER NODES shows a slot in an unknown state: {word!r}")
    return OpenSlot(int(slot), "importing", other)


def cluster_shards(reply: Reply) -> tuple[Shard, ...]:
    """Parse CLUSTER SHARDS, the topology that cluster clients see."""
    return tuple(_shard(pairs(entry)) for entry in items(reply))


def _shard(entry: dict[str, Reply]) -> Shard:
    bounds = [int(str(bound)) for bound in items(entry["slots"])]
    return Shard(
        slots=normalise(zip(bounds[::2], bounds[1::2], strict=True)),
        members=tuple(_shard_member(pairs(member)) for member in items(entry["nodes"])),
    )


def _shard_member(member: dict[str, Reply]) -> ShardMember:
    return ShardMember(
        node_id=text(member["id"]),
        address=text(member["ip"]),
        port=int(str(member.get("port") or member.get("tls-port") or 0)),
        role="primary" if text(member["role"]) in ("master", "primary") else "replica",
        offset=int(str(member.get("replication-offset", 0))),
        health=text(member["health"]),
    )


def sentinel_entry(reply: Reply) -> SentinelEntry:
    """One primary, replica or peer of SENTINEL MASTERS, REPLICAS or SENTINELS."""
    fields = {name: str(value) for name, value in pairs(reply).items()}
    return SentinelEntry(
        address=fields.get("ip", ""),
        port=int(fields.get("port", "0")),
        flags=frozenset(fields.get("flags", "").split(",")),
        fields=fields,
    )


def normalise(ranges: Iterable[tuple[int, int]]) -> Slots:
    """Ranges in order, neighbours joined: [(5, 9), (0, 4)] -> ((0, 9),)."""
    joined: list[tuple[int, int]] = []
    for first, last in sorted(ranges):
        if joined and first <= joined[-1][1] + 1:
            joined[-1] = (joined[-1][0], max(last, joined[-1][1]))
        else:
            joined.append((first, last))
    return tuple(joined)


def ranges_of(slots: Iterable[int]) -> Slots:
    """Single slots as ranges: 5, 7, 6 -> ((5, 7),)."""
    found = set(slots)
    firsts, lasts = sorted(found.difference([slot + 1 for slot in found])), sorted(found.difference([slot - 1 for slot in found]))
    return tuple(zip(firsts, lasts, strict=True))


def slots_in(ranges: Iterable[Iterable[int]]) -> tuple[int, ...]:
    """Ranges as single slots, in order."""
    return tuple(chain.from_iterable(range(first, last + 1) for first, last in sorted(map(tuple, ranges))))


def slot_total(slots: Slots) -> int:
    """How many slots the ranges hold."""
    return sum(last - first + 1 for first, last in slots)


def uncovered(parts: Iterable[Slots]) -> Slots:
    """The slots in none of `parts`."""
    gaps, expected = [], 0
    for first, last in normalise(r for part in parts for r in part):
        if first > expected:
            gaps.append((expected, first - 1))
        expected = last + 1
    if expected < SLOT_COUNT:
        gaps.append((expected, SLOT_COUNT - 1))
    return tuple(gaps)


def format_slots(slots: Slots) -> str:
    """Format ranges: ((0, 5460), (7, 7)) -> '0-5460, 7'."""
    return ", ".join(str(first) if first == last else f"{first}-{last}" for first, last in slots) or "none"
