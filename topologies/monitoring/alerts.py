"""The alerts of a stack. Its spec says what is normal, so limits follow from it. Pure.

`redis_node_*` are the roles that `agent.py` asks for every second, `redis_backup_*` come from the stack's backup agent, those of
AGENT_METRICS from `agent.py`, and all others from redis_exporter. To add an alert, write it here, trigger it in
tests/live/monitoring/test_alerts.py and explain it in docs/guide/monitoring.md.
"""

import math
from collections.abc import Callable, Mapping
from dataclasses import dataclass
from string import Template
from typing import Any, Literal

from topologies.byte_sizes import MIB
from topologies.spec.default_objectives import objectives_of, policy_of
from topologies.spec.fields.stack import Spec
from topologies.stack.inventory import Inventory

GUIDE = "docs/guide/monitoring.md"
RESTART_SECONDS = 60
"""How long a node may be away during planned work, such as its replacement."""
COPY_BYTES_PER_SECOND = 50 * MIB
"""How fast a new replica gets its data, at least."""
DISK_RESERVE_BYTES = 1024 * MIB
"""What has to be free on the disk on top of the room for new snapshots."""
DEFAULT_LAG_SECONDS = 10
DEFAULT_DETECTION_SECONDS = 5
"""How long it takes at least to notice that a primary failed, where people do it."""
PLANNED_PART = 0.6
"""A shard that is without a primary for less than this part of that time is so on purpose."""
STATUS = "redis-topologies status --stack $stack"
LABELS = ("node", "shard", "docker_host", "err", "slave_ip")
"""What texts may take from the series that raised the alert."""
AGENT_METRICS = ("redis_disk_", "redis_certificate_")
"""Beginnings of metrics that only the monitoring container has."""


@dataclass(frozen=True)
class Alert:
    """An alert of every stack for which `applies`.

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
    """How long it stays after the condition has ended: for events."""
    during: str = ""
    """Operations that cause the condition on purpose, as a regular expression. While one is under way, the alert is silent."""

    @property
    def is_urgent(self) -> bool:
        """Whether it is evaluated every second, which costs more than all others together."""
        return "redis_shard_without_primary" in self.condition

    @property
    def needs_agent(self) -> bool:
        """Whether a Prometheus without the monitoring container could never raise it."""
        return any(name in self.condition for name in AGENT_METRICS)

    @property
    def expression(self) -> str:
        """The condition, except during operations that cause it."""
        if not self.during:
            return self.condition
        return f'({self.condition})\nunless on (stack) redis_operation{{$own, operation=~"{self.during}"}}'


def has_replicas(spec: Spec) -> bool:
    return spec.replica_count > 0


def evicts_nothing(spec: Spec) -> bool:
    return spec.memory.eviction == "noeviction"


WITHOUT_PRIMARY = """\
group by (stack, shard) (redis_node_up{$own, kind="data"})
unless on (stack, shard) redis_node_role{$own, role="primary"}"""

ALERTS = (
    Alert(
        # Over some seconds, because on a busy machine the answers of a second may be missing.
        "RedisNodeDown", "max_over_time(redis_node_up{$own}[5s]) == 0", "$restart", "warning",
        "$node of stack $stack has not answered for $restart s", during="restore",
    ),
    Alert(
        "RedisHostDown", 'max by (stack, docker_host) (max_over_time(redis_node_up{$own, docker_host!=""}[5s])) == 0', "$restart",
        "critical", "no node of stack $stack on host $docker_host has answered for $restart s; its shards have fewer copies",
        applies=lambda spec: bool(spec.hosts), during="restore",
    ),
    Alert(
        "RedisShardWithoutPrimary",
        """\
max_over_time(redis_shard_without_primary{$own}[5s])
unless on (stack, shard) redis_node_role{$own, role="primary"}""",
        "$outage", "critical",
        "shard $shard of stack $stack has had no primary for $outage s, so it refuses writes for longer than declared",
        during="restore",
    ),
    # A planned switchover leaves a gap, too, but a shorter one.
    Alert(
        "RedisFailover",
        """\
redis_node_role{$own, role="primary"}
and on (stack, node) max_over_time(redis_node_role{$own, role="replica"}[1m])
and on (stack, shard) sum_over_time(redis_shard_without_primary{$own}[${recent}s]) > $planned""",
        "0", "warning", "the primary of shard $shard of stack $stack failed, and $node has replaced it",
        applies=has_replicas, shown_for="5m", during="restore",
    ),
    Alert(
        "RedisReplicaNotInSync", "max_over_time(redis_node_link_up{$own}[5s]) == 0", "$resync", "warning",
        "$node of stack $stack does not follow its primary, so it cannot replace it without loss", applies=has_replicas,
        during="restore",
    ),
    Alert(
        "RedisReplicationLag", "redis_connected_slave_lag_seconds{$own} > $lag", "15", "warning",
        "the replica at $slave_ip of stack $stack is $value s behind; a failover to it would lose these writes",
        applies=has_replicas,
    ),
    Alert(
        "RedisSentinelsWithoutQuorum", "redis_sentinel_master_ckquorum_status{$own} == 0", "30", "critical",
        "the sentinels of stack $stack have no quorum, so a failed primary would not be replaced",
        applies=lambda spec: spec.topology == "sentinel",
    ),
    Alert(
        "RedisSlotsWithoutNode", "min by (stack) (redis_cluster_slots_assigned{$own}) < 16384", "30", "critical",
        "only $value of 16384 slots of stack $stack belong to a node; keys of the others cannot be used",
        "redis-topologies repair --stack $stack --dry-run", lambda spec: spec.topology == "cluster", during="restore|up",
    ),
    Alert(
        "RedisWritesRefused", 'increase(redis_errors_total{$own, err=~"OOM|MISCONF|NOREPLICAS"}[1m]) > 0', "$refused", "critical",
        "$node of stack $stack has refused writes with $err for $refused s",
    ),
    # A cache is always full: with eviction that is normal.
    Alert(
        "RedisMemoryAlmostFull",
        "redis_memory_used_bytes{$own} / (redis_memory_max_bytes{$own} > 0) > 0.9", "30", "critical",
        "the memory of $node of stack $stack is full to {{$$value | humanizePercentage}}; a full server refuses writes",
        "redis-topologies advise --stack $stack", evicts_nothing,
    ),
    # It must still be growing: the trend of the last minutes also rises after a single large import.
    Alert(
        "RedisMemoryFillsUp",
        """\
(redis_memory_max_bytes{$own} - redis_memory_used_bytes{$own}) / (deriv(redis_memory_used_bytes{$own}[5m]) > 0) < 3600
and redis_memory_used_bytes{$own} / redis_memory_max_bytes{$own} > 0.7 < 0.9
and deriv(redis_memory_used_bytes{$own}[1m]) > 0""",
        "30", "warning", "the memory of $node of stack $stack will be full in {{$$value | humanizeDuration}}",
        "redis-topologies advise --stack $stack", evicts_nothing, during="restore|reshard|up",
    ),
    Alert(
        "RedisKeysEvicted", "increase(redis_evicted_keys_total{$own}[1m]) > 0", "0", "critical",
        "$node of stack $stack has deleted keys because its memory is full, although its spec says noeviction",
        "redis-topologies drift --stack $stack", evicts_nothing,
    ),
    Alert(
        "RedisNotAsDeclared",
        """\
redis_memory_max_bytes{$own, kind="data"} != $maxmemory
or redis_instance_info{$own, kind="data", maxmemory_policy!="$eviction"}""",
        "120", "warning", "$node of stack $stack has another memory limit or eviction policy than its spec",
        "redis-topologies drift --stack $stack", during="restore|up",
    ),
    Alert(
        "RedisConnectionsRejected", "increase(redis_rejected_connections_total{$own}[1m]) > 0", "0", "warning",
        "$node of stack $stack has as many clients as it may have, and rejects new ones",
    ),
    Alert(
        "RedisPersistenceFails",
        """\
redis_rdb_last_bgsave_status{$own} == 0
or redis_aof_last_write_status{$own} == 0
or redis_aof_last_bgrewrite_status{$own} == 0""",
        "30", "critical", "$node of stack $stack cannot write its data to disk; a restart would lose it",
        "docker logs --tail 20 redis-$stack-$node",
    ),
    Alert(
        "RedisDiskAlmostFull",
        "redis_disk_free_bytes{$own} < on (stack) sum by (stack) (redis_memory_used_bytes{$own}) + $disk", "30", "critical",
        "only {{$$value | humanize1024}}B of the Docker host's disk are free, too little for the next snapshots of stack $stack",
        "docker system df", lambda spec: not spec.hosts,
    ),
    Alert(
        "RedisBackupProblem", 'redis_backup_problems{$own} > 0 or up{$own, job="backups"} == 0', "60", "warning",
        "backups or rehearsals of stack $stack are overdue or fail", applies=lambda spec: spec.backup.needs_agent,
    ),
    Alert(
        "RedisCertificateExpires",
        "redis_certificate_expires_seconds{$own} - time() and redis_certificate_alarm_seconds{$own} < time()", "0", "warning",
        "the certificate of $node of stack $stack expires in {{$$value | humanizeDuration}}; then no client can connect",
        "redis-topologies up --stack $stack", lambda spec: spec.tls.is_on,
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
)  # fmt: skip


def limits(spec: Spec) -> dict[str, str]:
    """What is normal for a spec, by the names that alerts use."""
    outage, planned = outage_seconds(spec), planned_gap_seconds(spec)
    values = {
        "restart": RESTART_SECONDS,
        "resync": RESTART_SECONDS + spec.memory.maxmemory // COPY_BYTES_PER_SECOND,
        "outage": outage,
        "planned": planned,
        "recent": 2 * planned + 2,  # not longer, else two planned changes in a row look like a failure
        "refused": max(30, outage),
        "lag": spec.replication.max_lag_seconds if spec.replication.min_replicas_to_write else DEFAULT_LAG_SECONDS,
        "maxmemory": spec.memory.maxmemory,
        "eviction": spec.memory.eviction,
        "disk": DISK_RESERVE_BYTES,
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
    spec = Spec.model_validate(inventory.spec)
    known = limits(spec) | {"stack": inventory.stack, "own": f'stack="{inventory.stack}"'}
    gap = {"record": "redis_shard_without_primary", "expr": _filled(WITHOUT_PRIMARY, known)}
    chosen = [alert for alert in ALERTS if alert.applies(spec) and (with_agent or not alert.needs_agent)]
    urgent = [_rule(alert, known) for alert in chosen if alert.is_urgent]
    others = [_rule(alert, known) for alert in chosen if not alert.is_urgent]
    return {
        "groups": [
            {"name": f"{inventory.stack}-roles", "interval": "1s", "rules": [gap, *urgent]},
            {"name": inventory.stack, "interval": "15s", "rules": others},
        ]
    }


def _rule(alert: Alert, known: dict[str, str]) -> dict[str, Any]:
    shown = known | {name: f"{{{{$labels.{name}}}}}" for name in LABELS} | {"value": "{{$value}}"}
    return {
        "alert": alert.name,
        "expr": _filled(alert.expression, known),
        "for": f"{_filled(alert.seconds, known)}s",
        "keep_firing_for": alert.shown_for,
        "labels": {"severity": alert.severity},
        "annotations": {
            "summary": _filled(alert.meaning, shown),
            "command": _filled(alert.command, shown),
            "runbook_url": f"{GUIDE}#{alert.name.lower()}",
        },
    }


def _filled(text: str, values: Mapping[str, str]) -> str:
    return Template(text).substitute(values)
