"""Compares what was measured with the objectives of the stack, which `topologies.spec.objectives` defines."""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from math import inf
from typing import Any

from pydantic import ValidationError

from topologies.drills.judge.verdict import ObjectiveResult, Verdict
from topologies.errors import InvalidInput
from topologies.spec.default_objectives import default_objectives
from topologies.spec.failover_time import FaultKind, Timing
from topologies.spec.failure_policy import FailurePolicy
from topologies.spec.fields.backup import BackupObjectives, BackupSettings
from topologies.spec.objectives import Budget, Limit, Objectives
from topologies.stack.inventory import Inventory
from topologies.util.plural import plural


def policy_of(inventory: Inventory, waits: bool = False) -> FailurePolicy:
    """The policy of a stack. `waits`: the clients wait for every replica, even if the spec does not say so."""
    persistence = inventory.spec.get("persistence", {})
    replication = inventory.spec.get("replication", {})
    declared: Any = inventory.spec.get("objectives")
    backups = backup_objectives(inventory)
    timing = Timing(
        topology=inventory.topology,
        engine=inventory.engine.name,
        engine_major=int(inventory.engine.version.partition(".")[0]),
        node_timeout=inventory.cluster.node_timeout_ms / 1000 if inventory.cluster else None,
        down_after=inventory.sentinel.down_after_ms / 1000 if inventory.sentinel else None,
    )
    return FailurePolicy(
        timing=timing,
        replicas=inventory.replicas,
        aof=persistence.get("policy", "aof") in ("aof", "both"),
        fsync=persistence.get("aof", {}).get("fsync", "everysec"),
        lag=replication.get("max_lag_seconds", 10) if replication.get("min_replicas_to_write", 0) else None,
        least=replication.get("min_replicas_to_write", 0) or 1,
        rdb=persistence.get("policy", "aof") in ("rdb", "both"),
        full_coverage=inventory.cluster is not None and inventory.cluster.full_coverage,
        writes="wait-all" if waits else (declared.get("writes") if isinstance(declared, Mapping) else None) or "plain",
        backup_age=backups.rpo_seconds,
        backup_return=backups.rto_seconds,
        failover_on_crash=replication.get("failover_on_crash", False),  # earlier releases deployed stacks without it
        sentinels=len(inventory.sentinels),
    )


def backup_objectives(inventory: Inventory) -> BackupObjectives:
    """What the spec of a stack promises about its backups."""
    return BackupSettings.model_validate(inventory.spec.get("backup", {})).objectives


def objectives_of(inventory: Inventory, drill: Objectives | None = None, waits: bool = False) -> Objectives:
    """The objectives in force: those of the spec, else those of the `drill`, else the defaults.

    `waits`: the defaults are those for clients that wait for every replica. Raises InvalidInput if the spec's field is invalid.
    """
    try:
        declared = Objectives.model_validate(inventory.spec.get("objectives") or {})
    except ValidationError as error:
        problems = tuple(f"objectives.{'.'.join(map(str, e['loc']))}: {e['msg']}" for e in error.errors())
        raise InvalidInput(f"the objectives of stack {inventory.stack} are invalid", problems) from None
    defaults = default_objectives(policy_of(inventory, waits))
    return declared.with_defaults(drill.with_defaults(defaults) if drill is not None else defaults)


@dataclass(frozen=True)
class Measured:
    """The figures of one repetition; None where a figure is not known. Times in seconds.

    `lost` and `two_primaries` are lower bounds unless their `_is_complete` field is true.
    """

    kind: FaultKind
    unavailable: float | None
    still_refusing: float
    """For how long a shard had refused writes when the load ended; 0 if all shards accepted them."""
    others: int
    """How many shards the fault was not aimed at."""
    others_gap: float | None
    """Longest time without an acknowledged write on these shards."""
    lost: int
    lost_span: float
    lost_is_complete: bool
    two_primaries: float
    two_primaries_is_complete: bool
    redundancy: float | None
    lost_open_end: str | None = None
    """Why the loss may be longer than `lost_span`, although every write was read back."""
    stalled: float = 0.0
    """For how long the machine stalled during the load."""
    copies_waited: float = 0.0
    """Upper bound of the time spent waiting for a CPU until all replicas were in sync. Full syncs are CPU-heavy.

    It covers all processes of the machine, so it excuses a delay of at most the limit itself.
    """


def compare_with_objectives(
    objectives: Objectives, policy: FailurePolicy | None, measured: Measured
) -> tuple[ObjectiveResult, ...]:
    """The results of all objectives that apply to the kind of fault."""
    results = (
        _compare_unavailable(objectives, policy, measured),
        _compare_others(objectives, measured),
        _compare_lost(objectives, measured),
        _compare_two_primaries(objectives, policy, measured),
        _compare_seconds("redundancy", "time to full redundancy", objectives.redundancy, measured.redundancy),
    )
    return tuple(_void_if_delayed(one, measured) for one in results if one is not None)


def _verdict(limit: float, measured: float | None, is_complete: bool = True) -> Verdict:
    """Judge a figure: above its limit it is always a miss; within it, a pass only if the measurement is complete."""
    if measured is None:
        return Verdict.UNKNOWN
    if measured > limit:
        return Verdict.FALSE
    return Verdict.TRUE if is_complete else Verdict.UNKNOWN


def _void_if_delayed(result: ObjectiveResult, measured: Measured) -> ObjectiveResult:
    """Turn a missed time limit into unknown if a stall of the machine can explain it. Lost writes always count."""
    if result.name == "lost" or result.verdict is not Verdict.FALSE or result.measured is None:
        return result
    limit = result.limit_seconds or 0.0
    delay, reason = measured.stalled, f"the machine stalled for {measured.stalled:.3f} s"
    if result.name == "redundancy" and (waited := min(measured.copies_waited, limit)) > delay:
        delay, reason = waited, f"copies of the data may have waited {waited:.3f} s for a CPU"
    if result.measured - limit > delay:
        return result
    return replace(result, verdict=Verdict.UNKNOWN, text=f"{result.text}; but {reason}, so this proves nothing", stalled=delay)


def _seconds(value: float | None) -> str:
    return "not known" if value is None else f"{value:.3f} s"


def _compare_unavailable(objectives: Objectives, policy: FailurePolicy | None, measured: Measured) -> ObjectiveResult:
    limit = objectives.unavailable.get(measured.kind, "any")
    name, value = "unavailable", measured.unavailable
    if measured.still_refusing:
        text = f"a shard still refused writes when the load ended, for {measured.still_refusing:.3f} s"
        return ObjectiveResult(name, "recovers", None, measured.still_refusing, Verdict.FALSE, text)
    text = f"writes stopped for {_seconds(value)}"
    if limit == "any":
        return ObjectiveResult(name, "measured only", None, value, _verdict(inf, value), text)
    if limit == "bound":
        bound = policy.failover(measured.kind) if policy else None
        if bound is None:
            reason = f"there is no bound for {measured.kind} on {policy.timing.topology if policy else 'this target'}"
            return ObjectiveResult(name, "bound", None, value, Verdict.UNKNOWN, reason)
        limit = bound.with_slack
        allowed = f"{limit:.2f} s ({bound.formula}, plus 10 %)"
    else:
        allowed = f"{limit:g} s"
    return ObjectiveResult(name, allowed, limit, value, _verdict(limit, value), f"{text}; allowed: {allowed}")


def _compare_others(objectives: Objectives, measured: Measured) -> ObjectiveResult | None:
    if not measured.others:
        return None
    return _compare_seconds("others-unavailable", "gap on shards not hit", objectives.others_unavailable, measured.others_gap)


def _compare_lost(objectives: Objectives, measured: Measured) -> ObjectiveResult:
    budget = objectives.lost.get(measured.kind, 0.0)
    text = f"{plural(measured.lost, 'acknowledged write')} lost"
    if measured.lost:
        text += f", {'at least ' if measured.lost_open_end else ''}{measured.lost_span:.2f} s of writes"
    if budget not in ("any", 0):
        text += f"; allowed: {budget:g} s"
    if measured.lost_open_end:
        text += f"; {measured.lost_open_end}"
    is_complete = measured.lost_is_complete
    if not is_complete:
        text += "; not every acknowledged write could be read back, so there may be more"
    count = float(measured.lost)
    if budget == "any":
        return ObjectiveResult("lost", "measured only", None, count, _verdict(inf, count, is_complete), text)
    if budget == 0:
        return ObjectiveResult("lost", "none", 0.0, count, _verdict(0, count, is_complete), text)
    verdict = _verdict(budget, measured.lost_span, is_complete and not measured.lost_open_end)
    return ObjectiveResult("lost", f"{budget:g} s of writes", budget, measured.lost_span, verdict, text)


def _compare_two_primaries(objectives: Objectives, policy: FailurePolicy | None, measured: Measured) -> ObjectiveResult | None:
    limit = objectives.two_primaries
    if limit == "bound":
        limit = policy.isolated_seconds if policy else None
    is_complete = measured.two_primaries_is_complete
    return _compare_seconds("two-primaries", "two primaries at once", limit, measured.two_primaries, is_complete)


def _compare_seconds(
    name: str, what: str, limit: Limit | Budget | None, value: float | None, is_complete: bool = True
) -> ObjectiveResult | None:
    if limit is None or isinstance(limit, str):
        return None
    text = f"{what}: {_seconds(value)}; allowed: {limit:g} s"
    return ObjectiveResult(name, f"{limit:g} s", limit, value, _verdict(limit, value, is_complete), text)
