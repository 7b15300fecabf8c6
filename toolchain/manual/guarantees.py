"""Writes docs/guarantees.md from the code that sets the objectives of drills: make generate"""

from collections.abc import Mapping
from pathlib import Path
from string import Template
from typing import Any, get_args

from toolchain.manual.markdown import table
from topologies.endpoint.bounds import NOTICE_SECONDS, cut_off_seconds
from topologies.paths import PROJECT_FOLDER
from topologies.plan.objectives_view import kinds
from topologies.spec.default_objectives import OTHERS_SECONDS, REDUNDANCY_SECONDS, objectives_of, policy_of
from topologies.spec.failover_time import SLACK, FaultKind, cluster_recovery_bound
from topologies.spec.failure_policy import REPLICATION_IN_FLIGHT
from topologies.spec.fields.stack import Spec

PAGE = PROJECT_FOLDER / "docs" / "guarantees.md"
TEMPLATE = Path(__file__).with_name("guarantees.md.in")
NO_BOUND = "no bound"
IMPOSSIBLE = "–"
TIMEOUTS = (2, 5, 15)

FAULTS: Mapping[FaultKind, str] = {
    "crash": "the primary dies and stays away",
    "hang": "it stops answering",
    "partition": "it is cut off from the other nodes, with its clients",
    "split": "it is cut off together with a replica, which confirms its writes",
    "power-loss": "its machine fails, and what was not synced is gone",
    "restart": "it dies and comes back by itself",
    "stop": "it is stopped cleanly, and hands over if it has a replica",
    "switchover": "a replica takes over as planned",
    "replica": "a replica fails",
    "quorum": "too many sentinels or primaries fail for a failover",
    "disk": "the disk is full",
    "slow": "the network is slow or drops packets",
    "data-loss": "all copies are gone, and a backup brings them back",
}


def spec(topology: str, **fields: Any) -> Spec:
    return Spec.model_validate({"topology": topology, **fields})


STACKS = {
    "standalone": spec("standalone"),
    "replication": spec("replication"),
    "sentinel": spec("sentinel"),
    "sentinel, 1 replica": spec("sentinel", replicas=1),
    "cluster": spec("cluster"),
    "sentinel, `wait-all`": spec("sentinel", objectives={"writes": "wait-all"}),
    "cluster, `wait-all`": spec("cluster", objectives={"writes": "wait-all"}),
}
PERSISTENCE: Mapping[str, Mapping[str, Any]] = {
    **{f"`aof` or `both`, fsync `{fsync}`": {"aof": {"fsync": fsync}} for fsync in ("always", "everysec", "no")},
    "`rdb`": {"policy": "rdb"},
    "`none`": {"policy": "none"},
}


def seconds(value: float | str | None) -> str:
    if value is None or isinstance(value, str):
        return NO_BOUND
    return f"{round(value, 2):g} s" if value else "0"


def lost(stack: Spec, kind: FaultKind) -> str:
    return seconds(objectives_of(stack).lost[kind]) if kind in kinds(policy_of(stack)) else IMPOSSIBLE


def unavailable(stack: Spec, kind: FaultKind) -> str:
    policy, limit = policy_of(stack), objectives_of(stack).unavailable[kind]
    if kind not in kinds(policy):
        return IMPOSSIBLE
    bound = policy.failover(kind)
    return seconds(bound.with_slack if limit == "bound" and bound else limit)


def formula(stack: Spec, kind: FaultKind) -> str:
    bound = policy_of(stack).failover(kind)
    return bound.formula if bound else NO_BOUND


def timeout_row(timeout: int) -> list[str]:
    sentinel = spec("sentinel", sentinel={"down_after_seconds": timeout}, replication={"max_lag_seconds": timeout})
    cluster = spec("cluster", cluster={"node_timeout_seconds": timeout})
    return [
        seconds(timeout),
        unavailable(sentinel, "crash"),
        unavailable(sentinel, "hang"),
        lost(sentinel, "partition"),
        unavailable(cluster, "crash"),
        lost(cluster, "partition"),
    ]


def page() -> str:
    """The text of the page."""
    faults = [kind for kind in get_args(FaultKind) if kind != "data-loss"]  # its limits are declared, not derived
    standalones = {name: spec("standalone", persistence=fields) for name, fields in PERSISTENCE.items()}
    own_faults: tuple[FaultKind, ...] = ("stop", "restart", "power-loss")
    sentinel, cluster = STACKS["sentinel"], STACKS["cluster"]
    recovery = cluster_recovery_bound(cluster.cluster.node_timeout_seconds)
    return Template(TEMPLATE.read_text()).substitute(
        faults=table(["kind of fault", "what happens"], ([f"`{kind}`", FAULTS[kind]] for kind in get_args(FaultKind))),
        lost=table(
            ["kind of fault", *STACKS], ([f"`{kind}`", *(lost(stack, kind) for stack in STACKS.values())] for kind in faults)
        ),
        unavailable=table(
            ["kind of fault", *STACKS],
            ([f"`{kind}`", *(unavailable(stack, kind) for stack in STACKS.values())] for kind in faults),
        ),
        persistence=table(
            ["`persistence.policy`", *(f"`{kind}`" for kind in own_faults)],
            ([name, *(lost(stack, kind) for kind in own_faults)] for name, stack in standalones.items()),
        ),
        timeout_rows="\n".join(f"| {' | '.join(timeout_row(timeout))} |" for timeout in TIMEOUTS),
        sentinel_crash=formula(sentinel, "crash"),
        sentinel_hang=formula(sentinel, "hang"),
        cluster_crash=formula(cluster, "crash"),
        valkey_crash=unavailable(spec("cluster", engine={"name": "valkey", "version": "9.1"}), "crash"),
        cluster_recovery=seconds(recovery.with_slack),
        cluster_recovery_formula=recovery.formula,
        sentinel_replicas=sentinel.replica_count,
        cluster_replicas=cluster.replica_count,
        endpoint_notice=seconds(NOTICE_SECONDS),
        endpoint_cut_off=seconds(cut_off_seconds(sentinel)),
        slack=f"{SLACK * 100:g} %",
        in_flight=seconds(REPLICATION_IN_FLIGHT),
        others=seconds(OTHERS_SECONDS),
        redundancy=seconds(REDUNDANCY_SECONDS),
    )


if __name__ == "__main__":
    PAGE.write_text(page())
