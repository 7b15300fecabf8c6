"""The fields of a spec: what a user declares in a YAML file, as immutable models.

Types and ranges of single fields are here; what depends on several fields is checked in `checks/`.
"""

import math
from collections.abc import Mapping
from typing import Annotated, Any, Literal

from pydantic import BaseModel, BeforeValidator, ConfigDict, Field, ValidationInfo, field_validator, model_validator

from topologies.spec.app_commands import typed_name
from topologies.spec.fields.backup import VOLUME, BackupSettings, RepositoryLocation
from topologies.spec.fields.endpoint import EndpointSettings
from topologies.spec.fields.engine import EngineSpec
from topologies.spec.fields.healing import HealingSettings
from topologies.spec.fields.monitoring import MonitoringSettings
from topologies.spec.fields.passwords import PasswordSource
from topologies.spec.fields.rotation import RotationSettings
from topologies.spec.fields.sizes import Bytes
from topologies.spec.fields.standby import StandbyOf
from topologies.spec.fields.tls import Tls, TlsSettings, handshake_seconds
from topologies.spec.objectives import Objectives
from topologies.spec.stack_name import STACK_NAME
from topologies.util.byte_sizes import MIB

TopologyName = Literal["standalone", "replication", "sentinel", "cluster"]
Eviction = Literal[
    "noeviction", "allkeys-lru", "allkeys-lfu", "allkeys-lrm", "allkeys-random",
    "volatile-lru", "volatile-lfu", "volatile-lrm", "volatile-random", "volatile-ttl",
]  # fmt: skip


DEFAULT_REPLICAS = {"standalone": 0, "replication": 2, "sentinel": 2, "cluster": 1}
DEFAULT_LAG_SECONDS = 5
LOOPBACK = "127.0.0.1"
DEFAULT_MAXCLIENTS = 10000
RESERVED_FILES = 64
"""File descriptors that the server keeps for itself (32) plus the start script and AOF files."""
MAX_SECONDS = 3600
"""Upper limit of timeouts: a failover after more than an hour of silence helps nobody."""


def _words_to_bool(value: object) -> object:
    """Accept Redis's own `yes` and `no`, which YAML 1.2 reads as text."""
    return {"yes": True, "no": False}.get(value, value) if isinstance(value, str) else value


def _command_list(value: object) -> object:
    """Accept `config|get` for `CONFIG GET`, and names without a list: `CONFIG GET, FLUSHALL`."""
    names = value.split(",") if isinstance(value, str) else value
    if isinstance(names, list | tuple) and all(isinstance(name, str) for name in names):
        return tuple(sorted({typed_name(name) for name in names}))
    raise ValueError("is not a list of commands; write for example [CONFIG GET, FLUSHALL]")


def _scalar_to_text(value: object) -> object:
    """Accept `traefik.enable: false` without quotes, as Compose does."""
    return str(value).lower() if isinstance(value, int) else value


Flag = Annotated[bool, BeforeValidator(_words_to_bool, json_schema_input_type=bool)]
LabelValue = Annotated[str, BeforeValidator(_scalar_to_text, json_schema_input_type=str | bool | int)]
Seconds = Annotated[float, Field(gt=0, le=MAX_SECONDS, allow_inf_nan=False)]
SavePoint = Annotated[tuple[Annotated[int, Field(ge=1)], Annotated[int, Field(ge=1)]], Field(strict=False)]


ClientBuffer = Annotated[Bytes, Field(ge=MIB)]


class _Model(BaseModel):
    model_config = ConfigDict(frozen=True, extra="forbid", validate_default=True, strict=True)


class MemorySpec(_Model):
    """Memory of one data node; the container's limit is derived from it.

    That limit is maxmemory · (1 + fragmentation headroom) · (1 + copy-on-write headroom) + backlog + replica buffer (with
    replicas) + 32 MiB (with an append-only file) + 64 MiB.
    Client buffers fit into it; if you raise them, it grows with them.

    No setting limits what a Lua script builds for itself, so a script can get its server killed by the kernel. A replica then
    takes over, or the node restarts from its files. Allow more memory for large scripts, or deny scripts to a user with the
    rule `-@scripting`.
    """

    maxmemory: Bytes = Field(
        256 * 1024**2,
        description="data limit of one node, for example `256mb`. No string can be longer (`proto-max-bulk-len`), so that one "
        "wrong offset in `SETBIT` does not end the server",
    )
    eviction: Eviction = Field(
        "noeviction",
        description="which keys are evicted at maxmemory. `noeviction` refuses writes instead, `allkeys-*` suits caches, and "
        "`volatile-*` data in which every key has an expiry. `*-lrm` needs Redis 8.6",
    )
    client_buffers: ClientBuffer | None = Field(
        None,
        description="unread replies and unfinished requests of all clients together. Beyond it the server disconnects the "
        "largest client, and also one that holds a quarter of it for a minute. Raise it for very large values; default: half of "
        "what the container has beyond maxmemory, at most half of maxmemory",
    )
    pubsub_buffer: ClientBuffer | None = Field(
        None, description="unread messages at which one subscriber is disconnected; default: `32mb`"
    )
    copy_on_write_headroom: float = Field(
        0.6,
        ge=0,
        le=2,
        allow_inf_nan=False,
        description="share of maxmemory kept free for the pages that are copied when clients write during a snapshot",
    )
    fragmentation_headroom: float = Field(
        default_factory=lambda data: 0.0 if data.get("eviction", "noeviction") == "noeviction" else 1.5,
        ge=0,
        allow_inf_nan=False,
        description="share of maxmemory that the container gets for the gaps which evicted and deleted keys leave in memory. It "
        "is used only when the sizes of values change; default: `1.5` with eviction, else 0",
    )


class AofSpec(_Model):
    fsync: Literal["always", "everysec", "no"] = Field(
        "everysec",
        description="when the append-only file is synced to disk, which decides what a power loss takes. A killed server loses "
        "nothing with `always` and `no`; with `everysec`, writes can wait up to 2 s in its memory while a slow disk finishes a "
        "sync",
    )


class RdbSpec(_Model):
    save: tuple[SavePoint, ...] = Field(
        ((3600, 1), (300, 100), (60, 10000)),
        strict=False,
        description="save points as [seconds, changes]: a snapshot is taken after that time if there were that many changes",
    )


class PersistenceSpec(_Model):
    """What each data node writes to its volume."""

    policy: Literal["none", "rdb", "aof", "both"] = Field(
        "aof",
        description="`rdb` takes snapshots, and `aof` keeps an append-only file. With `none` the data is gone when all nodes "
        "stop, so `down` requires `--data delete`",
    )
    aof: AofSpec = AofSpec()
    rdb: RdbSpec = RdbSpec()


class ReplicationSpec(_Model):
    """Buffers for replicas, and when a primary without them stops accepting writes."""

    backlog: Bytes = Field(
        64 * 1024**2,
        description="how much a replica may miss and still catch up without a full resync: write rate · tolerated outage. It "
        "counts against maxmemory, so more than half of that is refused, and more than a quarter gives a warning. A node "
        "without replicas uses at most 1 MB; default: `64mb`, or a quarter of a maxmemory below `256mb`",
    )
    replica_buffer: Bytes = Field(
        256 * 1024**2, description="unsent data at which a slow replica is disconnected; less than 128kb is refused"
    )
    min_replicas_to_write: int = Field(
        0,
        ge=0,
        description="a primary with fewer live replicas refuses writes. If it equals `replicas`, writes stop whenever one is "
        "away; default: `0`, or 1 under Sentinel with 2 or more replicas",
    )
    max_lag_seconds: int = Field(
        DEFAULT_LAG_SECONDS,
        ge=1,
        le=MAX_SECONDS,
        description="a replica that is silent for longer does not count as live. Replicas report once a second, so use 2 or "
        "more; default: `5`, or under Sentinel a shorter `down_after_seconds`, but at least 2",
    )
    diskless_sync_delay_seconds: int = Field(
        0,
        ge=0,
        le=60,
        description="how long a full resync waits for more replicas. The server's own default of 5 s can stop writes for "
        "seconds in a rolling replacement",
    )
    failover_on_crash: bool = Field(
        True,
        description="under Sentinel and in a cluster, a replica in sync takes over at once when a primary's process dies. It has "
        "no effect with `persistence.aof.fsync` `always` or `no`, where a restart loses nothing",
    )


class SentinelSpec(_Model):
    """The sentinels that watch a replicated primary."""

    count: int = Field(
        3, ge=1, le=7, description="number of sentinels; use 3 or 5. An even number tolerates no more failures than one less"
    )
    quorum: int = Field(
        default_factory=lambda data: data.get("count", 3) // 2 + 1,
        ge=1,
        description="sentinels that must agree that the primary is down, at most `count`. Less than a majority lets a few with "
        "a broken network fail over a healthy primary; default: a majority",
    )
    down_after_seconds: Seconds = Field(
        5,
        description="silence after which a node counts as down. Below 2 s, a slow command or a busy machine can start a failover",
    )
    failover_timeout_seconds: int = Field(
        15,
        ge=1,
        le=MAX_SECONDS,
        description="time limit of a failover. Sentinels that could not agree try again after twice this time",
    )
    service: str = Field("main", pattern=r"^[A-Za-z0-9._-]+$", description="name under which clients ask for the primary")


class ClusterSpec(_Model):
    """How the nodes of a cluster detect failures."""

    node_timeout_seconds: Seconds = Field(
        5,
        description="silence after which a node counts as down. Below 2 s, a slow command or a busy machine can start a "
        "failover. In a large cluster the default grows, to 7 s for 48 nodes on one host",
    )
    full_coverage: Flag = Field(False, description="stop every shard while one is down")


class NetworkSpec(_Model):
    """Where nodes are reachable; by default each stack gets its own subnet and block of ports.

    The defaults follow from the stack's name, so they are the same on every machine, unless another stack or network uses them.
    A declared subnet or port that is in use is refused before anything is created.

    Nodes keep their addresses and ports when you add shards, replicas or sentinels. They also get them back after a `down` that
    kept the data, unless something else uses them by then.
    """

    subnet: str | None = Field(
        None,
        description="private IPv4 subnet of the stack's network, /16 to /24 (with `hosts` to /23), for example `10.50.0.0/24`; "
        "default: a free `10.213.N.0/24`, with `hosts` a /23",
    )
    publish: Flag = Field(True, description="publish each node on a port of the Docker host")
    address: str = Field(
        "127.0.0.1",
        description="address of the Docker host on which ports are published; any other than loopback needs `tls: required`",
    )
    port_base: int | None = Field(
        None,
        ge=1024,
        description="a node's published port is this plus the last part of its address; with TLS, 120 more from the 25th shard "
        "on; default: a free block of 256 ports from 13000 on",
    )
    announce: str | None = Field(
        None,
        description="cluster only: `localhost`, or a DNS name or address of the Docker host. Nodes redirect clients there, so "
        "that programs outside Docker need no address map",
    )
    announce_hosts: Flag = Field(
        False,
        description="for a cluster with `hosts`: nodes redirect clients to the address of each node's host, so that programs "
        "outside Docker need no address map; `init` turns it on",
    )


class HostSpec(_Model):
    """A machine with a Docker engine on which nodes run."""

    docker: str = Field(
        pattern=r"^(ssh|tcp|unix)://.",
        description="its Docker engine: `ssh://user@machine`, `tcp://machine:2376` or `unix:///path`",
    )
    address: str = Field(
        description="IPv4 address under which other machines reach it; the ports of its nodes are published there"
    )
    zone: str | None = Field(
        None,
        description="what fails together with it, such as a rack; copies of a shard are in different zones as far as possible",
    )
    drained: Flag = Field(False, description="have no node on it, for example during maintenance; `hosts drain` sets it")


class LimitsSpec(_Model):
    """The resource limits and the stop timeout of each node."""

    processes: int = Field(
        4096,
        ge=256,
        le=4_194_304,
        description="processes and threads of the server's user on one Docker host (the kernel counts per user)",
    )
    files: int = Field(20000, ge=1024, le=1_048_576, description="open files; also limits the number of clients")
    clients: int | None = Field(
        None,
        ge=128,
        description="connections to each data node (`maxclients`). An endpoint leaves the last 32 to operators and replicas; "
        "default: `10000`, or 64 less than `files`",
    )
    cpus: float | None = Field(
        None,
        ge=0.01,
        le=1024,
        allow_inf_nan=False,
        description="CPU limit of each data node, as in `docker run --cpus`. Snapshots and rewrites count against it, so below 2 "
        "they slow clients down; default: no limit",
    )
    stop_timeout_seconds: int = Field(
        60,
        ge=20,
        le=MAX_SECONDS,
        description="time to stop before a node is killed. It must cover the handover (6 s), the server's own shutdown (10 s), "
        "with `rdb` or `both` saving maxmemory at 100 MB/s, and a margin",
    )
    core_dumps: bool = Field(
        False,
        description="whether a server that crashes may write a core dump, which holds all data and passwords and delays the "
        "failover until it is written. Turning it on takes effect at a node's next start",
    )

    @property
    def maxclients(self) -> int:
        return self.clients or min(DEFAULT_MAXCLIENTS, self.files - RESERVED_FILES)

    @property
    def proxy_files(self) -> int:
        """The open files of an endpoint, which has two connections for each client."""
        return max(self.files, 2 * self.maxclients)


class DataSpec(_Model):
    on_destroy: Literal["keep", "delete"] = Field(
        "keep",
        description="what `down` and `pulumi destroy` do with data volumes. The next `up` uses kept ones again if they fit",
    )
    folder: str | None = Field(
        None,
        description="an existing folder on each Docker host, such as the mount point of a disk. Each data node gets a subfolder "
        "there. It cannot change while the stack has data; default: where Docker keeps volumes",
    )
    adopt_owner: str | None = Field(None, description="adopt volumes that another Pulumi backend created: its owner id")


class ChangeSpec(_Model):
    """Safety and redundancy while `up` changes a running stack."""

    accept_loss: Flag = Field(False, description="make changes even if data or a quorum could be lost")
    surge: Flag = Field(False, description="while containers are replaced, each shard has one more replica")


class RestoreFrom(_Model):
    """The backup that a new stack starts with; it is read once, when the stack is created, and only into an empty one."""

    stack: str = Field(pattern=STACK_NAME.pattern, description="the stack that made the backup, for example cluster")
    backup: str = Field("latest", description="which backup: `latest`, a name, or the beginning of a name")
    repository: RepositoryLocation = Field(
        VOLUME, description="as `backup.repository` of that stack; its password comes from the volume `redis-STACK-backup`"
    )


Commands = Annotated[tuple[str, ...], BeforeValidator(_command_list, json_schema_input_type=list[str] | str)]
ParameterValue = bool | int | float | str


class Spec(_Model):
    """One Redis topology. Every field except `topology` has a default that is meant for production."""

    topology: TopologyName = Field(
        description="`standalone` is one node. `replication` adds copies for reading, without automatic failover. With "
        "`sentinel`, sentinels promote a replica when the primary is down. `cluster` divides the keys among shards, each with "
        "automatic failover"
    )
    engine: EngineSpec = EngineSpec()
    shards: int | None = Field(
        None,
        ge=1,
        description="cluster only: number of shards. Fewer than 3 primaries have no majority to agree that one failed; default: "
        "`3`",
    )
    replicas: int | None = Field(
        None,
        ge=0,
        le=4,
        description="replicas of each primary. A cluster with 0 does not serve the slots of a failed node until it is back; "
        "default: `2`, in a cluster 1, standalone 0",
    )
    memory: MemorySpec = MemorySpec()
    persistence: PersistenceSpec = PersistenceSpec()
    restart: Literal["immediate", "after-failover", "never"] | None = Field(
        None,
        description="when a node that died restarts: at once, as a replica after the failover, or only at the next `up`. "
        "Without an append-only file, a primary that restarts before a replica is promoted has old data or none, and its "
        "replicas copy that within a second, in every topology and with every check green. So `immediate` is then refused, and "
        "with `never` the primary first gets its data back from a running replica; "
        "default: the fastest that loses no replicated data",
    )
    replication: ReplicationSpec = ReplicationSpec()
    sentinel: SentinelSpec = SentinelSpec()
    network: NetworkSpec = NetworkSpec()
    endpoint: EndpointSettings | None = Field(
        None, description="`{}` gives a sentinel or replication stack one address that always leads to the primary"
    )
    hosts: dict[str, HostSpec] = Field(
        default_factory=dict, description="machines on which the nodes are spread, by name; default: all on one Docker engine"
    )
    cluster: ClusterSpec = ClusterSpec()
    healing: HealingSettings = HealingSettings()
    tls: Tls = Field(TlsSettings(), description="encryption: `off`, `preferred` (plaintext is accepted too) or `required`")
    rotation: RotationSettings = RotationSettings()
    limits: LimitsSpec = LimitsSpec()
    data: DataSpec = DataSpec()
    change: ChangeSpec = ChangeSpec()
    objectives: Objectives = Objectives()
    backup: BackupSettings = BackupSettings(schedule=None)
    monitoring: MonitoringSettings | None = Field(None, description="`{}` turns on metrics, alerts and a live page")
    restore_from: RestoreFrom | None = Field(None, description="the backup that a new stack gets its data from")
    standby_of: StandbyOf | None = Field(None, description="the stack at another site that this one follows, read-only")
    password_only_login: Flag = Field(
        False, description="also accept the password of `app` without a user name, as in `redis://:PASSWORD@host`"
    )
    passwordless_login: Flag = Field(
        False,
        description="clients that do not log in get the rights of `app`: every user of the Docker host, and every container in "
        "the stack's network. It is refused with `hosts`, and with a `network.address` other than loopback",
    )
    app_commands: Commands = Field(
        (),
        description="administrative commands that `app` may also run, for example `[CONFIG GET]` for Spring Session. `plan` says "
        "what each one exposes",
    )
    labels: dict[str, LabelValue] = Field(
        default_factory=dict,
        description="your own Docker labels for the containers of nodes and endpoints. A change replaces them one at a time",
    )
    users: dict[str, str] = Field(
        default_factory=dict,
        description="further users by name, with rights in Redis's ACL syntax. Quote the rules, "
        "because YAML gives `&`, `%` and `*` another meaning. Most clients need `+@connection`, and those of a cluster also "
        "`+cluster|slots +cluster|shards`. Under Sentinel, these users may ask the sentinels for the primary. Name their "
        "channels there: sentinels believe every message on `__sentinel__:hello`, so rules that may publish on it get a warning "
        "and fail `verify`. `up` adds, changes and removes users without a restart, and `drift` reports changes by hand",
    )
    passwords: dict[str, PasswordSource] = Field(
        default_factory=dict,
        description="where `up` reads your own passwords for `app` and your `users`, by user. A changed password leaves the old "
        "one valid for `rotation.grace`; default: generated passwords",
    )
    parameters: dict[str, ParameterValue] = Field(
        default_factory=dict,
        description="further server parameters for every data node, by their names and in the syntax of redis.conf. They are "
        "checked against the engine version, with a warning if it is not on record. Those that belong to a field or to the "
        "toolkit (`maxmemory`, `appendonly`, `port`, `dir`, passwords, …) are refused, with the field to use",
    )

    @model_validator(mode="before")
    @classmethod
    def _lag_limit_by_topology(cls, data: Any) -> Any:
        """With Sentinel, an isolated primary acknowledges writes that the failover loses, so there is a lag limit by default.

        Only with two replicas or more: with a single one, its restart would stop all writes.
        """
        if not isinstance(data, dict) or data.get("topology") != "sentinel":
            return data
        replicas, given = data.get("replicas"), data.get("replication", {})
        replicas = DEFAULT_REPLICAS["sentinel"] if replicas is None else replicas
        if not isinstance(given, Mapping) or not isinstance(replicas, int) or replicas < 2:
            return data
        sentinel = data.get("sentinel", {})
        down_after = sentinel.get("down_after_seconds") if isinstance(sentinel, Mapping) else None
        limits = {"min_replicas_to_write": 1}
        if isinstance(down_after, int | float) and 0 < down_after < DEFAULT_LAG_SECONDS:
            limits["max_lag_seconds"] = max(2, int(down_after))
        return {**data, "replication": {**limits, **given}}

    @field_validator("replication")
    @classmethod
    def _backlog_that_fits(cls, replication: ReplicationSpec, info: ValidationInfo) -> ReplicationSpec:
        """The backlog counts against maxmemory, so its default shrinks where it would take more than a quarter."""
        if "backlog" in replication.model_fields_set or not {"topology", "replicas", "memory"} <= info.data.keys():
            return replication
        maxmemory = info.data["memory"].maxmemory
        has_replicas = info.data["topology"] != "standalone" and info.data["replicas"] != 0
        if not has_replicas or replication.backlog <= maxmemory // 4:
            return replication
        return ReplicationSpec.model_construct(replication.model_fields_set, **{**dict(replication), "backlog": maxmemory // 4})

    @field_validator("cluster")
    @classmethod
    def _timeout_that_fits(cls, cluster: ClusterSpec, info: ValidationInfo) -> ClusterSpec:
        """Nodes open a link again when it is silent for the node timeout, so its default grows until the handshakes fit in."""
        has_size = {"topology", "shards", "replicas", "hosts"} <= info.data.keys()
        if "node_timeout_seconds" in cluster.model_fields_set or not has_size:
            return cluster
        needed = cls.model_construct(**info.data).bus_handshake_seconds
        if needed <= cluster.node_timeout_seconds:
            return cluster
        return ClusterSpec.model_construct(cluster.model_fields_set, **{**dict(cluster), "node_timeout_seconds": float(needed)})

    @property
    def bus_handshake_seconds(self) -> int:
        """How long the TLS handshakes of the cluster bus may take when all nodes start together."""
        nodes = self.shard_count * (self.replica_count + 1) if self.topology == "cluster" else 0
        return math.ceil(handshake_seconds(nodes) / max(1, len(self.hosts)))

    @property
    def shard_count(self) -> int:
        return (self.shards or 3) if self.topology == "cluster" else 1

    @property
    def replica_count(self) -> int:
        """Replicas per shard."""
        if self.replicas is not None:
            return self.replicas
        return DEFAULT_REPLICAS[self.topology]

    @property
    def sentinel_count(self) -> int:
        return self.sentinel.count if self.topology == "sentinel" else 0

    @property
    def has_spreaders(self) -> bool:
        """Whether agents on the hosts spread the primaries. Only in a cluster do the primaries vote."""
        return self.healing.spread and self.topology == "cluster" and bool(self.hosts) and self.replica_count > 0

    @property
    def announces_hosts(self) -> bool:
        """Whether each node gives clients the address of its own Docker host."""
        return self.network.announce_hosts and self.topology == "cluster" and bool(self.hosts)

    @property
    def announces_published_ports(self) -> bool:
        """Whether nodes send clients to their published ports. They then listen on the same ports inside the network."""
        return bool(self.network.announce) or self.announces_hosts

    @property
    def encrypts_links(self) -> bool:
        """Whether nodes use TLS among themselves, and announce the port for it.

        Sentinel knows one port of each node. With `tls: preferred` that is the plain one, which applications without TLS need.
        The nodes of a cluster know both.
        """
        return self.tls.mode == "required" or (self.tls.mode == "preferred" and self.topology == "cluster")

    @property
    def has_bus_certificate(self) -> bool:
        """Whether the cluster bus has a certificate of its own. With `tls`, it uses those of the nodes."""
        return self.topology == "cluster" and not self.tls.is_on

    @property
    def uses_aof(self) -> bool:
        return self.persistence.policy in ("aof", "both")

    @property
    def uses_rdb(self) -> bool:
        return self.persistence.policy in ("rdb", "both")

    @property
    def restart_policy(self) -> Literal["immediate", "after-failover", "never"]:
        """The declared restart policy, or the fastest one that cannot lose replicated data.

        A primary that restarts without its last writes, before a replica was promoted, makes its replicas copy the old state. So
        without AOF it waits for the failover, or stays down where there is no automatic failover.
        """
        if self.restart is not None:
            return self.restart
        if self.uses_aof or self.replica_count == 0:
            return "immediate"
        return "never" if self.topology == "replication" else "after-failover"

    def as_data(self) -> dict[str, Any]:
        """Plain data, without secrets, for the inventory and for journals."""
        return self.model_dump(mode="json")
