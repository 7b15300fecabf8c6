"""Finds states in which every node works, but the stack would not survive a fault that its spec promises to survive. Pure.

These problems do not keep `up` from restarting nodes, so they are not among the `shape_problems`.
"""

from collections.abc import Iterator

from topologies.health.diagnosing.hosts import majority_warnings, shared_hosts, voting_primaries
from topologies.health.diagnosing.problem_kinds import ProblemKind
from topologies.health.diagnosing.problem_types import PlainProblem, Problem
from topologies.health.observing.observation import Observation, declared_min_replicas
from topologies.health.observing.shards import live_shards
from topologies.health.observing.slots import ClusterSlots, cluster_slots
from topologies.remedies import Message, as_message
from topologies.spec.majority_after_loss import survives_any_host, survives_loss
from topologies.stack.inventory import Inventory
from topologies.util.plural import plural

WHY_THREE = "a failover needs the votes of more than half of them, so the loss of one primary would stop the whole cluster"


def lacks_voters(inventory: Inventory, owners: int) -> bool:
    """Whether a cluster with replicas cannot fail over when so many primaries own slots. Other primaries do not vote."""
    return bool(inventory.replicas) and not survives_loss(owners, 1)


def failover_problems(observation: Observation, inventory: Inventory) -> Iterator[Problem]:
    """Why a cluster that serves all its slots would not take writes again after the loss of a primary."""
    if inventory.topology != "cluster":
        return
    slots = cluster_slots(observation, inventory)
    if slots.unserved or sum(bool(view.others) for view in slots.views.values()) < len(inventory.data_nodes):
        return  # other problems name the cause, and no slot or replica can move until all nodes are members
    voters = voting_primaries(observation)
    if lacks_voters(inventory, len(voters)):
        text = f"slots are owned by only {plural(len(voters), 'shard')}, and {WHY_THREE}"
        yield PlainProblem(ProblemKind.TOO_FEW_VOTERS, voters, text)
    for shard in live_shards(observation, inventory).values():
        owners = tuple(name for name in voters if name in shard.primaries)
        if len(owners) > 1 and not slots.claimed_twice:
            text = f"{' and '.join(owners)} of shard {shard.number} each own slots, so none can be a replica of another"
            yield PlainProblem(ProblemKind.SPLIT_SHARD, owners, text)
    yield from _too_few_replicas(slots, voters)


def _too_few_replicas(slots: ClusterSlots, primaries: tuple[str, ...]) -> Iterator[Problem]:
    """Shards that have lost a replica to another shard, and that need it to take writes, now or after a failover."""
    inventory = slots.inventory
    needed = int(declared_min_replicas(inventory))
    for name in primaries:
        count = len(slots.replicas_of(name))
        if 0 < count < inventory.replicas and count <= needed:
            who = "it refuses writes" if count < needed else "its successor would refuse writes"
            text = (
                f"{name} has {count} of {plural(inventory.replicas, 'replica')} and replication.min_replicas_to_write is "
                f"{needed}, so {who}"
            )
            yield PlainProblem(ProblemKind.TOO_FEW_REPLICAS, (name,), text)


def host_loss_problems(observation: Observation, inventory: Inventory) -> Iterator[Problem]:
    """Why the loss of one Docker host would stop a cluster whose nodes all work, as far as `hosts spread` can prevent that."""
    if inventory.topology != "cluster" or not inventory.replicas:
        return
    warnings: list[str | Message] = []
    if survives_any_host(len(voting_primaries(observation)), len(inventory.docker_hosts)):
        warnings += majority_warnings(observation, inventory)
    shards = live_shards(observation, inventory).values()
    if any(len({inventory.node(name).docker_host for name in shard.nodes}) == 1 for shard in shards):
        warnings += shared_hosts(observation, inventory)
    yield from (PlainProblem(ProblemKind.HOST_LOSS, (), as_message(warning).reason) for warning in warnings)
