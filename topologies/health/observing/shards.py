"""Which shard every data node is in now, and who is primary there. Pure.

`NodeEntry.shard`, `.role` and `.member` say what a node was made for. Failovers, switchovers and replicas that the cluster moves
put it elsewhere, so whatever acts on a shard of a running stack takes the shard's nodes from here.
"""

from collections import Counter
from collections.abc import Collection, Sequence
from dataclasses import dataclass, field

from topologies.health.observing.observation import ClusterView, Observation
from topologies.servers.replies import ClusterNode
from topologies.stack.inventory import Inventory, NodeEntry


@dataclass(frozen=True)
class LiveShard:
    """A shard as it is now; `nodes` are names in the order of the inventory, also of nodes that do not answer.

    `primaries` are the nodes that answer as its primary: one; none while a failover is due; several while they contradict each
    other.
    """

    number: int
    nodes: tuple[str, ...]
    primaries: tuple[str, ...]

    @property
    def primary(self) -> str | None:
        """The primary; None when there is none, or more than one."""
        return self.primaries[0] if len(self.primaries) == 1 else None

    @property
    def replicas(self) -> tuple[str, ...]:
        """All other nodes of the shard."""
        return tuple(name for name in self.nodes if name not in self.primaries)


def live_shards(observation: Observation, inventory: Inventory) -> dict[int, LiveShard]:
    """Every shard of the inventory by its number, with the nodes that it has now.

    The number of a shard is the one that most of its nodes were made for, and no two shards have the same. A node that nobody
    knows, and one that serves nothing and follows nobody, counts to the shard that it was made for.
    """
    if inventory.topology != "cluster":
        primaries = tuple(node.name for node in inventory.data_nodes if observation.of(node.name).is_primary)
        return {number: LiveShard(number, _names(inventory.data_nodes), primaries) for number in inventory.shards}
    groups = _groups(observation, inventory)
    numbers = _number(groups, inventory)
    shard_of = {name: numbers[group] for group in groups for name in group.nodes}
    members: dict[int, list[str]] = {number: [] for number in inventory.shards}
    for node in inventory.data_nodes:
        members[shard_of.get(node.name, node.shard)].append(node.name)
    shards = {}
    for number, nodes in members.items():
        leaders = [group.leader for group in groups if numbers[group] == number and group.leader]
        candidates = leaders or [name for name in nodes if name not in shard_of]
        shards[number] = LiveShard(number, tuple(nodes), tuple(name for name in candidates if observation.of(name).is_primary))
    return shards


def live_shard_of(observation: Observation, inventory: Inventory, name: str) -> LiveShard:
    """The shard that the data node called `name` is in now."""
    return next(shard for shard in live_shards(observation, inventory).values() if name in shard.nodes)


def _names(nodes: Collection[NodeEntry]) -> tuple[str, ...]:
    return tuple(node.name for node in nodes)


@dataclass(eq=False)
class _Group:
    """A primary and those that follow it; `leader` is None when the primary is no node of the stack any more."""

    leader: str | None = None
    serves: bool = False
    epoch: int = 0
    nodes: list[str] = field(default_factory=list)


def _groups(observation: Observation, inventory: Inventory) -> list[_Group]:
    """Primaries that serve slots or are followed: those that serve first, of these the highest epoch."""
    views = {node.name: view for node in inventory.data_nodes if (view := observation.of(node.name).cluster)}
    groups: dict[str, _Group] = {}
    for node in inventory.data_nodes:
        line = views[node.name].me if node.name in views else _as_others_see(node, views.values())
        if line is None:
            continue
        group = groups.setdefault(line.primary_id or line.node_id, _Group())
        group.nodes.append(node.name)
        if line.primary_id is None:
            group.leader, group.serves, group.epoch = node.name, bool(line.slots), line.config_epoch
    found = [group for group in groups.values() if group.serves or group.nodes != [group.leader]]
    return sorted(found, key=lambda group: (not group.serves, -group.epoch))


def _as_others_see(node: NodeEntry, views: Collection[ClusterView]) -> ClusterNode | None:
    """What most others say about a node that could not be asked; None when nobody knows it."""
    answering = {view.my_id for view in views}
    lines = [line for view in views for line in view.others if line.address == node.address and line.node_id not in answering]
    votes = Counter((line.node_id, line.primary_id) for line in lines)
    most = max(votes, key=lambda vote: votes[vote], default=None)
    return next((line for line in lines if (line.node_id, line.primary_id) == most), None)


def _number(groups: Sequence[_Group], inventory: Inventory) -> dict[_Group, int]:
    """The number of each group; groups that contradict each other share one."""
    made_for = {node.name: node.shard for node in inventory.data_nodes}
    votes = {group: Counter(made_for[name] for name in group.nodes) for group in groups}
    free = set(inventory.shards)
    numbers: dict[_Group, int] = {}

    def preference(choice: tuple[_Group, int]) -> tuple[bool, int, int, bool, int]:
        """Groups that serve slots first; then most votes, fewest other choices, and the number of the primary."""
        group, number = choice
        choices = len(free & votes[group].keys())
        return not group.serves, -votes[group][number], choices, number != made_for.get(group.leader or ""), number

    while choices := [(g, n) for g in groups if g not in numbers for n in votes[g] if n in free]:
        group, number = min(choices, key=preference)
        numbers[group] = number
        free.discard(number)
    moved = {name for group in groups for name in group.nodes}
    empty = sorted(free - {shard for name, shard in made_for.items() if name not in moved})
    for group in groups:
        if group not in numbers:
            numbers[group] = empty.pop(0) if empty else made_for[group.leader or group.nodes[0]]
    return numbers
