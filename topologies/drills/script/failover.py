"""Whether a failover can come while some nodes are away, and whether it is complete."""

from collections.abc import Collection

from topologies.drills.defaults import KEY_PREFIX
from topologies.drills.faults.targets import Roles
from topologies.drills.steady_state import accepts_writes
from topologies.health.observing.observation import observe_stack
from topologies.stack.inventory import Access


def why_no_failover(roles: Roles, away: Collection[str], has_lost_primary: bool) -> str | None:
    """None if the remaining nodes will replace every primary that is away, or have done so. Pure."""
    inventory = roles.inventory
    if inventory.topology not in ("sentinel", "cluster"):
        remedy = "; switchover() promotes a replica" if inventory.topology == "replication" else ""
        return f"a {inventory.topology} topology has no automatic failover{remedy}"
    if not has_lost_primary:
        return "no fault has taken a primary away"
    voters = roles.group("voters")
    needed = max(len(voters) // 2 + 1, inventory.sentinel.quorum if inventory.sentinel else 0)
    if (left := sum(voter.name not in away for voter in voters)) < needed:
        return f"it needs {needed} of {len(voters)} votes, and {left} are left"
    followers = inventory.declared.replication.min_replicas_to_write
    for shard in (shard for shard, name in roles.primaries.items() if name in away):
        if sum(node.name not in away for node in roles.in_shard("replica", shard)) <= followers:
            return f"shard {shard} has too few replicas left"
    return None


def failover_problem(access: Access, away: Collection[str]) -> str | None:
    """What is missing until all remaining nodes agree on primaries that accept writes."""
    gone = {node.address for node in access.inventory.nodes if node.name in away}
    inventory = access.inventory.model_copy(update={"nodes": tuple(n for n in access.inventory.nodes if n.name not in away)})
    for state in observe_stack(access.model_copy(update={"inventory": inventory})).nodes:
        if not state.reachable:
            return f"{state.name} does not answer"
        if (view := state.cluster) and (not view.state_ok or any(line.slots and line.address in gone for line in view.others)):
            return f"{state.name} knows no new primary"
        if state.sentinel:
            primary = inventory.at(state.sentinel.watched.address) if state.sentinel.watched else None
            if primary is None:
                return f"{state.name} names no new primary"
            if not accepts_writes(access, primary, f"{KEY_PREFIX}:probe"):
                return f"{primary.name} accepts no writes"
    return None
