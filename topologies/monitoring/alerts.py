"""The alerts of a stack. Its spec says what is normal, so limits follow from it. Pure.

`redis_node_*` are what `roles.py` asks for every second, `redis_backup_*` come from the stack's backup agent, those of
AGENT_METRICS from `agent.py`, and all others from redis_exporter, or from `info_metrics.py` while that is locked out. To add an
alert, write it here, explain it in docs/guide/monitoring.md, run `make generate`, and raise it in a release test, which
tests/unit/monitoring/test_proofs.py looks for.
"""

import math
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from string import Template
from typing import Any, Literal

from topologies.endpoint.bounds import ENDPOINT_MARGIN
from topologies.health.observing.observation import STANDBY_LAG_SECONDS, lag_limit
from topologies.monitoring import runbook
from topologies.monitoring.problem_alerts import ANY_PROBLEM
from topologies.monitoring.receivers import HEARTBEAT
from topologies.spec.checks.standby import can_be_site
from topologies.spec.default_objectives import objectives_of, policy_of
from topologies.spec.fields.stack import Spec
from topologies.stack.inventory import Inventory
from topologies.util.byte_sizes import MIB

GUIDE = "docs/guide/monitoring.md"
RESTART_SECONDS = 60
"""How long a node may be away during planned work, such as its replacement."""
COPY_BYTES_PER_SECOND = 50 * MIB
"""The lowest expected speed of a full sync."""
DISK_RESERVE_BYTES = 1024 * MIB
"""What has to be free on the disk on top of the room for new snapshots."""
DEFAULT_DETECTION_SECONDS = 5
"""The assumed minimum time to detect a failed primary where failover is manual."""
PLANNED_PART = 0.6
"""A gap without a primary that is shorter than this share of the detection time counts as a planned switchover."""
PLANNED_OVERLAP_SECONDS = 3
"""How long the old and the new primary may both answer as such in a planned switchover outside a cluster."""
CROWDED = 0.8
"""Share of maxclients from which connections are running out."""
STATUS = "redis-topologies status --stack $stack"
UP = "redis-topologies up --stack $stack"
LABELS = ("node", "shard", "docker_host", "err", "slave_ip", "cause", "job", "receiver")
"""Labels of the firing series that an alert's texts may use."""
AGENT_METRICS = ("redis_disk_", "redis_certificate_", "redis_alert_", "redis_endpoint_", "redis_stack_problem")
"""Prefixes of metrics that only the monitoring container has."""
NODE_UNSEEN = 'and on (stack, node) (up{$own, job="redis"} unless on (stack, node) redis_uptime_in_seconds{$own})'
"""Selects the alerts of nodes that belong to the stack and deliver no metrics."""
UNDIAGNOSED = 'unless on (stack) up{$own, job="diagnosis"} == 1'
"""The same for alerts that follow from the diagnosis of a stack."""
UNSEEN_VALUE = -1.0
"""The value of an alert that goes on firing only because its metrics are missing."""


@dataclass(frozen=True)
class Alert:
    """An alert rule for every stack whose spec satisfies `applies`.

    `condition` is PromQL and must hold for `seconds`. Names with $ are filled in: the values of `limits`, `$own` for the stack's
    selector, and in sentences `$value` and LABELS.
    """

    name: str
    condition: str
    seconds: str
    severity: Literal["critical", "warning"]
    meaning: str
    command: str = STATUS
    applies: Callable[[Spec], bool] = lambda _spec: True
    shown_for: str = "0s"
    """How long the alert keeps firing after its condition has ended; for short events."""
    during: str = ""
    """Operations that cause the condition on purpose, as a regular expression. While one is under way, the alert does not
    begin to fire."""
    unseen: str = NODE_UNSEEN
    """PromQL that selects the series whose condition cannot be judged. If they fire, they go on until their metrics are back."""

    @property
    def is_event(self) -> bool:
        """Whether it tells of something that has happened, and so ends by itself."""
        return self.seconds == "0"

    @property
    def is_urgent(self) -> bool:
        """Whether the alert is evaluated every second. Those rules cost more than all others together."""
        return "_without_primary" in self.condition

    @property
    def needs_agent(self) -> bool:
        """Whether a Prometheus without the monitoring container could never raise it."""
        return any(name in self.condition for name in AGENT_METRICS)

    @property
    def expression(self) -> str:
        """The condition, with `during` and `unseen`: neither an operation nor missing data ends an alert."""
        firing = f'max without (alertname, alertstate, severity) (ALERTS{{$own, alertname="{self.name}", alertstate="firing"}})'
        parts = [f"({self.condition})"]
        if self.during:
            operation = f'redis_operation{{$own, operation=~"{self.during}"}}'
            parts = [f"({parts[0]} unless on (stack) {operation})", f"({parts[0]} and {firing})"]
        if self.unseen:
            parts.append(f"({UNSEEN_VALUE} * {firing} {self.unseen})")
        return "\nor ".join(parts)


def has_replicas(spec: Spec) -> bool:
    return spec.replica_count > 0


def evicts_nothing(spec: Spec) -> bool:
    return spec.memory.eviction == "noeviction"


WITHOUT_PRIMARY = """\
group by (stack, shard) (redis_node_up{$own, kind="data"})
unless on (stack, shard) redis_node_role{$own, role="primary"}
unless on (stack, shard) redis_node_standby_lag_seconds{$own}"""

TWO_PRIMARIES = """\
group by (stack, shard) (count by (stack, shard) (redis_node_role{$own, role="primary"}) > 1)
unless on (stack) redis_operation{$own, operation=~"up|restore"}"""

ORPHANED_REPLICA = 'redis_node_role{$own, role="replica"} and on (stack, shard) redis_shard_without_primary{$own}'
"""A replica that answers while no primary does. A successor that monitoring cannot reach yet is no sign of a failure."""

CRASH_NOTICES = 'redis_commands_total{$own, cmd="config|help"}'
"""How often a node has replaced a crashed primary at once (topologies/node/crash.sh). The series begins with the first time."""
NEW_CRASH_NOTICES = f"""\
changes({CRASH_NOTICES}[1m]) > 0
or {CRASH_NOTICES} and on (stack, node)
  count_over_time({CRASH_NOTICES}[1m]) < ignoring (cmd) count_over_time(redis_uptime_in_seconds{{$own}}[1m])"""

RESTARTS = """\
count_over_time((
  redis_node_start_seconds{$own} - last_over_time(redis_node_start_seconds{$own}[1m] offset 15s) > 2
  unless on (stack) max_over_time(redis_operation{$own, operation=~"up|restore"}[45s])
)[10m:15s])"""
"""How often each node has restarted outside an operation. Start times come from uptimes, so they vary by a second."""

UNCOUNTED_REFUSALS = """\
sum by (stack, shard, node) (increase(redis_commands_rejected_calls_total{$own, cmd=~"$writes"}[35s])) > 0
and on (stack, node) redis_errors_total{$own, err=~"ERRORSTATS_.*"}
and on (stack, node) redis_node_role{$own, role="primary"}"""
"""Writes that a primary rejects after it has stopped counting errors by kind, which 128 kinds from scripts make it do.

Redirections and ACL rules reject commands, too. So this counts only with full memory, or while no write succeeds.
"""
WRITES = "[a-z.]*(set|add|push|pop|incr|decr|del|rem|expire|append)[a-z]*|eval|evalsha|fcall"
"""Names of the usual write commands. Those that scripts call are counted as well."""

BACKUP_REASONS = (
    "{{range $$number, $$found := query `redis_backup_problem_info{$own}`}}{{if $$number}}; {{end}}{{$$found.Labels.reason}}"
    "{{else}}the backup agent does not answer{{end}}"
)
"""A template for the summary. As a label, a reason that names an age would start a new alert every minute."""
PROBLEM_REASON = (
    "{{with query (printf `redis_stack_problem{$own, problem=%q}` $$labels.problem)}}{{(first .).Labels.reason}}"
    "{{else}}{{$$labels.problem}}{{end}}"
)
"""The same for the sentence with which `status` reports a problem."""
UNREPORTED_PROBLEMS = f"""\
group by (stack, problem) (redis_stack_problem{{$own}})
unless on (stack, problem) (
  redis_stack_problem{{$own}} and on (stack, alert)
  label_replace(ALERTS{{$own, alertname!="{ANY_PROBLEM}"}}, "alert", "$$1", "alertname", "(.+)")
)"""
"""The causes that the diagnosis finds, and for which no alert of their own is pending or fires."""
COUNTED_MEMORY = """\
(redis_memory_used_bytes{$own} - redis_mem_not_counted_for_eviction_bytes{$own} or redis_memory_used_bytes{$own})"""
"""What a server compares with maxmemory: not the buffers of a replica that is behind."""

ALERTS = (
    Alert(
        # A window of 5 s, because a busy machine may miss single scrapes.
        "RedisNodeDown", "max_over_time(redis_node_up{$own}[5s]) == 0", "$restart", "warning",
        "$node of stack $stack has not answered for $restart s", during="restore", unseen="",
    ),
    Alert(
        "RedisHostDown", 'max by (stack, docker_host) (max_over_time(redis_node_up{$own, docker_host!=""}[5s])) == 0', "$restart",
        "critical", "no node of stack $stack on host $docker_host has answered for $restart s; its shards have fewer copies",
        applies=lambda spec: bool(spec.hosts), during="restore", unseen="",
    ),
    Alert(
        "RedisShardWithoutPrimary",
        """\
max_over_time(redis_shard_without_primary{$own}[5s])
unless on (stack, shard) redis_node_role{$own, role="primary"}""",
        "$outage", "critical",
        "shard $shard of stack $stack has had no primary for $outage s, so it refuses writes for longer than declared",
        during="restore", unseen="",
    ),
    Alert(
        "RedisSplitBrain", 'group by (stack, problem) (redis_stack_problem{$own, alert="RedisSplitBrain"})', "45", "critical",
        "stack $stack has a split brain: $reason", during="restore|up|reshard|repair", unseen=UNDIAGNOSED,
    ),
    Alert(
        "RedisEndpointDown",
        'max_over_time(redis_endpoint_up{$own}[5s]) == 0 and on (stack) redis_node_role{$own, role="primary"}', "15", "critical",
        "$node of stack $stack does not lead to the primary, so applications that use it cannot write",
        applies=lambda spec: spec.endpoint is not None, during="restore",
        unseen="and on (stack, node) redis_endpoint_up{$own} == 0",
    ),
    # A primary that is cut off from its peers may still answer here. A planned switchover leaves a shorter gap or overlap.
    # So does the immediate failover after a crash, which is therefore announced.
    Alert(
        "RedisFailover",
        """\
redis_node_role{$own, role="primary"}
and on (stack, node) max_over_time(redis_node_role{$own, role="replica"}[1m])
and on (stack, node) (
  sum_over_time(redis_node_without_primary{$own}[${recent}s]) > $planned
  or redis_node_replaced_crashed_primary{$own}
  or redis_node_role{$own}
    and on (stack, shard) sum_over_time(redis_shard_with_two_primaries{$own}[${recent_overlap}s]) > $overlap
)""",
        "0", "warning", "the primary of shard $shard of stack $stack failed, and $node has replaced it",
        applies=has_replicas, shown_for="5m", during="restore", unseen="",
    ),
    # The node's start script sends the commands that this alert, RedisKeptFiles, RedisDataFilesMissing and
    # RedisRestoreUnfinished count (topologies/node/kept_files.sh).
    Alert(
        "RedisNodeCrashed",
        """\
redis_uptime_in_seconds{$own} < 120
and on (stack, node) (redis_commands_total{$own, cmd="latency|help"} > 0 or redis_node_started_after_crash{$own})""",
        "0", "warning", "$node of stack $stack has crashed or was killed, and has started again",
        "redis-topologies logs $node --stack $stack", shown_for="4m", unseen="",
    ),
    Alert(
        "RedisRestartLoop", f"{RESTARTS} >= 3", "0", "critical",
        "$node of stack $stack has restarted $value times in 10 minutes", "redis-topologies logs $node --stack $stack",
    ),
    # The count begins anew with each start of the server. A drill has two minutes to remove the files that it has caused.
    Alert(
        "RedisKeptFiles", 'increase(redis_commands_total{$own, cmd="command|help"}[45s]) > 0', "120", "warning",
        "$node of stack $stack has kept data files that may hold writes that the stack lacks",
        "redis-topologies kept list --stack $stack",
        unseen='and on (stack, node) (up{$own, job="redis"} unless on (stack, node) redis_uptime_in_seconds{$own} > 75)',
    ),
    Alert(
        "RedisReplicaNotInSync", "max_over_time(redis_node_link_up{$own}[5s]) == 0", "$resync", "warning",
        "$node of stack $stack does not follow its primary, so it cannot replace it without loss", applies=has_replicas,
        during="restore",
    ),
    # Backups count as full syncs, too, so a link must be down as well. Between two attempts it may be up for a moment.
    Alert(
        "RedisFullSyncLoop",
        """\
increase(redis_replica_resyncs_full{$own}[15m]) >= $syncs
and on (stack, node) redis_node_role{$own, role="primary"}
and on (stack, shard) avg_over_time(redis_node_link_up{$own}[1m]) < 0.75""",
        "60", "warning",
        "a replica copies $node of stack $stack again and again; usually replication.replica_buffer is too small",
        applies=has_replicas, during="restore",
    ),
    Alert(
        "RedisReplicationLag", "max_over_time(redis_replica_lag_seconds{$own}[5s]) > $lag", "15", "warning",
        "the replica at $slave_ip of stack $stack is $value s behind; a failover to it would lose these writes",
        applies=has_replicas, during="restore|up",
    ),
    Alert(
        "RedisStandbyLag",
        """\
max_over_time(redis_node_standby_lag_seconds{$own}[5s]) > $standby_lag
or max_over_time(redis_node_standby_lag_seconds{$own}[5s])
  and on (stack, node) max_over_time(redis_node_link_up{$own}[5s]) == 0""",
        "30", "critical", "$node of standby $stack is $value s behind the other site; a forced promotion would lose these writes",
        applies=can_be_site,
    ),
    # A sentinel that is down or watches nothing has no series. Those of a standby watch nothing.
    # The exporter's label `message` counts sentinels, so it would end the alert whenever one comes or goes.
    Alert(
        "RedisSentinelsWithoutQuorum",
        """\
min without (message) (redis_sentinel_master_ckquorum_status{$own}) == 0
or (
  group by (stack) (redis_node_role{$own, role="primary"}) and on (stack) up{$own, job="redis", kind="sentinel"} == 1
  unless on (stack) redis_sentinel_master_ckquorum_status{$own}
  unless on (stack) (redis_node_obstacle{$own, kind="sentinel"} or redis_operation{$own, operation=~"up|restore"})
)""",
        "30", "critical", "the sentinels of stack $stack have no quorum, so a failed primary would not be replaced",
        applies=lambda spec: spec.topology == "sentinel",
    ),
    Alert(
        "RedisSlotsWithoutNode", "min by (stack) (redis_cluster_slots_assigned{$own}) < 16384", "30", "critical",
        "only $value of 16384 slots of stack $stack belong to a node; keys of the others cannot be used",
        "redis-topologies repair --stack $stack --dry-run", lambda spec: spec.topology == "cluster", during="restore|up",
        unseen="unless on (stack) redis_cluster_slots_assigned{$own}",
    ),
    Alert(
        "RedisWritesRefused",
        f"""\
increase(redis_errors_total{{$own, err=~"OOM|MISCONF|NOREPLICAS"}}[1m]) > 0
or on (stack, node) label_replace({UNCOUNTED_REFUSALS}
  and on (stack, node) redis_memory_used_bytes{{$own}} / (redis_memory_max_bytes{{$own}} > 0) > 0.9
  unless on (stack, node) redis_instance_info{{$own, maxmemory_policy=~"allkeys.*"}}, "err", "OOM", "", "")
or on (stack, node) label_replace({UNCOUNTED_REFUSALS}
  and on (stack, node) changes(redis_rdb_changes_since_last_save{{$own}}[35s]) == 0, "err", "errors", "", "")""",
        "$refused", "critical", "$node of stack $stack has refused writes with $err for $refused s",
    ),
    Alert(
        "RedisWritesPaused", 'group by (stack, problem) (redis_stack_problem{$own, alert="RedisWritesPaused"})', "45", "critical",
        "writes to stack $stack hang: $reason", during="restore", unseen=UNDIAGNOSED,
    ),
    Alert(
        "RedisScriptBlocks", 'max_over_time(redis_node_obstacle{$own, cause="script"}[15s])', "0", "critical",
        "$node of stack $stack serves nobody, because a script does not end",
    ),
    Alert(
        "RedisPrimaryLoading",
        'redis_loading_dump_file{$own} == 1 and on (stack, node) redis_node_role{$own, role="primary"}', "$outage", "critical",
        "$node of stack $stack has been loading its data for $outage s, and serves nobody until it is done", during="restore|up",
    ),
    # A cache is always full: with eviction that is normal.
    Alert(
        "RedisMemoryAlmostFull",
        f"{COUNTED_MEMORY} / (redis_memory_max_bytes{{$own}} > 0) > 0.9", "30", "critical",
        "the memory of $node of stack $stack is full to {{$$value | humanizePercentage}}; a full server refuses writes",
        "redis-topologies advise --stack $stack", evicts_nothing,
    ),
    # It must still be growing: the trend of the last minutes also rises after a single large import.
    Alert(
        "RedisMemoryFillsUp",
        f"""\
(redis_memory_max_bytes{{$own}} - {COUNTED_MEMORY}) / (deriv({COUNTED_MEMORY}[5m:15s]) > 0) < 3600
and {COUNTED_MEMORY} / redis_memory_max_bytes{{$own}} > 0.7 < 0.9
and deriv({COUNTED_MEMORY}[1m:15s]) > 0""",
        "30", "warning", "the memory of $node of stack $stack will be full in {{$$value | humanizeDuration}}",
        "redis-topologies advise --stack $stack", evicts_nothing, during="restore|reshard|up",
    ),
    Alert(
        "RedisKeysEvicted", "increase(redis_evicted_keys_total{$own}[1m]) > 0", "0", "critical",
        "$node of stack $stack has deleted keys because its memory is full, although its spec says noeviction",
        "redis-topologies drift --stack $stack", evicts_nothing,
    ),
    # A replica turns its append-only file off while it loads a copy.
    Alert(
        "RedisNotAsDeclared",
        """\
redis_memory_max_bytes{$own, kind="data"} != $maxmemory
or redis_instance_info{$own, kind="data", maxmemory_policy!="$eviction"}
or (redis_aof_enabled{$own, kind="data"} != $appendonly unless on (stack, node) redis_node_link_up{$own} == 0)""",
        "120", "warning", "$node of stack $stack has another memory limit, eviction policy or persistence than its spec",
        "redis-topologies drift --stack $stack", during="restore|up",
    ),
    # The links of the cluster bus count against maxclients, too.
    Alert(
        "RedisConnectionsAlmostFull",
        f"""\
(redis_connected_clients{{$own}} + redis_cluster_connections{{$own}} or redis_connected_clients{{$own}})
/ redis_max_clients{{$own}} > {CROWDED}""",
        "15", "warning", "$node of stack $stack has {{$$value | humanizePercentage}} of the connections that it may have",
    ),
    Alert(
        "RedisEndpointFull", f"redis_max_clients{{$own}} - redis_connected_clients{{$own}} <= {ENDPOINT_MARGIN}",
        "15", "critical", "$node of stack $stack has almost no connections left, so the endpoint rejects new clients",
        applies=lambda spec: spec.endpoint is not None,
    ),
    # Without an open connection, the only sign is that the agent is rejected. Docker's proxy can briefly look the same.
    Alert(
        "RedisConnectionsRejected",
        """\
increase(redis_rejected_connections_total{$own}[1m]) > 0
or on (stack, node) (
  redis_node_obstacle{$own, cause="maxclients"} and redis_node_obstacle{$own, cause="maxclients"} offset 10s
)""",
        "0", "warning", "$node of stack $stack has as many clients as it may have, and rejects new ones",
    ),
    # A server keeps the last errors of an append-only file that has been turned off.
    Alert(
        "RedisPersistenceFails",
        """\
redis_rdb_last_bgsave_status{$own} == 0
or (redis_aof_last_write_status{$own} == 0 or redis_aof_last_bgrewrite_status{$own} == 0) and redis_aof_enabled{$own} == 1""",
        "30", "critical", "$node of stack $stack cannot write its data to disk; a restart would lose it",
        "docker logs --tail 20 redis-$stack-$node",
    ),
    Alert(
        "RedisDataFilesMissing", 'increase(redis_commands_total{$own, cmd="client|help"}[45s]) > 0', "60", "critical",
        "the data files of $node of stack $stack are gone; a restart would lose its data", during="restore",
    ),
    Alert(
        "RedisRestoreUnfinished", 'increase(redis_commands_total{$own, cmd="acl|help"}[45s]) > 0', "60", "critical",
        "$node of stack $stack is closed to applications, because a restore has not ended", during="restore|up",
    ),
    # A full disk may have ended the nodes, whose memory is then unknown.
    Alert(
        "RedisDiskAlmostFull",
        """\
max by (stack, docker_host) (redis_disk_free_bytes{$own}) < $disk
or max by (stack, docker_host) (redis_disk_free_bytes{$own})
  < sum by (stack, docker_host) (redis_memory_used_bytes{$own}) + $disk""",
        "30", "critical",
        "only {{$$value | humanize1024}}B of the disk of $host are free, too little for the next snapshots of stack $stack",
        "docker system df",
        unseen="and on (stack, docker_host) redis_node_up{$own} unless on (stack, docker_host) redis_disk_free_bytes{$own}",
    ),
    Alert(
        "RedisBackupProblem", 'redis_backup_problems{$own} > 0 or up{$own, job="backups"} == 0', "60", "warning",
        "the backups of stack $stack have a problem: $backup_reasons", applies=lambda spec: spec.backup.needs_agent,
        unseen="",
    ),
    Alert(
        "RedisCertificateExpires",
        "redis_certificate_expires_seconds{$own} - time() and redis_certificate_alarm_seconds{$own} < time()", "0", "warning",
        "the certificate of $node of stack $stack expires in {{$$value | humanizeDuration}}; then no client can connect",
        UP, lambda spec: spec.tls.is_on,
    ),
    Alert(
        "RedisCertificateExpired", "redis_certificate_expires_seconds{$own} < time()", "0", "critical",
        "the certificate of $node of stack $stack has expired, so no client can connect", UP, lambda spec: spec.tls.is_on,
    ),
    Alert(
        "RedisAuthorityEnds", "redis_certificate_authority_notice_seconds{$own} < time()", "10", "warning",
        "the applications of stack $stack must get a new certificate authority; status says by when",
        applies=lambda spec: spec.tls.is_on, unseen="",
    ),
    # Usually the limit of all clients together (maxmemory-clients) is reached before that of a single one.
    Alert(
        "RedisSlowConsumer",
        """\
increase(redis_evicted_clients_total{$own}[1m]) > 0
or increase(redis_client_output_buffer_limit_disconnections_total{$own}[1m]) > 0""",
        "0", "warning",
        "$node of stack $stack has disconnected a client that read its replies too slowly",
    ),
    Alert(
        ANY_PROBLEM, UNREPORTED_PROBLEMS, "120", "warning", "stack $stack has a problem: $reason",
        during="restore|up|reshard|repair", unseen=UNDIAGNOSED,
    ),
    Alert(
        "RedisMonitoringLockedOut", 'redis_node_obstacle{$own, cause=~"login|certificate"}', "30", "warning",
        "monitoring cannot connect to $node of stack $stack: the $cause is not accepted", during="restore|up",
        unseen="",
    ),
    # Disk metrics of a host that is down are not reported as missing.
    Alert(
        "RedisMetricsMissing",
        """\
label_replace(absent(redis_node_up{$own}), "job", "roles", "", "")
or group by (stack, job) (up{$own, job="redis"} == 0 and on (stack, node) redis_node_up{$own} == 1)
or group by (stack, job) (up{$own, job="diagnosis"} == 0)
or group by (stack, job, docker_host) (up{$own, job="disks"} == 0 and on (stack, docker_host) redis_node_up{$own} == 1)""",
        "60", "warning", "the metrics of job $job of stack $stack are missing, so alerts that need them cannot come", UP,
        unseen="",
    ),
    Alert(
        "RedisAlertsUndelivered", "max by (stack, receiver) (redis_alert_delivery_failed{$own}) > 0", "30", "warning",
        "notifications of stack $stack do not reach $receiver", "redis-topologies alerts test --stack $stack", unseen="",
    ),
)  # fmt: skip


def limits(spec: Spec) -> dict[str, str]:
    """Derive the alert thresholds from a spec, keyed by their $ names in the rules."""
    outage, planned = outage_seconds(spec), planned_gap_seconds(spec)
    overlap = 1 if spec.topology == "cluster" else max(planned, PLANNED_OVERLAP_SECONDS)
    values = {
        "restart": RESTART_SECONDS,
        "resync": RESTART_SECONDS + spec.memory.maxmemory // COPY_BYTES_PER_SECOND,
        "syncs": spec.replica_count + 2,  # one for each replica is normal
        "outage": outage,
        "planned": planned,
        "overlap": overlap,
        "recent_overlap": 2 * overlap + 2,
        "recent": 2 * planned + 2,  # not longer, else two planned changes in a row look like a failure
        "refused": max(30, outage),
        "lag": lag_limit(spec),
        "standby_lag": STANDBY_LAG_SECONDS,
        "maxmemory": spec.memory.maxmemory,
        "eviction": spec.memory.eviction,
        "appendonly": int(spec.persistence.policy in ("aof", "both")),
        "disk": DISK_RESERVE_BYTES,
        "host": "host {{$labels.docker_host}}" if spec.hosts else "the Docker host",
        "writes": WRITES,
    }
    return {name: str(value) for name, value in values.items()}


def outage_seconds(spec: Spec) -> int:
    """How long a shard may be without a primary after a crash: the objective, else the restart of a node."""
    limit = objectives_of(spec).unavailable.get("crash", "any")
    if limit == "bound":
        bound = policy_of(spec).failover("crash")
        limit = bound.with_slack if bound else "any"
    return RESTART_SECONDS if limit == "any" else math.ceil(limit)


def planned_gap_seconds(spec: Spec) -> int:
    """How long a shard may be without a primary during a planned switchover."""
    bound = policy_of(spec).failover("crash")
    return max(1, int(PLANNED_PART * (bound.low if bound else DEFAULT_DETECTION_SECONDS)))


def rules(inventory: Inventory, with_agent: bool = True) -> dict[str, Any]:
    """The alerts of a stack as a Prometheus rule file.

    `with_agent`: Prometheus gets the metrics of the monitoring container's own agent.
    """
    spec = inventory.declared
    known = _known(inventory)
    gap = {"record": "redis_shard_without_primary", "expr": _filled(WITHOUT_PRIMARY, known)}
    orphan = {"record": "redis_node_without_primary", "expr": _filled(ORPHANED_REPLICA, known)}
    overlap = {"record": "redis_shard_with_two_primaries", "expr": _filled(TWO_PRIMARIES, known)}
    notices = {"record": "redis_node_replaced_crashed_primary", "expr": _filled(NEW_CRASH_NOTICES, known)}
    chosen = [alert for alert in ALERTS if alert.applies(spec) and (with_agent or not alert.needs_agent)]
    urgent = [_rule(alert, known, with_agent) for alert in chosen if alert.is_urgent]
    others = [_rule(alert, known, with_agent) for alert in chosen if not alert.is_urgent]
    if with_agent and spec.monitoring and spec.monitoring.heartbeat:
        others.append(_heartbeat(inventory.stack))
    return {
        "groups": [
            {"name": f"{inventory.stack}-roles", "interval": "1s", "rules": [gap, orphan, overlap, *urgent]},
            {"name": inventory.stack, "interval": "15s", "rules": [notices, *others]},
        ]
    }


def _heartbeat(stack: str) -> dict[str, Any]:
    """An alert that fires while the stack is monitored. It has no `stack` label, so alert lists and silences skip it."""
    return {
        "alert": "RedisMonitoringHeartbeat",
        "expr": f'group(count_over_time(redis_node_up{{stack="{stack}"}}[1m]))',
        "labels": {HEARTBEAT: stack, "severity": "none"},
        "annotations": {"summary": f"stack {stack} is being watched"},
    }


def _rule(alert: Alert, known: dict[str, str], serves_runbook: bool) -> dict[str, Any]:
    shown = known | {name: f"{{{{$labels.{name}}}}}" for name in LABELS} | {"value": "{{$value}}"}
    reasons = {"backup_reasons": _filled(BACKUP_REASONS, known), "reason": _filled(PROBLEM_REASON, known)}
    summary = _filled(alert.meaning, shown | reasons)
    if alert.unseen:
        subject = f"{{{{with $labels.node}}}}{{{{.}}}} of {{{{end}}}}stack {known['stack']}"
        unknown = f"{subject} delivers no metrics, so the cause of {alert.name} may still be there"
        summary = f"{{{{if eq $value {UNSEEN_VALUE}}}}}{unknown}{{{{else}}}}{summary}{{{{end}}}}"
    return {
        "alert": alert.name,
        "expr": _filled(alert.expression, known),
        "for": f"{_filled(alert.seconds, known)}s",
        "keep_firing_for": alert.shown_for,
        "labels": {"severity": alert.severity},
        "annotations": {
            "summary": summary,
            "description": runbook.sections()[alert.name],
            "command": _filled(alert.command, shown),
            **({"runbook_url": runbook.url_of(alert.name)} if serves_runbook else {}),
        },
    }


def filled(text: str, inventory: Inventory) -> str:
    """A part of an alert's rule, as it is for this stack."""
    return _filled(text, _known(inventory))


def _known(inventory: Inventory) -> dict[str, str]:
    return limits(inventory.declared) | {"stack": inventory.stack, "own": f'stack="{inventory.stack}"'}


def _filled(text: str, values: Mapping[str, str]) -> str:
    return Template(text).substitute(values)
