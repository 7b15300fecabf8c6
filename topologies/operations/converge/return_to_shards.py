"""Returns nodes of a cluster to the shards for which they were made.

The cluster moves replicas to primaries that have lost theirs (`cluster-allow-replica-migration`), and never back. Their own
shard then has too few, and two copies of a shard may share a Docker host.
"""

from topologies.docker.containers.node_containers import Containers
from topologies.errors import CheckFailed
from topologies.health.diagnosing.preconditions import require_working_nodes
from topologies.health.observing.observation import Observation, observe_fleet
from topologies.health.observing.shards import live_shard_of, live_shards
from topologies.operations.converge.converge import reach_shape
from topologies.operations.converge.wait_until_settled import await_agreement
from topologies.operations.switchover import switchover
from topologies.servers.node_connections import Fleet
from topologies.stack.inventory import Access, Inventory
from topologies.util.progress import Report

MOST_ROUNDS = 5
"""Replicas return, then own replicas take over from primaries of other shards, which return, too."""


def return_to_shards(access: Access, report: Report = print) -> None:
    """Raises CheckFailed when the stack is not as declared before or after a step, or when nodes do not stay there."""
    inventory = access.inventory
    containers = Containers(inventory)
    with Fleet(access) as fleet:
        for _ in range(MOST_ROUNDS):
            observation = observe_fleet(fleet, inventory)
            if not (steps := next_returns(observation, inventory)):
                return
            require_working_nodes(observation, inventory)
            for node, primary in steps.items():
                if primary is None:
                    switchover(access, to=node, report=report)
                else:
                    _follow(fleet, node, primary, report)
            if problem := await_agreement(fleet, containers, report):
                raise CheckFailed("the stack is not as declared after nodes have returned to their shards: ", problem)
    raise CheckFailed(f"{', '.join(steps)} did not stay in the shards for which they were placed; somebody else moves replicas")


def return_spare_replicas(access: Access, observation: Observation, report: Report) -> None:
    """Return the replicas that shards have too many, one by one; no primary changes.

    `observation` is that of a stack which has reached its shape. Raises what `reach_shape` raises.
    """
    with Fleet(access) as fleet:
        for _ in access.inventory.data_nodes:
            if (step := next_spare_return(observation, access.inventory)) is None:
                return
            _follow(fleet, *step, report)
            _, observation = reach_shape(fleet, access, report)


def _follow(fleet: Fleet, node: str, primary: str, report: Report) -> None:
    fleet.links[node].ensure_ours()
    fleet.links[node].ask("CLUSTER", "REPLICATE", str(fleet.links[primary].ask("CLUSTER", "MYID")))
    report(f"{node} becomes a replica of {primary} again")


def next_spare_return(observation: Observation, inventory: Inventory) -> tuple[str, str] | None:
    """A moved replica whose present shard has too many, and the primary of its own shard. Pure."""
    for name, primary in next_returns(observation, inventory).items():
        if primary and len(live_shard_of(observation, inventory, name).replicas) > inventory.replicas:
            return name, primary
    return None


def next_returns(observation: Observation, inventory: Inventory) -> dict[str, str | None]:
    """Replicas that are in another shard than their own, with the primary of their own. Pure.

    They return at the same time: while a shard has no replica at all, the cluster gives it one by itself. Without a primary, a
    node is a replica to promote, because the primary of its shard belongs to another one.
    """
    if inventory.topology != "cluster":
        return {}
    shards, own = live_shards(observation, inventory), {node.name: node.shard for node in inventory.data_nodes}
    returning: dict[str, str | None] = {
        name: shards[own[name]].primary for shard in shards.values() for name in shard.replicas if own[name] != shard.number
    }
    if returning:
        return {name: primary for name, primary in returning.items() if primary}
    foreign = [shard for shard in shards.values() if shard.primary and own[shard.primary] != shard.number]
    return {name: None for shard in foreign for name in shard.replicas[:1]}
