"""The fields of a spec as typed arguments. Written by `make generate`; do not edit."""

# fmt: off
# ruff: noqa: E501
from collections.abc import Mapping, Sequence
from typing import Literal, Required, TypedDict


class AofArgs(TypedDict, total=False):
    fsync: Literal["always", "everysec", "no"]
    """when the append-only file is synced to disk, which decides what a power loss takes. A killed server loses nothing with
    `always` and `no`; with `everysec`, writes can wait up to 2 s in its memory while a slow disk finishes a sync"""


class BackupObjectivesArgs(TypedDict, total=False):
    """Recovery objectives, checked by `status`, rehearsals and drills."""

    rpo_seconds: float | str | None
    """maximum age of the newest complete backup; default: not checked"""
    rto_seconds: float | str | None
    """maximum time of a rehearsal until writes are accepted; default: not checked"""
    rehearsal_hours: float | str | None
    """maximum age of the last successful rehearsal; older is a problem in `status`; default: not checked"""
    lag_seconds: float | str
    """with `point_in_time`: maximum lag of the archive in the repository; more is a problem in `status`"""


class ObjectivesArgs(TypedDict, total=False):
    """Objectives in seconds. What is not given is what the topology and its policies can promise."""

    writes: Literal["plain", "wait-all"] | None
    """how the application writes; drills do likewise. With `wait-all` it sends `WAIT` for every replica after each write,
    and counts the write only when all have confirmed it. Only that loses nothing in a partition, but writes stop whenever
    one replica is away; default: `plain`"""
    unavailable: Mapping[Literal["crash", "hang", "partition", "split", "power-loss", "restart", "stop", "switchover", "replica", "quorum", "disk", "slow", "data-loss"], float | str | Literal["bound", "any"]]
    """how long a shard that was hit may refuse writes, by kind of fault; default: as in the guarantees"""
    others_unavailable: float | str | Literal["any"] | None
    """longest pause of writes on shards that were not hit; default: `0.3`, or `any` with `cluster.full_coverage`"""
    lost: Mapping[Literal["crash", "hang", "partition", "split", "power-loss", "restart", "stop", "switchover", "replica", "quorum", "disk", "slow", "data-loss"], float | str | Literal["any"]]
    """acknowledged writes that may be lost, by kind of fault, in seconds of writes; 0 means not a single one; default: as in
    the guarantees"""
    two_primaries: float | str | Literal["bound", "any"] | None
    """how long two nodes of one shard may both acknowledge writes. `bound` is `max_lag_seconds` + 2 s, or in a cluster 1.5 ·
    node timeout + 0.5 s if that is less; default: `bound` where there is one, and 0 without automatic failover"""
    redundancy: float | str | Literal["any"] | None
    """time from the heal until every replica is in sync; default: `60`"""


class RetentionArgs(TypedDict, total=False):
    """Which backups are kept: those that at least one rule keeps, and always the last one that was verified."""

    last: int
    """number of newest backups"""
    hourly: int
    """the last backup of each hour, for this number of hours with a backup"""
    daily: int
    """the last backup of each day, for this number of days with a backup"""
    weekly: int
    """the last backup of each ISO week, for this number of weeks with a backup"""
    monthly: int
    """the last backup of each month, for this number of months with a backup"""
    window_hours: int | str
    """every backup of the last hours, and the one before them"""
    point_in_time_hours: int | str
    """how far back point-in-time recovery reaches"""


class BackupSettingsArgs(TypedDict, total=False):
    """Backups of one stack. This section turns on a daily backup. Without it, backups are made by command only."""

    schedule: str | None
    """cron expression for backups; with `never`, they are made only by `backup create`"""
    time_zone: str
    """time zone of the schedules, and of the days, weeks and months of the retention"""
    rehearsal: str | None
    """cron expression for rehearsals. Call `backup rehearse --if-due` regularly, for example every hour, on the machine that
    runs Pulumi"""
    repository: str
    """`volume` (a Docker volume of the stack, which `down` leaves alone), an absolute path on the Docker host, or a remote
    one as restic writes it: `s3:…`, `rest:…`, `sftp:…`, `b2:…`. It must hold no password: store that with `backup secret`"""
    ca: str | None
    """PEM file with the certificates of a private CA, or a self-signed one, for a `rest:https:` or `s3:https:` repository.
    The path is absolute or relative to the project's folder. It replaces the system's CAs"""
    source: Literal["replica", "primary"]
    """which node of a shard is read; without a replica in sync it is the primary"""
    max_lag_seconds: int | str
    """how long a backup waits for a replica to get all acknowledged writes; after that, the primary is read"""
    pause_milliseconds: int | str
    """longest pause of writes to back up all shards at the same moment. With 0 there is no pause, and the manifest states
    the skew"""
    rate_limit: int | str | None
    """read limit per second for all shards together, for example `40mb`; default: no limit"""
    max_shrink_percent: int
    """a backup that has shrunk by more is suspect, and displaces no earlier one; 100 turns the check off"""
    point_in_time: bool
    """archive every write continuously, so that any second can be restored; needs append-only files"""
    retention: RetentionArgs
    objectives: BackupObjectivesArgs


class ChangeArgs(TypedDict, total=False):
    """Safety and redundancy while `up` changes a running stack."""

    accept_loss: bool
    """make changes even if data or a quorum could be lost"""
    surge: bool
    """while containers are replaced, each shard has one more replica"""


class ClusterArgs(TypedDict, total=False):
    """How the nodes of a cluster detect failures."""

    node_timeout_seconds: float | str
    """silence after which a node counts as down. Below 2 s, a slow command or a busy machine can start a failover. In a
    large cluster the default grows, to 7 s for 48 nodes on one host"""
    full_coverage: bool
    """stop every shard while one is down"""


class DataArgs(TypedDict, total=False):
    on_destroy: Literal["keep", "delete"]
    """what `down` and `pulumi destroy` do with data volumes. The next `up` uses kept ones again if they fit"""
    folder: str | None
    """an existing folder on each Docker host, such as the mount point of a disk. Each data node gets a subfolder there. It
    cannot change while the stack has data; default: where Docker keeps volumes"""
    adopt_owner: str | None
    """adopt volumes that another Pulumi backend created: its owner id"""


class EmailArgs(TypedDict, total=False):
    """Alerts by e-mail."""

    to: Required[str]
    """who gets the alerts"""
    sender: Required[str]
    """the sender's address"""
    server: Required[str]
    """mail server and port, for example `smtp.example.com:587`"""
    username: str | None
    """login at the mail server; none without it"""
    password: str | None
    """its password"""
    ca: str | None
    """certificate of the authority of a mail server of your own, in PEM form"""


class EndpointSettingsArgs(TypedDict, total=False):
    """HAProxy in front of the nodes, for clients that know one URL and nothing of failovers."""

    name: str | None
    """a DNS name of all hosts, or the name or address of your load balancer. The URL for applications outside Docker and the
    certificates carry it, and each endpoint gets a port for health checks; default: the first host"""
    wait_seconds: float | str
    """how long a new connection waits while there is no primary"""


class EngineArgs(TypedDict, total=False):
    """The server software: an engine and its major.minor version, or any image with the server, its client and `sh`."""

    name: Literal["redis", "valkey"]
    """server software"""
    version: str
    """major.minor, or a major version for its newest tested one; the inventory has the exact version; default: what the
    stack has, and for a new one the newest tested that can be pulled or built"""
    image: str | None
    """any other image, pulled when missing. Name a version or digest, because `latest` changes under a running stack;
    default: the official one, else one built from packages"""
    user: str | None
    """user in the image that runs the server, never root; default: the engine's name"""
    modules: Sequence[str] | str | None
    """`all`, `none`, or a list of the image's modules (`json`, `search`) and of paths, with arguments; default: what the
    stack has, and for a new one all that its image loads by itself"""


class HealingSettingsArgs(TypedDict, total=False):
    """These fields have an effect only with `hosts`."""

    spread: bool
    """in a cluster, a small container on each host hands primaries back by planned switchovers, when failovers have left so
    many on one host that its loss would stop all failovers"""
    steady_seconds: int | str
    """how long all nodes must have worked before that; ten times as long if a host flaps"""
    forget_after_seconds: int | str | None
    """how long a host may be away before `hosts forget --if-due` recreates its nodes on the other hosts, for example `10m`.
    Allow for the longest reboot; default: no host is forgotten by itself"""


class HostArgs(TypedDict, total=False):
    """A machine with a Docker engine on which nodes run."""

    docker: Required[str]
    """its Docker engine: `ssh://user@machine`, `tcp://machine:2376` or `unix:///path`"""
    address: Required[str]
    """IPv4 address under which other machines reach it; the ports of its nodes are published there"""
    zone: str | None
    """what fails together with it, such as a rack; copies of a shard are in different zones as far as possible"""
    drained: bool
    """have no node on it, for example during maintenance; `hosts drain` sets it"""


class LimitsArgs(TypedDict, total=False):
    """The resource limits and the stop timeout of each node."""

    processes: int
    """processes and threads of the server's user on one Docker host (the kernel counts per user)"""
    files: int
    """open files; also limits the number of clients"""
    clients: int | None
    """connections to each data node (`maxclients`). An endpoint leaves the last 32 to operators and replicas; default:
    `10000`, or 64 less than `files`"""
    cpus: float | None
    """CPU limit of each data node, as in `docker run --cpus`. Snapshots and rewrites count against it, so below 2 they slow
    clients down; default: no limit"""
    stop_timeout_seconds: int | str
    """time to stop before a node is killed. It must cover the handover (6 s), the server's own shutdown (10 s), with `rdb`
    or `both` saving maxmemory at 100 MB/s, and a margin"""
    core_dumps: bool
    """whether a server that crashes may write a core dump, which holds all data and passwords and delays the failover until
    it is written. Turning it on takes effect at a node's next start"""


class MemoryArgs(TypedDict, total=False):
    """Memory of one data node; the container's limit is derived from it."""

    maxmemory: int | str
    """data limit of one node, for example `256mb`. No string can be longer (`proto-max-bulk-len`), so that one wrong offset
    in `SETBIT` does not end the server"""
    eviction: Literal["noeviction", "allkeys-lru", "allkeys-lfu", "allkeys-lrm", "allkeys-random", "volatile-lru", "volatile-lfu", "volatile-lrm", "volatile-random", "volatile-ttl"]
    """which keys are evicted at maxmemory. `noeviction` refuses writes instead, `allkeys-*` suits caches, and `volatile-*`
    data in which every key has an expiry. `*-lrm` needs Redis 8.6"""
    client_buffers: int | str | None
    """unread replies and unfinished requests of all clients together. Beyond it the server disconnects the largest client,
    and also one that holds a quarter of it for a minute. Raise it for very large values; default: half of what the container
    has beyond maxmemory, at most half of maxmemory"""
    pubsub_buffer: int | str | None
    """unread messages at which one subscriber is disconnected; default: `32mb`"""
    copy_on_write_headroom: float
    """share of maxmemory kept free for the pages that are copied when clients write during a snapshot"""
    fragmentation_headroom: float
    """share of maxmemory that the container gets for the gaps which evicted and deleted keys leave in memory. It is used
    only when the sizes of values change; default: `1.5` with eviction, else 0"""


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
    """address that gets every alert as JSON, in the format of Alertmanager. One of Slack or Discord is recognised, and gets
    their format"""
    email: EmailArgs | None
    """send alerts by e-mail"""
    slack: str | None
    """address of an incoming webhook of Slack"""
    teams: str | None
    """address of a Microsoft Teams workflow that posts webhook requests to a channel"""
    discord: str | None
    """address of a Discord channel's webhook"""
    pagerduty: PagerDutyArgs | None
    """open incidents in PagerDuty"""
    telegram: TelegramArgs | None
    """send alerts to a Telegram chat"""
    alertmanager: Mapping[str, object] | None
    """any other receivers, in Alertmanager's syntax: `{opsgenie_configs: [{api_key: KEY}]}`"""
    heartbeat: str | None
    """address of a dead man's switch, which gets a request every minute while monitoring works"""


class NetworkArgs(TypedDict, total=False):
    """Where nodes are reachable; by default each stack gets its own subnet and block of ports."""

    subnet: str | None
    """private IPv4 subnet of the stack's network, /16 to /24 (with `hosts` to /23), for example `10.50.0.0/24`; default: a
    free `10.213.N.0/24`, with `hosts` a /23"""
    publish: bool
    """publish each node on a port of the Docker host"""
    address: str
    """address of the Docker host on which ports are published; any other than loopback needs `tls: required`"""
    port_base: int | None
    """a node's published port is this plus the last part of its address; with TLS, 120 more from the 25th shard on; default:
    a free block of 256 ports from 13000 on"""
    announce: str | None
    """cluster only: `localhost`, or a DNS name or address of the Docker host. Nodes redirect clients there, so that programs
    outside Docker need no address map"""
    announce_hosts: bool
    """for a cluster with `hosts`: nodes redirect clients to the address of each node's host, so that programs outside Docker
    need no address map; `init` turns it on"""


class PasswordSourceArgs(TypedDict, total=False):
    """Where `up` reads the password of one user. Give one of these fields."""

    file: str | None
    """a file whose only line is the password"""
    env: str | None
    """the name of an environment variable"""
    config: str | None
    """a secret in Pulumi's configuration, for example `shop:redis-password`"""
    argument: bool
    """set by a component that gets the password as an argument, such as an `Output`"""


class RdbArgs(TypedDict, total=False):
    save: Sequence[Sequence[int]]
    """save points as [seconds, changes]: a snapshot is taken after that time if there were that many changes"""


class PersistenceArgs(TypedDict, total=False):
    """What each data node writes to its volume."""

    policy: Literal["none", "rdb", "aof", "both"]
    """`rdb` takes snapshots, and `aof` keeps an append-only file. With `none` the data is gone when all nodes stop, so
    `down` requires `--data delete`"""
    aof: AofArgs
    rdb: RdbArgs


class ReplicationArgs(TypedDict, total=False):
    """Buffers for replicas, and when a primary without them stops accepting writes."""

    backlog: int | str
    """how much a replica may miss and still catch up without a full resync: write rate · tolerated outage. It counts against
    maxmemory, so more than half of that is refused, and more than a quarter gives a warning. A node without replicas uses at
    most 1 MB; default: `64mb`, or a quarter of a maxmemory below `256mb`"""
    replica_buffer: int | str
    """unsent data at which a slow replica is disconnected; less than 128kb is refused"""
    min_replicas_to_write: int
    """a primary with fewer live replicas refuses writes. If it equals `replicas`, writes stop whenever one is away; default:
    `0`, or 1 under Sentinel with 2 or more replicas"""
    max_lag_seconds: int | str
    """a replica that is silent for longer does not count as live. Replicas report once a second, so use 2 or more; default:
    `5`, or under Sentinel a shorter `down_after_seconds`, but at least 2"""
    diskless_sync_delay_seconds: int | str
    """how long a full resync waits for more replicas. The server's own default of 5 s can stop writes for seconds in a
    rolling replacement"""
    failover_on_crash: bool
    """under Sentinel and in a cluster, a replica in sync takes over at once when a primary's process dies. It has no effect
    with `persistence.aof.fsync` `always` or `no`, where a restart loses nothing"""


class RestoreFromArgs(TypedDict, total=False):
    """The backup that a new stack starts with; it is read once, when the stack is created, and only into an empty one."""

    stack: Required[str]
    """the stack that made the backup, for example cluster"""
    backup: str
    """which backup: `latest`, a name, or the beginning of a name"""
    repository: str
    """as `backup.repository` of that stack; its password comes from the volume `redis-STACK-backup`"""


class RotationSettingsArgs(TypedDict, total=False):
    """A schedule has to run `redis-topologies rotate --if-due`. It renews what expires soon even without these fields."""

    passwords: str | None
    """replace passwords that are older, for example `90d`"""
    certificates: str | None
    """replace the nodes' certificates when they are older"""
    ca: str | None
    """replace a certificate authority that is older and was made by `up`"""
    grace: str
    """how long old passwords and authorities stay valid beside the new ones"""


class SentinelArgs(TypedDict, total=False):
    """The sentinels that watch a replicated primary."""

    count: int
    """number of sentinels; use 3 or 5. An even number tolerates no more failures than one less"""
    quorum: int
    """sentinels that must agree that the primary is down, at most `count`. Less than a majority lets a few with a broken
    network fail over a healthy primary; default: a majority"""
    down_after_seconds: float | str
    """silence after which a node counts as down. Below 2 s, a slow command or a busy machine can start a failover"""
    failover_timeout_seconds: int | str
    """time limit of a failover. Sentinels that could not agree try again after twice this time"""
    service: str
    """name under which clients ask for the primary"""


class StandbyOfArgs(TypedDict, total=False):
    """The source of a standby. A new stack follows it; from then on, only `promote` changes which of the two takes
    writes."""

    stack: Required[str]
    """the name of the source, for example shop"""
    addresses: Sequence[str] | None
    """if another machine manages the source: `HOST:PORT` of each of its data nodes"""
    ca_file: str | None
    """with `addresses`: a file with the source's CA"""
    password_file: str | None
    """with `addresses`: a file with the password of the source's user `backup`"""
    outputs: str | None
    """instead of these three: a file from `pulumi stack output --json --show-secrets`"""


class TlsSettingsArgs(TypedDict, total=False):
    """Encryption of a stack. With `preferred`, both kinds of port are open, so that applications can change one by one."""

    mode: Literal["off", "preferred", "required"]
    """`preferred` opens ports for TLS beside the plain ones; `required` closes the plain ones, and nodes use TLS among
    themselves"""
    ca: str | None
    """folder with a certificate authority of your own: `ca.crt`, and its key `ca.key` or the certificates that it has
    issued; default: one that `up` creates for the stack"""


class CommonArgs(TypedDict, total=False):
    """Arguments of every topology."""

    engine: EngineArgs | Literal["redis", "valkey"]
    """a section, or only its name"""
    memory: MemoryArgs
    persistence: PersistenceArgs | Literal["none", "rdb", "aof", "both"]
    """a section, or only its policy"""
    restart: Literal["immediate", "after-failover", "never"] | None
    """when a node that died restarts: at once, as a replica after the failover, or only at the next `up`. Without an append-
    only file, a primary that restarts before a replica is promoted has old data or none, and its replicas copy that within a
    second, in every topology and with every check green. So `immediate` is then refused, and with `never` the primary first
    gets its data back from a running replica; default: the fastest that loses no replicated data"""
    network: NetworkArgs
    hosts: Mapping[str, HostArgs]
    """machines on which the nodes are spread, by name; default: all on one Docker engine"""
    healing: HealingSettingsArgs
    tls: TlsSettingsArgs | Literal["off", "preferred", "required"]
    """encryption: `off`, `preferred` (plaintext is accepted too) or `required`"""
    rotation: RotationSettingsArgs
    limits: LimitsArgs
    data: DataArgs
    change: ChangeArgs
    objectives: ObjectivesArgs
    backup: BackupSettingsArgs
    monitoring: MonitoringSettingsArgs | None
    """`{}` turns on metrics, alerts and a live page"""
    restore_from: RestoreFromArgs | None
    """the backup that a new stack gets its data from"""
    password_only_login: bool
    """also accept the password of `app` without a user name, as in `redis://:PASSWORD@host`"""
    passwordless_login: bool
    """clients that do not log in get the rights of `app`: every user of the Docker host, and every container in the stack's
    network. It is refused with `hosts`, and with a `network.address` other than loopback"""
    app_commands: Sequence[str] | str
    """administrative commands that `app` may also run, for example `[CONFIG GET]` for Spring Session. `plan` says what each
    one exposes"""
    labels: Mapping[str, str | bool | int]
    """your own Docker labels for the containers of nodes and endpoints. A change replaces them one at a time"""
    users: Mapping[str, str]
    """further users by name, with rights in Redis's ACL syntax. Quote the rules, because YAML gives `&`, `%` and `*` another
    meaning. Most clients need `+@connection`, and those of a cluster also `+cluster|slots +cluster|shards`. Under Sentinel,
    these users may ask the sentinels for the primary. Name their channels there: sentinels believe every message on
    `__sentinel__:hello`, so rules that may publish on it get a warning and fail `verify`. `up` adds, changes and removes
    users without a restart, and `drift` reports changes by hand"""
    parameters: Mapping[str, bool | int | float | str]
    """further server parameters for every data node, by their names and in the syntax of redis.conf. They are checked
    against the engine version, with a warning if it is not on record. Those that belong to a field or to the toolkit
    (`maxmemory`, `appendonly`, `port`, `dir`, passwords, …) are refused, with the field to use"""


class StandaloneTopologyArgs(CommonArgs, total=False):
    """Arguments of Standalone."""

    standby_of: StandbyOfArgs | None
    """the stack at another site that this one follows, read-only"""


class ReplicationTopologyArgs(CommonArgs, total=False):
    """Arguments of Replication."""

    endpoint: EndpointSettingsArgs | None
    """`{}` gives a sentinel or replication stack one address that always leads to the primary"""
    standby_of: StandbyOfArgs | None
    """the stack at another site that this one follows, read-only"""
    replicas: int | None
    """replicas of each primary. A cluster with 0 does not serve the slots of a failed node until it is back; default: `2`,
    in a cluster 1, standalone 0"""
    replication: ReplicationArgs


class SentinelTopologyArgs(CommonArgs, total=False):
    """Arguments of Sentinel."""

    sentinel: SentinelArgs
    endpoint: EndpointSettingsArgs | None
    """`{}` gives a sentinel or replication stack one address that always leads to the primary"""
    standby_of: StandbyOfArgs | None
    """the stack at another site that this one follows, read-only"""
    replicas: int | None
    """replicas of each primary. A cluster with 0 does not serve the slots of a failed node until it is back; default: `2`,
    in a cluster 1, standalone 0"""
    replication: ReplicationArgs


class ClusterTopologyArgs(CommonArgs, total=False):
    """Arguments of Cluster."""

    shards: int | None
    """cluster only: number of shards. Fewer than 3 primaries have no majority to agree that one failed; default: `3`"""
    cluster: ClusterArgs
    replicas: int | None
    """replicas of each primary. A cluster with 0 does not serve the slots of a failed node until it is back; default: `2`,
    in a cluster 1, standalone 0"""
    replication: ReplicationArgs
