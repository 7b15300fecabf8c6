"""Sentinels: their number, quorum and time-outs."""

from collections.abc import Iterator

from topologies.spec.fields.stack import Spec
from topologies.spec.problems import SpecFinding, refuse, warn

MIN_TIMEOUT_SECONDS = 0.5
SAFE_TIMEOUT_SECONDS = 2


def sentinels(spec: Spec) -> Iterator[SpecFinding]:
    """Number, quorum and time-outs of the sentinels."""
    if spec.topology != "sentinel":
        return
    sentinel = spec.sentinel
    count, quorum, majority = sentinel.count, sentinel.quorum, sentinel.count // 2 + 1
    if quorum > count:
        exist = "1 sentinel exists" if count == 1 else f"{count} sentinels exist"
        remedy = f"use 1 to {count}" if count > 1 else "use 1"
        yield refuse("sentinel.quorum", quorum, f"but only {exist}", remedy, "sentinel.count")
    elif quorum < majority:
        few = "a single sentinel" if quorum == 1 else f"{quorum} of {count} sentinels"
        yield warn(
            "sentinel.quorum",
            quorum,
            f"so {few} that cannot reach the primary can start a failover of a healthy one",
            f"use {majority}",
            "sentinel.count",
        )
    if count < 3:
        yield warn("sentinel.count", count, "but a failover needs a majority of all sentinels, so none may be down", "use 3 or 5")
    elif count % 2 == 0:
        yield warn("sentinel.count", count, f"but tolerates no more failures than {count - 1}", f"use {count - 1} or {count + 1}")
    yield from detection_time("sentinel.down_after_seconds", sentinel.down_after_seconds)
    if sentinel.failover_timeout_seconds < 2 * sentinel.down_after_seconds:
        yield warn(
            "sentinel.failover_timeout_seconds",
            sentinel.failover_timeout_seconds,
            f"but it takes {sentinel.down_after_seconds:g} s to notice a failure, so a failover may be given up half-way",
            f"use {int(2 * sentinel.down_after_seconds + 0.999)} or more",
            "sentinel.down_after_seconds",
        )


def detection_time(path: str, seconds: float) -> Iterator[SpecFinding]:
    """After how many seconds a silent node counts as failed, in a cluster too."""
    if seconds < MIN_TIMEOUT_SECONDS:
        yield refuse(
            path,
            seconds,
            "but nodes talk to each other only a few times a second, so healthy ones would be taken for dead",
            f"use {MIN_TIMEOUT_SECONDS:g} or more",
        )
    elif seconds < SAFE_TIMEOUT_SECONDS:
        yield warn(
            path, seconds, "so a slow command or a busy machine can start a failover", f"use {SAFE_TIMEOUT_SECONDS} or more"
        )
