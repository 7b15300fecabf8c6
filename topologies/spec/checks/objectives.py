"""Objectives that cannot be met on any machine, because of other fields of the same spec.

How long a failover takes and what it costs are the formulas of `spec/failover_time.py`; docs/guarantees.md has the tables.
"""

import math
from collections.abc import Iterator

from topologies.spec.default_objectives import FULL_COVERAGE_SECONDS, policy_of
from topologies.spec.failover_time import FaultKind
from topologies.spec.failure_policy import EVERYSEC, REPLICATION_IN_FLIGHT, FailurePolicy
from topologies.spec.fields.stack import Spec
from topologies.spec.objectives import Budget, Limit
from topologies.spec.problems import SpecFinding, refuse, warn
from topologies.util.plural import plural

WAITING = "objectives.writes wait-all with clients that WAIT for every replica"
TIMEOUTS = {"sentinel": "sentinel.down_after_seconds", "cluster": "cluster.node_timeout_seconds"}
ROUNDING = 1e-9
LEAST, LAG, FSYNC, WRITES = (
    "replication.min_replicas_to_write",
    "replication.max_lag_seconds",
    "persistence.aof.fsync",
    "objectives.writes",
)


def objectives(spec: Spec) -> Iterator[SpecFinding]:
    """Check every declared objective against what the policy can promise."""
    policy, given = policy_of(spec), spec.objectives
    yield from _writes(policy)
    for kind, limit in given.unavailable.items():
        path = f"objectives.unavailable.{kind}"
        yield from _without_effect(path, limit, policy, kind) or _unavailable(path, limit, policy, kind)
    for kind, budget in given.lost.items():
        path = f"objectives.lost.{kind}"
        yield from _without_effect(path, budget, policy, kind) or _lost(path, budget, policy, kind)
    yield from _two_primaries(given.two_primaries, policy)
    yield from _others(given.others_unavailable, policy)
    if given.redundancy is not None and not policy.replicas:
        yield warn("objectives.redundancy", given.redundancy, "but there are no replicas to wait for", "remove it", "replicas")


def _writes(policy: FailurePolicy) -> Iterator[SpecFinding]:
    if policy.writes != "wait-all":
        return
    if not policy.replicas:
        yield refuse(WRITES, policy.writes, "but there are no replicas to wait for", "use plain", "replicas", "topology")
    else:
        away = "the replica" if policy.replicas == 1 else f"one of {policy.replicas} replicas"
        reason = f"so no write is acknowledged while {away} is away: writes are traded for safety"
        yield warn(WRITES, policy.writes, reason, "use plain where losing a little is better than waiting", "replicas")


def without_effect(policy: FailurePolicy, kind: FaultKind) -> str | None:
    """Why a topology cannot have this kind of fault; None when it can."""
    topology = policy.timing.topology
    if kind in ("switchover", "replica", "split") and not policy.replicas:
        return "there are no replicas"
    if kind == "quorum" and topology not in ("sentinel", "cluster"):
        return f"a {topology} topology has no quorum"
    if kind == "data-loss" and policy.backup_age is None and policy.backup_return is None:
        return "backup.objectives promises nothing"
    return None


def _without_effect(path: str, value: Limit | Budget, policy: FailurePolicy, kind: FaultKind) -> list[SpecFinding]:
    reason = without_effect(policy, kind)
    if reason is None:
        return []
    return [warn(path, value, f"but has no effect: {reason}", "remove it", "replicas", "topology")]


def _unavailable(path: str, limit: Limit, policy: FailurePolicy, kind: FaultKind) -> Iterator[SpecFinding]:
    if limit == "any":
        return
    hit = kind in ("crash", "hang", "partition", "split", "power-loss")
    if (hit or kind == "stop") and not policy.replicas:
        reason = "but there is no replica that could take over, so writes stop until the node is back"
        yield refuse(
            path, limit, reason, "use any, or 1 or more replicas with topology sentinel or cluster", "topology", "replicas"
        )
    elif hit and not policy.fails_over:
        reason = "but a replication topology has no automatic failover, so writes stop until the node is back or you switch over"
        yield refuse(path, limit, reason, "use any, or topology sentinel or cluster", "topology")
    elif kind == "quorum" and policy.timing.topology == "cluster":
        reason = "but without most of the primaries there is no failover, so writes stop until they are back"
        yield refuse(path, limit, reason, "use any", "topology")
    elif (hit or kind in ("stop", "replica")) and not policy.writes_without(2 if kind == "split" else 1):
        yield _writes_wait(path, limit, policy, kind)
    elif limit == "bound" and policy.failover(kind) is None:
        yield refuse(path, limit, "but there is no formula for it", "write seconds, or any")
    elif hit and not isinstance(limit, str):
        yield from _too_soon(path, limit, policy, kind)


def _writes_wait(path: str, limit: Limit, policy: FailurePolicy, kind: FaultKind) -> SpecFinding:
    """Refuse a limit that cannot be met because writes stay blocked until the missing nodes return."""
    if policy.writes == "wait-all":
        reason = f"but with {WRITES} wait-all no write is acknowledged until every replica is back"
        return refuse(path, limit, reason, f"use any, or {WRITES} plain", WRITES)
    if policy.lag is None:
        reason = "but the only replica is isolated with its primary, so there is no failover"
        return refuse(path, limit, reason, "use any, or 2 or more replicas", "replicas")
    who = "the primary" if kind == "replica" else "the new primary"
    reason = f"but {who} then has fewer than the {plural(policy.least, 'replica')} that it needs ({LEAST}) and refuses writes"
    return refuse(path, limit, f"{reason} until one is back", f"use any, {LEAST} 0, or more replicas", LEAST, "replicas")


def _too_soon(path: str, limit: float, policy: FailurePolicy, kind: FaultKind) -> Iterator[SpecFinding]:
    bound = policy.failover(kind)
    if bound is None or limit >= bound.high - ROUNDING:
        return
    timeout = TIMEOUTS[policy.timing.topology]
    least = math.ceil(bound.with_slack * 100 - ROUNDING) / 100
    yield refuse(
        path,
        limit,
        f"but taking over can need {bound.high:g} s ({bound.formula})",
        f"use bound, {least:g} or more, or a smaller {timeout}",
        timeout,
    )


def _lost(path: str, budget: Budget, policy: FailurePolicy, kind: FaultKind) -> Iterator[SpecFinding]:
    """Check a loss budget. Yields at most one finding: losses in a failover take precedence over those on disk."""
    if budget == "any":
        return
    for rule in (_lost_in_flight, _lost_while_cut_off, _lost_in_memory):
        found = rule(path, budget, policy, kind)
        if found is not None:
            yield found
            return


def _lost_in_flight(path: str, budget: float, policy: FailurePolicy, kind: FaultKind) -> SpecFinding | None:
    if budget or not policy.in_flight or kind not in ("crash", "hang", "power-loss"):
        return None
    reason = "but replication is asynchronous: the last writes that a primary acknowledged may not have reached who takes over"
    remedy = f"use for example {REPLICATION_IN_FLIGHT:g} (second of writes), or {WAITING}"
    return refuse(path, budget, reason, remedy, WRITES, "topology", "replicas")


def _lost_while_cut_off(path: str, budget: float, policy: FailurePolicy, kind: FaultKind) -> SpecFinding | None:
    if kind not in ("partition", "split") or not policy.in_flight or (kind == "split" and policy.replicas < 2):
        return None
    limit = policy.isolated_seconds if kind == "partition" else policy.isolated_with_replica_seconds
    if limit is not None and budget >= limit - ROUNDING:
        return None
    least = f"{limit:g} or more" if limit is not None else "any"
    acknowledges = f"an isolated primary acknowledges writes for up to {limit:g} s" if limit is not None else ""
    if kind == "split":
        reason = (
            f"but {acknowledges}, and the failover loses them"
            if acknowledges
            else "but a replica that is isolated with its primary confirms writes, so a lag limit does not stop them"
        )
        return refuse(path, budget, reason, f"use {least}, or {WAITING}", WRITES, "replicas")
    if limit is None:
        reason = "but nothing stops an isolated primary, and all writes that it acknowledges until it is connected again are lost"
        limited = f"{LEAST} 1" + (" and 2 or more replicas" if policy.replicas == 1 else "")
        return refuse(path, budget, reason, f"use any, {limited}, or {WAITING}", WRITES, LEAST, "replicas")
    reason = f"but {acknowledges}, and the failover loses them"
    price = (
        f"; with 1 replica {LEAST} 1 is no way out: it stops all writes whenever that replica is away"
        if policy.replicas == 1 and policy.lag is None
        else ""
    )
    return refuse(path, budget, reason, f"use {least}, or {WAITING}{price}", WRITES, LEAST, LAG)


def _lost_in_memory(path: str, budget: float, policy: FailurePolicy, kind: FaultKind) -> SpecFinding | None:
    """Check a loss budget against what a server loses when it restarts from its own files."""
    comes_back = kind == "restart" or (kind == "crash" and not policy.fails_over)
    persistence = "persistence.policy"
    if kind == "stop" and not (policy.aof or policy.rdb or policy.replicas):
        reason = "but with persistence.policy none a node that stops forgets everything"
        return refuse(path, budget, reason, "use any, or persistence.policy aof, rdb or both", persistence)
    costs = policy.lost_without_power if kind == "power-loss" else policy.lost_when_killed if comes_back else 0.0
    if costs == "any":
        if not policy.aof:
            since = "everything since the last save point" if policy.rdb else "everything"
            reason = f"but without AOF {since} is lost"
            return refuse(path, budget, reason, "use any, or persistence.policy aof or both", persistence)
        reason = "but with fsync no it is the kernel's decision when writes reach the disk, mostly within 30 s"
        return refuse(path, budget, reason, f"use any, or {FSYNC} always or everysec", FSYNC, persistence)
    if budget >= costs:
        return None
    where = "are not on the disk yet" if kind == "power-loss" else "may wait in the server's own memory while a sync runs"
    reason = f"but with fsync everysec up to {EVERYSEC:g} s of acknowledged writes {where}"
    return refuse(path, budget, reason, f"use {EVERYSEC:g} or more, or {FSYNC} always", FSYNC, persistence)


def _two_primaries(limit: Limit | None, policy: FailurePolicy) -> Iterator[SpecFinding]:
    path = "objectives.two_primaries"
    if limit is None or limit == "any":
        return
    if not policy.fails_over:
        if limit == "bound":
            yield refuse(
                path, limit, "but there is no formula without automatic failover", "use 0, or any", "topology", "replicas"
            )
        return
    stops = policy.isolated_seconds
    if stops is None and (limit == "bound" or policy.writes == "plain"):
        limited = f"{LEAST} 1" + (" and 2 or more replicas" if policy.replicas == 1 else "")
        reason = "but nothing stops an isolated primary from acknowledging writes"
        yield refuse(path, limit, reason, f"use any, or {limited}", LEAST, "replicas", "topology")
    elif stops is not None and not isinstance(limit, str) and policy.writes == "plain" and limit < stops - ROUNDING:
        reason = f"but an isolated primary acknowledges writes for up to {stops:g} s"
        yield refuse(path, limit, reason, f"use bound, or {stops:g} or more", LEAST, LAG, *TIMEOUTS.values())


def _others(limit: Budget | None, policy: FailurePolicy) -> Iterator[SpecFinding]:
    path = "objectives.others_unavailable"
    if limit is None or limit == "any":
        return
    if policy.timing.topology != "cluster":
        yield warn(path, limit, "but has no effect: there is one shard", "remove it", "topology")
    elif policy.full_coverage and limit < FULL_COVERAGE_SECONDS:
        reason = "but with cluster.full_coverage all shards stop while one is down (0.8 to 1.3 s per failover measured)"
        yield refuse(path, limit, reason, "use any, or cluster.full_coverage false", "cluster.full_coverage")
