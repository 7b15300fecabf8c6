"""Returns the role of primary to a node of a plain replication: there, applications know the primary by its address alone."""

from topologies.health.diagnosing.problems import shape_problems
from topologies.health.observing.observation import Observation, observe_stack
from topologies.operations.switchover import switchover
from topologies.stack.inventory import Access, Inventory
from topologies.util.progress import Report


def sole_primary(observation: Observation) -> str | None:
    """The primary of a stack without shards; None when there is none, or more than one."""
    primaries = [node.name for node in observation.nodes if node.is_primary]
    return primaries[0] if len(primaries) == 1 else None


def can_take_back(observation: Observation, inventory: Inventory, name: str) -> bool:
    """Whether `name` is a replica in sync with the primary, so that a switchover to it loses nothing. Pure."""
    primary = sole_primary(observation)
    if primary is None or observation.closed_nodes or name not in {node.name for node in inventory.data_nodes}:
        return False
    link = observation.of(name).replication
    follows = link is not None and link.link_up and link.primary_address == inventory.node(primary).address
    return follows and not any({name, primary} & {*problem.nodes} for problem in shape_problems(observation, inventory))


def hand_back(access: Access, name: str, report: Report) -> str | None:
    """Make `name` the primary again, if it can be without loss; returns the primary after that. Raises as a switchover does."""
    observation = observe_stack(access)
    if not can_take_back(observation, access.inventory, name):
        return sole_primary(observation)
    done = switchover(access, to=name)
    report(f"{name} took the role of primary back from {done.old} in {done.took_seconds:.2f} s: applications have its address")
    return name


def node_to_publish(access: Access, published: str | None, report: Report) -> str:
    """The node that the URL leads to after an update: the `published` one if it can be primary, else the one that is."""
    names = [node.name for node in access.inventory.data_nodes]
    if published in names:
        return hand_back(access, str(published), report) or str(published)
    return sole_primary(observe_stack(access)) or names[0]
