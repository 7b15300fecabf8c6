"""Decides whether a comparison has become worse than it was. Pure."""

import statistics
from collections.abc import Mapping

from bench.comparison import Comparison

TOLERANCE = 1.25
WORST_ROUNDS: Mapping[str, Mapping[float, float]] = {
    "first pulumi up, next to docker run": {1: 1.93},
    "first pulumi up, next to a minimal Pulumi program": {1: 1.04},
    "unchanged make up, next to the unchanged minimal program": {1: 2.71},
    "reboot: no writes, next to the floor": {1: 1.63},
    "CPU time of an idle cluster node in a minute, next to a plain server": {1: 2.92},
    "`cli PING`, next to 0.9.0": {1: 0.48},
    "`connection --url`, next to 0.9.0": {1: 0.51},
    "`status`, next to 0.9.0": {1: 1.14},
    "`ls`, next to 0.9.0": {1: 0.94},
    "`drift`, next to 0.9.0": {1: 0.81},
    "`logs`, next to 0.9.0": {1: 0.66},
    "`backup create`, next to 0.9.0": {1: 0.59},
    "`backup list`, next to 0.9.0": {1: 0.67},
    "`restore`, next to 0.9.0": {1: 0.81},
    "status, next to its floor": {1: 2.21},
    "status, next to redis-cli --cluster check": {1: 10.8},
    "a cluster sandbox is ready, next to docker run and redis-cli": {1: 1.10},
    "reset after a crash and its failover": {1: 1.5},
    "`restore` until writes, next to restic plus loading": {1: 3.37, 10: 1.46},
    "`restore` until writes on three hosts, next to one host": {1: 1.74},
    "`backup create`, verified, next to a restore until loaded": {1: 3.67, 10: 3.22},
    "part: storing, next to restic with a file": {1: 2.02},
    "p99 of clients during `backup create`, next to the time without": {1: 1.93, 10: 4.30},
    "moving slots key by key on redis-8.0, next to that floor": {1: 0.43},
    "moving slots key by key on redis-8.0: p99, next to that floor or redis-cli": {1: 1.97, 10: 3.62},
    "moving slots key by key on valkey-8.1, next to that floor": {1: 0.45},
    "moving slots key by key on valkey-8.1: p99 of clients": {1: 4.36, 10: 4.07},
    "moving slots atomically on redis-8.8, next to redis-cli": {1: 19.8, 10: 13.9},
    "moving slots atomically on valkey-9.1, next to redis-cli": {1: 12.9, 10: 7.82},
    "migrating small values": {1: 1.31, 10: 1.19},
    "migrating large values": {1: 1.46, 10: 1.50},
    "migrating mixed values": {1: 2.75, 10: 2.63},
    # Another row of the same work has the record.
    **{f"moving slots key by key on {engine}, next to redis-cli": {} for engine in ("redis-8.0", "valkey-8.1")},
    "moving slots key by key on redis-8.0: p99 of clients": {},
    # These miss their target, and no ratio is on record.
    **{f"p99 of the source's clients, {kind} values, next to that before": {} for kind in ("small", "large", "mixed")},
}
"""The worst of `Comparison.judged` in a reference run, by name and `--scale`. Only an improvement changes an entry."""


def has_regressed(comparison: Comparison, scale: float) -> bool | None:
    """Compare the median with the record; None if there is none for this scale. What is not listed must meet its target."""
    if comparison.name not in WORST_ROUNDS:
        return not comparison.is_met
    worst = WORST_ROUNDS[comparison.name].get(scale)
    if worst is None:
        return None
    median = statistics.median(comparison.judged)
    return median < worst / TOLERANCE if comparison.more_is_better else median > worst * TOLERANCE
