"""What a spec guarantees when something fails: how long writes stop, and which acknowledged writes can be lost.

The figures come from `FailurePolicy`, as do the objectives of drills and the tables of docs/guarantees.md.
"""

from dataclasses import asdict, dataclass

from topologies.spec.default_objectives import policy_of
from topologies.spec.failure_policy import EVERYSEC, FailurePolicy
from topologies.spec.fields.stack import Spec

IN_FLIGHT = "writes that had not reached the new primary are lost (milliseconds)"


@dataclass(frozen=True)
class Guarantees:
    """One sentence for each kind of failure."""

    server_killed: str
    machine_loses_power: str
    primary_cut_off: str
    writes_stop: str

    def as_data(self) -> dict[str, str]:
        return asdict(self)


def guarantees(spec: Spec) -> Guarantees:
    """The guarantees of a valid spec."""
    policy = policy_of(spec)
    return Guarantees(
        server_killed=_server_killed(policy),
        machine_loses_power=_machine_loses_power(policy),
        primary_cut_off=_primary_cut_off(policy),
        writes_stop=_writes_stop(policy),
    )


def _server_killed(policy: FailurePolicy) -> str:
    if policy.aof and not policy.fails_over_at_once:
        kept = "nothing is lost"
        if policy.fsync == "everysec":
            kept += f" (on a slow disk up to {EVERYSEC:g} s of writes)"
        return f"if it comes back {kept}, else {IN_FLIGHT}" if policy.fails_over else kept
    if policy.fails_over:
        return IN_FLIGHT
    if policy.replicas:
        return "the primary stays down, its replicas keep what they received; switching over is up to you"
    return "all writes since the last save point are lost" if policy.rdb else "everything is lost"


def _machine_loses_power(policy: FailurePolicy) -> str:
    if policy.aof:
        return {
            "always": IN_FLIGHT if policy.in_flight else "nothing is lost",
            "everysec": f"up to {EVERYSEC:g} s of writes are lost",
            "no": "writes that the kernel had not flushed are lost, usually up to 30 s",
        }[policy.fsync]
    return "all writes since the last save point are lost" if policy.rdb else "everything is lost"


def _primary_cut_off(policy: FailurePolicy) -> str:
    """A primary that still has its clients but no contact with the other nodes."""
    limit = policy.isolated_seconds
    if limit is not None:
        lost = "what it acknowledged until then can be lost" if policy.fails_over else "nothing is lost"
        return f"it refuses writes after {limit:g} s, {lost}"
    if policy.fails_over:
        return "it continues, and every write that it acknowledges until it is connected again is lost"
    return "it stays the only primary, nothing is lost" if policy.replicas else "it continues alone, there are no replicas"


def _writes_stop(policy: FailurePolicy) -> str:
    where = "to one shard " if policy.timing.topology == "cluster" and not policy.full_coverage else ""
    if bound := policy.failover("crash"):
        return f"writes {where}stop for at most {round(bound.with_slack, 2):g} s when a primary is killed"
    if policy.fails_over:
        return f"writes {where}stop until a killed primary is back, because its successor has too few replicas without it"
    if policy.replicas:
        return "writes stop until the primary is back or you switch over"
    return "reads and writes stop until the node is back"
