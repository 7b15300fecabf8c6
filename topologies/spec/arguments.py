"""The fields of a spec as typed arguments. Written by `python -m topologies.spec.schema`; do not edit."""

# fmt: off
# ruff: noqa: E501
from collections.abc import Mapping, Sequence
from typing import Literal, Required, TypedDict


class AofArgs(TypedDict, total=False):
    fsync: Literal["always", "everysec", "no"]
    """when the append-only file is synced to disk"""


class BackupObjectivesArgs(TypedDict, total=False):
    """Recovery objectives, checked by `status`, rehearsals and drills."""

    rpo_seconds: float | str | None
    """maximum age of the newest complete backup; default: not checked"""
    rto_seconds: float | str | None
    """maximum time of a rehearsal until writes are accepted; default: not checked"""
    rehearsal_hours: float | str | None
    """maximum age of the last successful rehearsal; default: not checked"""
    lag_seconds: float | str
    """with point_in_time: maximum lag of the archive in the repository"""


class ObjectivesArgs(TypedDict, total=False):
    """Objectives in seconds. What is not given is what the topology and its policies can promise."""

    writes: Literal["plain", "wait-all"] | None
    """how the application writes, and drills do likewise: plain, or wait-all (WAIT for every replica, its answer checked);
    default plain"""
    unavailable: Mapping[Literal["crash", "hang", "partition", "split", "power-loss", "restart", "stop", "switchover", "replica", "quorum", "disk", "slow", "data-loss"], float | str | Literal["bound", "any"]]
    """how long a shard that was hit may refuse writes, by kind of fault: seconds, bound or any"""
    others_unavailable: float | str | Literal["any"] | None
    """longest gap between writes on shards that were not hit: seconds or any"""
    lost: Mapping[Literal["crash", "hang", "partition", "split", "power-loss", "restart", "stop", "switchover", "replica", "quorum", "disk", "slow", "data-loss"], float | str | Literal["any"]]
    """acknowledged writes that may be lost, by kind of fault: seconds of writes (0: not a single one) or any"""
    two_primaries: float | str | Literal["bound", "any"] | None
    """how long two nodes of one shard may both acknowledge writes: seconds, bound or any"""
    redundancy: float | str | Literal["any"] | None
    """time from heal until all replicas are in sync: seconds or any"""


class RetentionArgs(TypedDict, total=False):
    """Which backups are kept: those that at least one rule keeps, and always the last one that was verified."""

    last: int
    """number of newest backups"""
    hourly: int
    """the last backup of each hour, for this number of hours"""
    daily: int
    """the last backup of each day, for this number of days"""
    weekly: int
    """the last backup of each ISO week, for this number of weeks"""
    monthly: int
    """the last backup of each month, for this number of months"""
    window_hours: int | str
    """every backup of the last hours, and the one before them"""
    point_in_time_hours: int | str
    """how far back point-in-time recovery reaches"""


class BackupSettingsArgs(TypedDict, total=False):
    """Backups of one stack. Without a schedule they are made by command only."""

    schedule: str | None
    """cron expression for backups; default: only by command"""
    time_zone: str
    """time zone of the schedules and of days, weeks, months"""
    rehearsal: str | None
    """cron expression for rehearsals by `redis-topologies backup rehearse --if-due`"""
    repository: str
    """volume (a Docker volume of the stack's own), a path of its host, s3:…, rest:…, sftp:…, azure:… or b2:…"""
    ca: str | None
    """PEM file with the certificates of a private CA that signed the one of the repository's server"""
    source: Literal["replica", "primary"]
    """which node of a shard is read; without a replica in sync it is the primary"""
    max_lag_seconds: int | str
    """a replica that has not heard from its primary for longer is not read"""
    pause_milliseconds: int | str
    """longest pause of writes to back up all shards at the same moment; 0: no pause"""
    rate_limit: int | str | None
    """read limit per second for all shards together, for example 40mb; default: no limit"""
    point_in_time: bool
    """archive every write continuously, so that any second can be restored; needs append-only files"""
    retention: RetentionArgs
    objectives: BackupObjectivesArgs


class ChangeArgs(TypedDict, total=False):
    """How far a change of a running stack may go."""

    accept_loss: bool
    """make changes even if data or a quorum could be lost"""
    surge: bool
    """while containers are replaced, each shard has one more replica"""


class ClusterArgs(TypedDict, total=False):
    """How the nodes of a cluster detect failures."""

    node_timeout_seconds: float | str
    """silence after which a node counts as failing"""
    full_coverage: bool
    """refuse all reads and writes while any slot has no node"""


class DataArgs(TypedDict, total=False):
    on_destroy: Literal["keep", "delete"]
    """data volumes after `pulumi destroy`"""
    adopt_owner: str | None
    """adopt volumes that another Pulumi backend created: its owner id"""


class EmailArgs(TypedDict, total=False):
    """Alerts by e-mail."""

    to: Required[str]
    """who gets the alerts"""
    sender: Required[str]
    """the sender's address"""
    server: Required[str]
    """mail server and port, for example smtp.example.com:587"""
    username: str | None
    """login at the mail server; none without it"""
    password: str | None
    """its password"""
    ca: str | None
    """certificate of the authority of a mail server of your own, in PEM form"""


class EndpointSettingsArgs(TypedDict, total=False):
    """HAProxy in front of the nodes, for clients that know one URL and nothing of failovers."""

    wait_seconds: float | str
    """how long a new connection waits while there is no primary"""


class EngineArgs(TypedDict, total=False):
    """The server software: an engine and its major.minor version, or any image with the server, its client and `sh`."""

    name: Literal["redis", "valkey"]
    """server software"""
    version: str
    """major.minor; default: what the stack has, and for a new one the newest tested version that can be had"""
    image: str | None
    """any other image, pulled when missing; default: the official one, else one built from packages"""
    user: str | None
    """user in the image that runs the server; default: the engine's name"""
    modules: Sequence[str] | str | None
    """all, none, or a list of the image's modules (json, search) and of paths with arguments; default: what the stack has,
    and for a new one all that its image loads by itself"""


class HostArgs(TypedDict, total=False):
    """A machine with a Docker engine on which nodes run."""

    docker: Required[str]
    """its Docker engine: ssh://user@machine, tcp://machine:2376 or unix:///path"""
    address: Required[str]
    """IPv4 address under which other machines reach it; ports are published there"""
    zone: str | None
    """what fails together with it: a rack, a room, a power line"""
    drained: bool
    """have no node on it, for example during maintenance"""


class LimitsArgs(TypedDict, total=False):
    """Limits of one container."""

    processes: int
    """processes and threads of the server's user on one Docker host (the kernel counts per user)"""
    files: int
    """open files; also limits the number of clients"""
    stop_timeout_seconds: int | str
    """time to stop before a node is killed: handover, shutdown-timeout, saving maxmemory at 100 MB/s, margin"""


class MemoryArgs(TypedDict, total=False):
    """Memory of one data node; the container's limit is derived from it."""

    maxmemory: int | str
    """data limit of one node, for example 256mb"""
    eviction: Literal["noeviction", "allkeys-lru", "allkeys-lfu", "allkeys-lrm", "allkeys-random", "volatile-lru", "volatile-lfu", "volatile-lrm", "volatile-random", "volatile-ttl"]
    """which keys are evicted when maxmemory is reached"""
    client_buffers: int | str | None
    """unread replies and unfinished requests of all clients together, beyond which the largest is disconnected; default:
    what the container has room for, at most half of maxmemory"""
    pubsub_buffer: int | str | None
    """unread messages at which one subscriber is disconnected; default 32mb"""
    copy_on_write_headroom: float
    """share of maxmemory kept free for a snapshot under writes (61 % measured)"""


class PagerDutyArgs(TypedDict, total=False):
    """Alerts as incidents in PagerDuty."""

    routing_key: Required[str]
    """integration key of a service, for the Events API v2"""
    url: str | None
    """address of the Events API, for example that of the EU region"""


class TelegramArgs(TypedDict, total=False):
    """Alerts as messages of a Telegram bot."""

    bot_token: Required[str]
    """token of the bot"""
    chat_id: Required[int]
    """number of the chat; that of a group is negative"""
    api_url: str | None
    """address of a Bot API server of your own"""


class MonitoringSettingsArgs(TypedDict, total=False):
    """Where alerts go. They are always on the live page."""

    webhook: str | None
    """address that gets every alert as JSON, in the format of Alertmanager"""
    email: EmailArgs | None
    """send alerts by e-mail"""
    slack: str | None
    """address of an incoming webhook of Slack"""
    teams: str | None
    """address of a workflow of Microsoft Teams"""
    discord: str | None
    """address of a webhook of Discord"""
    pagerduty: PagerDutyArgs | None
    """open incidents in PagerDuty"""
    telegram: TelegramArgs | None
    """send alerts to a Telegram chat"""
    alertmanager: Mapping[str, object] | None
    """any other receivers, in Alertmanager's syntax: {opsgenie_configs: [{api_key: KEY}]}"""
    heartbeat: str | None
    """address of a dead man's switch, which gets a request every minute while monitoring works"""


class NetworkArgs(TypedDict, total=False):
    """Where nodes are reachable; by default each stack gets its own subnet and block of ports."""

    subnet: str | None
    """IPv4 subnet of the stack's network, /24 or larger, for example 10.50.0.0/24"""
    publish: bool
    """publish each node on a port of the Docker host"""
    address: str
    """address of the Docker host on which ports are published; others than loopback need TLS"""
    port_base: int | None
    """published port = port_base + last part of the address; with TLS, 120 more from the 25th shard on"""
    announce: str | None
    """cluster only: localhost or a DNS name of the Docker host, to which nodes redirect their clients"""


class RdbArgs(TypedDict, total=False):
    save: Sequence[Sequence[int]]
    """save points as [seconds, changes]: snapshot after that time if there were that many changes"""


class PersistenceArgs(TypedDict, total=False):
    """What survives a restart."""

    policy: Literal["none", "rdb", "aof", "both"]
    """none, snapshots, append-only file, or both"""
    aof: AofArgs
    rdb: RdbArgs


class ReplicationArgs(TypedDict, total=False):
    """How replicas follow their primary."""

    backlog: int | str
    """how much a replica may miss and still catch up without a full resync; default 64mb, or a quarter of a maxmemory below
    128mb"""
    replica_buffer: int | str
    """unsent replication data at which a slow replica is disconnected"""
    min_replicas_to_write: int
    """a primary with fewer live replicas refuses writes; default 0 (sentinel with 2 or more replicas: 1)"""
    max_lag_seconds: int | str
    """a replica that is silent for longer does not count; default 5, with sentinel at most down_after_seconds"""
    diskless_sync_delay_seconds: int | str
    """wait for more replicas before a full resync starts"""


class RestoreFromArgs(TypedDict, total=False):
    """The backup that a new stack starts with; it is read once, when the stack is created, and only into an empty one."""

    stack: Required[str]
    """the stack that made the backup, for example cluster"""
    backup: str
    """which backup: latest, a name, or the beginning of a name"""
    repository: str
    """its repository, as in backup.repository of that stack"""


class RotationSettingsArgs(TypedDict, total=False):
    """Nothing is replaced by itself: a schedule has to run `redis-topologies rotate --if-due`."""

    passwords: str | None
    """replace passwords that are older, for example 90d"""
    certificates: str | None
    """replace certificates that are older; `up` does it before they expire"""
    ca: str | None
    """replace a certificate authority that is older and was made by `up`"""
    grace: str
    """how long old passwords and authorities stay valid beside the new ones"""


class SentinelArgs(TypedDict, total=False):
    """The sentinels that watch a replicated primary."""

    count: int
    """number of sentinels"""
    quorum: int
    """sentinels that must agree that the primary is down; default: a majority"""
    down_after_seconds: float | str
    """silence after which a node counts as down"""
    failover_timeout_seconds: int | str
    """half the time after which sentinels that could not agree retry a failover"""
    service: str
    """name under which clients ask for the primary"""


class TlsSettingsArgs(TypedDict, total=False):
    """Encryption of a stack. With `preferred`, both kinds of port are open, so that applications can change one by one."""

    mode: Literal["off", "preferred", "required"]
    """off, preferred (plaintext is accepted too) or required"""
    ca: str | None
    """folder with an authority of your own (ca.crt) and its key (ca.key), or certificates that it has issued; default: one
    that `up` creates for the stack"""


class CommonArgs(TypedDict, total=False):
    """Arguments of every topology."""

    engine: EngineArgs | Literal["redis", "valkey"]
    """a section, or only its name"""
    memory: MemoryArgs
    persistence: PersistenceArgs | Literal["none", "rdb", "aof", "both"]
    """a section, or only its policy"""
    restart: Literal["immediate", "after-failover", "never"] | None
    """when a node that died restarts; default: the fastest way that loses no replicated data"""
    network: NetworkArgs
    hosts: Mapping[str, HostArgs]
    """machines on which the nodes are spread, by name; default: all on one Docker engine"""
    tls: TlsSettingsArgs | Literal["off", "preferred", "required"]
    """encryption: off, preferred (plaintext is accepted too) or required"""
    rotation: RotationSettingsArgs
    limits: LimitsArgs
    data: DataArgs
    change: ChangeArgs
    objectives: ObjectivesArgs
    backup: BackupSettingsArgs
    monitoring: MonitoringSettingsArgs | None
    """metrics, alerts and a live page; {} turns them on"""
    restore_from: RestoreFromArgs | None
    """the backup that a new stack gets its data from"""
    password_only_login: bool
    """also accept the password of `app` without a user name, as in redis://:PASSWORD@host"""
    users: Mapping[str, str]
    """further users: name and ACL rules in Redis's own syntax; passwords are generated"""
    parameters: Mapping[str, bool | int | float | str]
    """further server parameters, checked against the engine version"""


class StandaloneTopologyArgs(CommonArgs, total=False):
    """Arguments of Standalone."""


class ReplicationTopologyArgs(CommonArgs, total=False):
    """Arguments of Replication."""

    endpoint: EndpointSettingsArgs | None
    """one address that always leads to the primary; {} turns it on"""
    replicas: int | None
    """replicas of each primary; default 2 (cluster: 1, standalone: 0)"""
    replication: ReplicationArgs


class SentinelTopologyArgs(CommonArgs, total=False):
    """Arguments of Sentinel."""

    sentinel: SentinelArgs
    endpoint: EndpointSettingsArgs | None
    """one address that always leads to the primary; {} turns it on"""
    replicas: int | None
    """replicas of each primary; default 2 (cluster: 1, standalone: 0)"""
    replication: ReplicationArgs


class ClusterTopologyArgs(CommonArgs, total=False):
    """Arguments of Cluster."""

    shards: int | None
    """cluster only: number of shards; default 3"""
    cluster: ClusterArgs
    replicas: int | None
    """replicas of each primary; default 2 (cluster: 1, standalone: 0)"""
    replication: ReplicationArgs
