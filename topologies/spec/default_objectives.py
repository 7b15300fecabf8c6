"""The objectives that hold where a spec declares none: what its topology and policies can promise."""

import math

from topologies.spec.failover_time import FaultKind, Timing, failover_bound
from topologies.spec.failure_policy import FailurePolicy
from topologies.spec.fields.stack import Spec
from topologies.spec.objectives import Budget, Limit, Objectives

OTHERS_SECONDS = 0.3
FULL_COVERAGE_SECONDS = 1.3
"""With `cluster-require-full-coverage` the other shards stop from the detection of a failure until the failover: 0.8 to 1.3 s
measured."""
REDUNDANCY_SECONDS = 60.0


def policy_of(spec: Spec) -> FailurePolicy:
    """The settings of a spec that decide what a failure costs."""
    replication = spec.replication
    timing = Timing(
        topology=spec.topology,
        engine=spec.engine.name,
        engine_major=int(spec.engine.version.partition(".")[0]),
        node_timeout=spec.cluster.node_timeout_seconds if spec.topology == "cluster" else None,
        down_after=spec.sentinel.down_after_seconds if spec.topology == "sentinel" else None,
    )
    return FailurePolicy(
        timing=timing,
        replicas=spec.replica_count,
        aof=spec.uses_aof,
        fsync=spec.persistence.aof.fsync,
        lag=replication.max_lag_seconds if replication.min_replicas_to_write else None,
        least=replication.min_replicas_to_write or 1,
        rdb=spec.uses_rdb,
        full_coverage=spec.topology == "cluster" and spec.cluster.full_coverage,
        writes=spec.objectives.writes or "plain",
        backup_age=spec.backup.objectives.rpo_seconds,
        backup_return=spec.backup.objectives.rto_seconds,
        failover_on_crash=replication.failover_on_crash,
        sentinels=spec.sentinel.count if spec.topology == "sentinel" else 0,
    )


def objectives_of(spec: Spec) -> Objectives:
    """The objectives of a spec, completed by the defaults. A drill's own objectives are not included."""
    return spec.objectives.with_defaults(default_objectives(policy_of(spec)))


def failover_bound_seconds(spec: Spec) -> int:
    """Longest time that an automatic failover after a crash takes, with slack, rounded up; 0 without automatic failover."""
    bound = failover_bound(policy_of(spec).timing, "crash")
    return math.ceil(bound.with_slack) if bound else 0


def default_objectives(policy: FailurePolicy) -> Objectives:
    """What a topology and its policies can promise. Without automatic failover most of it is only measured.

    In a split a lag limit does not help, because the replica on the side of the old primary still confirms writes. It also keeps
    the new primary from accepting writes while its other replicas are on the other side.
    """
    fails_over, cluster = policy.fails_over, policy.timing.topology == "cluster"

    switchover = 0.25 if cluster else 2.0
    if policy.sentinels == 1:  # a primary cannot lead a single sentinel, whose own failover takes two rounds of INFO
        switchover = 2.5

    def failover(kind: FaultKind) -> Limit:
        return "bound" if policy.failover(kind) is not None else "any"

    unavailable: dict[FaultKind, Limit] = {
        "crash": failover("crash"), "hang": failover("hang"), "partition": failover("partition"), "split": failover("split"),
        "power-loss": failover("power-loss"), "restart": failover("restart"),
        "stop": (0.5 if cluster else 2.5) if policy.takes_over("stop") else "any",
        "switchover": switchover if policy.replicas and policy.writes_without(1) else "any",
        "replica": OTHERS_SECONDS if policy.replicas and policy.lag is None and policy.writes_without(1) else "any",
        "quorum": "any", "disk": "any", "slow": "any",
        "data-loss": policy.backup_return if policy.backup_return is not None else "any",
    }  # fmt: skip
    in_flight, killed, durable = policy.in_flight, policy.lost_when_killed, policy.lost_without_power
    waits = policy.writes == "wait-all"
    cut_off = 0.0 if waits else policy.isolated_seconds
    kept_on_stop = policy.aof or policy.rdb or policy.replicas
    lost: dict[FaultKind, Budget] = {
        "crash": in_flight if fails_over else killed, "hang": in_flight,
        "partition": (cut_off if cut_off is not None else "any") if fails_over else 0.0,
        "split": "any" if fails_over and not waits else 0.0,
        "power-loss": max(durable, in_flight) if durable != "any" else "any",
        "restart": killed, "stop": 0.0 if kept_on_stop else "any", "switchover": 0.0, "replica": 0.0,
        "quorum": in_flight, "disk": 0.0, "slow": in_flight,
        "data-loss": policy.backup_age if policy.backup_age is not None else "any",
    }  # fmt: skip
    return Objectives(
        writes=policy.writes,
        unavailable=unavailable,
        others_unavailable="any" if policy.full_coverage else OTHERS_SECONDS,
        lost=lost,
        two_primaries=("bound" if policy.isolated_seconds is not None else "any") if fails_over else 0.0,
        redundancy=REDUNDANCY_SECONDS,
    )
