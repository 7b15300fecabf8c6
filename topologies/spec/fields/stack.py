"""The fields of a spec: what a user declares in a YAML file, as immutable models.

Types and ranges of single fields are here; what depends on several fields is checked in `checks/`.
"""

from collections.abc import Mapping
from typing import Annotated, Any, Literal

from pydantic import BaseModel, BeforeValidator, ConfigDict, Field, ValidationInfo, field_validator, model_validator

from topologies.byte_sizes import MIB, Bytes
from topologies.spec.fields.backup import VOLUME, BackupSettings, RepositoryLocation
from topologies.spec.fields.endpoint import EndpointSettings
from topologies.spec.fields.engine import EngineSpec
from topologies.spec.fields.monitoring import MonitoringSettings
from topologies.spec.fields.rotation import RotationSettings
from topologies.spec.fields.tls import Tls, TlsSettings
from topologies.spec.objectives import Objectives
from topologies.spec.stack_name import STACK_NAME

TopologyName = Literal["standalone", "replication", "sentinel", "cluster"]
Eviction = Literal[
    "noeviction", "allkeys-lru", "allkeys-lfu", "allkeys-lrm", "allkeys-random",
    "volatile-lru", "volatile-lfu", "volatile-lrm", "volatile-random", "volatile-ttl",
]  # fmt: skip


DEFAULT_REPLICAS = {"standalone": 0, "replication": 2, "sentinel": 2, "cluster": 1}
DEFAULT_LAG_SECONDS = 5
LOOPBACK = "127.0.0.1"
MAX_SECONDS = 3600
"""Upper limit of time-outs: a failover after more than an hour of silence helps nobody."""


def _words_to_bool(value: object) -> object:
    """Accept Redis's own `yes` and `no`, which YAML 1.2 reads as text."""
    return {"yes": True, "no": False}.get(value, value) if isinstance(value, str) else value


Flag = Annotated[bool, BeforeValidator(_words_to_bool, json_schema_input_type=bool)]
Seconds = Annotated[float, Field(gt=0, le=MAX_SECONDS, allow_inf_nan=False)]
SavePoint = Annotated[tuple[Annotated[int, Field(ge=1)], Annotated[int, Field(ge=1)]], Field(strict=False)]


ClientBuffer = Annotated[Bytes, Field(ge=MIB)]


class _Model(BaseModel):
    model_config = ConfigDict(frozen=True, extra="forbid", validate_default=True, strict=True)


class MemorySpec(_Model):
    """Memory of one data node; the container's limit is derived from it."""

    maxmemory: Bytes = Field(256 * 1024**2, description="data limit of one node, for example 256mb")
    eviction: Eviction = Field("noeviction", description="which keys are evicted when maxmemory is reached")
    client_buffers: ClientBuffer | None = Field(
        None,
        description="unread replies and unfinished requests of all clients together, beyond which the largest is disconnected; "
        "default: what the container has room for, at most half of maxmemory",
    )
    pubsub_buffer: ClientBuffer | None = Field(
        None, description="unread messages at which one subscriber is disconnected; default 32mb"
    )
    copy_on_write_headroom: float = Field(
        0.6,
        ge=0,
        le=2,
        allow_inf_nan=False,
        description="share of maxmemory kept free for a snapshot under writes (61 % measured)",
    )


class AofSpec(_Model):
    fsync: Literal["always", "everysec", "no"] = Field("everysec", description="when the append-only file is synced to disk")


class RdbSpec(_Model):
    save: tuple[SavePoint, ...] = Field(
        ((3600, 1), (300, 100), (60, 10000)),
        strict=False,
        description="save points as [seconds, changes]: snapshot after that time if there were that many changes",
    )


class PersistenceSpec(_Model):
    """What survives a restart."""

    policy: Literal["none", "rdb", "aof", "both"] = Field("aof", description="none, snapshots, append-only file, or both")
    aof: AofSpec = AofSpec()
    rdb: RdbSpec = RdbSpec()


class ReplicationSpec(_Model):
    """How replicas follow their primary."""

    backlog: Bytes = Field(
        64 * 1024**2,
        description="how much a replica may miss and still catch up without a full resync; "
        "default 64mb, or a quarter of a maxmemory below 128mb",
    )
    replica_buffer: Bytes = Field(256 * 1024**2, description="unsent replication data at which a slow replica is disconnected")
    min_replicas_to_write: int = Field(
        0,
        ge=0,
        description="a primary with fewer live replicas refuses writes; default 0 (sentinel with 2 or more replicas: 1)",
    )
    max_lag_seconds: int = Field(
        DEFAULT_LAG_SECONDS,
        ge=1,
        le=MAX_SECONDS,
        description="a replica that is silent for longer does not count; default 5, with sentinel at most down_after_seconds",
    )
    diskless_sync_delay_seconds: int = Field(0, ge=0, le=60, description="wait for more replicas before a full resync starts")


class SentinelSpec(_Model):
    """The sentinels that watch a replicated primary."""

    count: int = Field(3, ge=1, le=7, description="number of sentinels")
    quorum: int = Field(
        default_factory=lambda data: data.get("count", 3) // 2 + 1,
        ge=1,
        description="sentinels that must agree that the primary is down; default: a majority",
    )
    down_after_seconds: Seconds = Field(5, description="silence after which a node counts as down")
    failover_timeout_seconds: int = Field(
        15, ge=1, le=MAX_SECONDS, description="half the time after which sentinels that could not agree retry a failover"
    )
    service: str = Field("main", pattern=r"^[A-Za-z0-9._-]+$", description="name under which clients ask for the primary")


class ClusterSpec(_Model):
    """How the nodes of a cluster detect failures."""

    node_timeout_seconds: Seconds = Field(5, description="silence after which a node counts as failing")
    full_coverage: Flag = Field(False, description="refuse all reads and writes while any slot has no node")


class NetworkSpec(_Model):
    """Where nodes are reachable; by default each stack gets its own subnet and block of ports."""

    subnet: str | None = Field(None, description="IPv4 subnet of the stack's network, /24 or larger, for example 10.50.0.0/24")
    publish: Flag = Field(True, description="publish each node on a port of the Docker host")
    address: str = Field(
        "127.0.0.1", description="address of the Docker host on which ports are published; others than loopback need TLS"
    )
    port_base: int | None = Field(
        None,
        ge=1024,
        description="published port = port_base + last part of the address; with TLS, 120 more from the 25th shard on",
    )
    announce: str | None = Field(
        None, description="cluster only: localhost or a DNS name of the Docker host, to which nodes redirect their clients"
    )


class HostSpec(_Model):
    """A machine with a Docker engine on which nodes run."""

    docker: str = Field(
        pattern=r"^(ssh|tcp|unix)://.", description="its Docker engine: ssh://user@machine, tcp://machine:2376 or unix:///path"
    )
    address: str = Field(description="IPv4 address under which other machines reach it; ports are published there")
    zone: str | None = Field(None, description="what fails together with it: a rack, a room, a power line")
    drained: Flag = Field(False, description="have no node on it, for example during maintenance")


class LimitsSpec(_Model):
    """Limits of one container."""

    processes: int = Field(
        4096,
        ge=256,
        le=4_194_304,
        description="processes and threads of the server's user on one Docker host (the kernel counts per user)",
    )
    files: int = Field(20000, ge=1024, le=1_048_576, description="open files; also limits the number of clients")
    stop_timeout_seconds: int = Field(
        60,
        ge=20,
        le=MAX_SECONDS,
        description="time to stop before a node is killed: handover, shutdown-timeout, saving maxmemory at 100 MB/s, margin",
    )


class DataSpec(_Model):
    on_destroy: Literal["keep", "delete"] = Field("keep", description="data volumes after `pulumi destroy`")
    adopt_owner: str | None = Field(None, description="adopt volumes that another Pulumi backend created: its owner id")


class ChangeSpec(_Model):
    """How far a change of a running stack may go."""

    accept_loss: Flag = Field(False, description="make changes even if data or a quorum could be lost")
    surge: Flag = Field(False, description="while containers are replaced, each shard has one more replica")


class RestoreFrom(_Model):
    """The backup that a new stack starts with; it is read once, when the stack is created, and only into an empty one."""

    stack: str = Field(pattern=STACK_NAME.pattern, description="the stack that made the backup, for example cluster")
    backup: str = Field("latest", description="which backup: latest, a name, or the beginning of a name")
    repository: RepositoryLocation = Field(VOLUME, description="its repository, as in backup.repository of that stack")


ParameterValue = bool | int | float | str


class Spec(_Model):
    """One Redis topology. Every field except `topology` has a default that is meant for production."""

    topology: TopologyName = Field(description="standalone, replication, sentinel or cluster")
    engine: EngineSpec = EngineSpec()
    shards: int | None = Field(None, ge=1, description="cluster only: number of shards; default 3")
    replicas: int | None = Field(None, ge=0, le=4, description="replicas of each primary; default 2 (cluster: 1, standalone: 0)")
    memory: MemorySpec = MemorySpec()
    persistence: PersistenceSpec = PersistenceSpec()
    restart: Literal["immediate", "after-failover", "never"] | None = Field(
        None, description="when a node that died restarts; default: the fastest way that loses no replicated data"
    )
    replication: ReplicationSpec = ReplicationSpec()
    sentinel: SentinelSpec = SentinelSpec()
    cluster: ClusterSpec = ClusterSpec()
    network: NetworkSpec = NetworkSpec()
    endpoint: EndpointSettings | None = Field(None, description="one address that always leads to the primary; {} turns it on")
    hosts: dict[str, HostSpec] = Field(
        default_factory=dict, description="machines on which the nodes are spread, by name; default: all on one Docker engine"
    )
    tls: Tls = Field(TlsSettings(), description="encryption: off, preferred (plaintext is accepted too) or required")
    rotation: RotationSettings = RotationSettings()
    limits: LimitsSpec = LimitsSpec()
    data: DataSpec = DataSpec()
    change: ChangeSpec = ChangeSpec()
    objectives: Objectives = Objectives()
    backup: BackupSettings = BackupSettings()
    monitoring: MonitoringSettings | None = Field(None, description="metrics, alerts and a live page; {} turns them on")
    restore_from: RestoreFrom | None = Field(None, description="the backup that a new stack gets its data from")
    password_only_login: Flag = Field(
        False, description="also accept the password of `app` without a user name, as in redis://:PASSWORD@host"
    )
    users: dict[str, str] = Field(
        default_factory=dict, description="further users: name and ACL rules in Redis's own syntax; passwords are generated"
    )
    parameters: dict[str, ParameterValue] = Field(
        default_factory=dict, description="further server parameters, checked against the engine version"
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
        """The backlog counts against maxmemory, so its default shrinks where it would take more than half."""
        if "backlog" in replication.model_fields_set or not {"topology", "replicas", "memory"} <= info.data.keys():
            return replication
        maxmemory = info.data["memory"].maxmemory
        has_replicas = info.data["topology"] != "standalone" and info.data["replicas"] != 0
        if not has_replicas or replication.backlog <= maxmemory // 2:
            return replication
        return ReplicationSpec.model_construct(replication.model_fields_set, **{**dict(replication), "backlog": maxmemory // 4})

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
    def encrypts_links(self) -> bool:
        """Whether nodes use TLS among themselves, and announce the port for it.

        Sentinel knows one port of each node. With `tls: preferred` that is the plain one, which applications without TLS need.
        The nodes of a cluster know both.
        """
        return self.tls.mode == "required" or (self.tls.mode == "preferred" and self.topology == "cluster")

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
