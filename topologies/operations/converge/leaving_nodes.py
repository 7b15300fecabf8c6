"""A change of topology on a running stack: which nodes leave, which replicas take over first, and what forbids it. Pure.

Roles and shards are those of the live servers: a node that leaves may be primary, and its replicas may have names of other
shards.
"""

from collections.abc import Collection, Mapping
from dataclasses import dataclass, field, replace

from topologies.health.diagnosing.copies import newest_first
from topologies.health.observing.observation import ClusterView, NodeState, Observation
from topologies.health.observing.slots import cluster_slots
from topologies.operations.converge.actions import Action, Addresses, Decision, Wait, decision
from topologies.operations.converge.cluster import shard_primary
from topologies.servers.replies import format_slots, uncovered
from topologies.stack.inventory import Inventory, NodeEntry


@dataclass(frozen=True)
class Change:
    """A change of topology.

    `leaving` are running nodes that are no longer declared. `rebalance`: the number of shards has changed. With `accept_loss`, an
    unsynced replica may take over from a leaving primary. `is_other_trust`: the trusted certificates have changed, which alone is
    not a change of topology. `was_up`: an earlier update has formed the stack, so blank nodes mean that data was lost.
    """

    leaving: tuple[NodeEntry, ...] = ()
    rebalance: bool = False
    accept_loss: bool = False
    is_other_trust: bool = False
    was_up: bool = False

    def __bool__(self) -> bool:
        return bool(self.leaving) or self.rebalance

    @property
    def data_nodes(self) -> tuple[NodeEntry, ...]:
        return tuple(node for node in self.leaving if not node.is_sentinel)

    @property
    def sentinels(self) -> tuple[NodeEntry, ...]:
        return tuple(node for node in self.leaving if node.is_sentinel)


Group = tuple[NodeState, list[NodeState]]
"""A primary and its replicas."""


@dataclass(frozen=True)
class Departure:
    """The steps needed before nodes can leave.

    `switches` maps a primary that leaves to the replica that takes its place; `unsynced` are such switches to replicas that lack
    writes. `drained` are primaries that give all slots away. `reassigned` maps spare replicas to primaries whose own replicas all
    leave. `obstacles` say why nodes cannot leave now, `problems` what would be lost.
    """

    switches: Mapping[str, str] = field(default_factory=dict)
    drained: tuple[str, ...] = ()
    reassigned: Mapping[str, str] = field(default_factory=dict)
    unsynced: Mapping[str, str] = field(default_factory=dict)
    problems: tuple[str, ...] = ()
    obstacles: tuple[str, ...] = ()

    @property
    def reassigned_lines(self) -> tuple[str, ...]:
        """`reassigned` in words."""
        return tuple(
            f"{name} becomes a replica of {primary}, whose own replicas leave" for name, primary in self.reassigned.items()
        )


def with_extra_nodes(inventory: Inventory, leaving: Collection[NodeEntry]) -> Inventory:
    """The inventory with further nodes that run but are not declared."""
    topology = "replication" if leaving and inventory.topology == "standalone" else inventory.topology
    return inventory.model_copy(update={"nodes": (*inventory.nodes, *leaving), "topology": topology})


def takes_no_part(state: NodeState) -> bool:
    """Whether a node is outside the stack already: it does not answer, or knows no other node and serves nothing."""
    if not state.reachable or state.is_unplaced:
        return True
    return state.cluster is not None and not state.cluster.others and not state.cluster.slots


def still_members(observation: Observation, inventory: Inventory, leaving: Collection[NodeEntry]) -> tuple[NodeEntry, ...]:
    """The `leaving` nodes that the remaining nodes still depend on. The observation must include them.

    The others left during an interrupted update, or are down and hold nothing that is needed.
    """
    staying = [observation.of(node.name) for node in inventory.nodes]
    views = [state.cluster for state in staying if state.cluster]
    followed = {state.replication.primary_address for state in staying if state.replication}

    def is_member(node: NodeEntry) -> bool:
        state = observation.of(node.name)
        if node.is_sentinel:
            return state.sentinel is not None and state.sentinel.watched is not None
        if inventory.topology != "cluster":
            return node.address in followed or not takes_no_part(state)
        lines = [line for view in views for line in view.others if line.address == node.address]
        return not views or any(line.slots for line in lines) or (bool(lines) and state.reachable)

    return tuple(node for node in leaving if is_member(node))


def already_forgotten(observation: Observation, inventory: Inventory, absent: Collection[NodeEntry]) -> tuple[NodeEntry, ...]:
    """The `absent` nodes that the cluster has forgotten but that still know it, because an update ended before their reset.

    A node counts only if it sees all slots at nodes that stay. Otherwise it may have the only copy of some keys.
    """
    staying = {view.my_id for node in inventory.data_nodes if (view := observation.of(node.name).cluster)}
    views = ((node, observation.of(node.name).cluster) for node in absent)
    return tuple(
        node for node, view in views if view and view.others and all(line.node_id in staying for line in view.nodes if line.slots)
    )


def without_entries(observation: Observation, gone: Addresses) -> Observation:
    """Drop the `gone` addresses from all cluster and sentinel views, except entries that own slots."""

    def cleaned(state: NodeState) -> NodeState:
        if cluster := state.cluster:
            lines = (line for line in cluster.nodes if line.address not in gone or line.slots)
            return replace(state, cluster=replace(cluster, nodes=tuple(lines)))
        if sentinel := state.sentinel:
            replicas = tuple(entry for entry in sentinel.replicas if entry.address not in gone)
            peers = tuple(entry for entry in sentinel.peers if entry.address not in gone)
            return replace(state, sentinel=replace(sentinel, replicas=replicas, peers=peers))
        return state

    return replace(observation, nodes=tuple(map(cleaned, observation.nodes))) if gone else observation


def departure(observation: Observation, inventory: Inventory, leaving: Collection[NodeEntry]) -> Departure:
    """Plan the steps needed before the data nodes `leaving` can leave. The observation must include them."""
    if not leaving:
        return Departure()
    names = {node.name for node in leaving}
    if inventory.topology == "cluster":
        closed = {node.name for node in leaving if node.shard not in inventory.shards}
        return _of_shards(observation, inventory, names, closed)
    if observation.is_standby:
        is_safe = any(node.follows_other_site and node.name not in names for node in observation.nodes)
        return Departure(problems=() if is_safe else ("no node that stays is in sync with the other site",))
    primaries = [node for node in observation.nodes if node.is_primary and not node.is_unplaced]
    if len(primaries) != 1:
        found = ", ".join(node.name for node in primaries) or "none that answers"
        return Departure(obstacles=(f"there has to be one primary before a node can leave, and there is {found}",))
    followers = [node for node in observation.nodes if _follows(node, primaries[0].name, inventory, leaving)]
    return _handed_over([(primaries[0], followers)], names, inventory)


def _follows(node: NodeState, primary: str, inventory: Inventory, leaving: Collection[NodeEntry]) -> bool:
    entry = next(one for one in (*inventory.nodes, *leaving) if one.name == primary)
    link = node.replication
    return link is not None and link.role == "replica" and link.primary_address == entry.address


def _of_shards(observation: Observation, inventory: Inventory, leaving: set[str], closed: set[str]) -> Departure:
    """Plan a departure from a cluster: keep up to the declared number of groups, and drain the rest.

    Groups with remaining nodes are preferred. `closed` are the leaving nodes whose shard is no longer declared. If one of them
    leads a group that leaves entirely, the group is drained even when too few groups remain, as happens when a declared shard
    owns no slots yet.
    """
    states = {node.name: node for node in observation.nodes if node.cluster}
    views: dict[str, ClusterView] = {name: state.cluster for name, state in states.items() if state.cluster}
    groups: list[Group] = [
        (states[name], [states[other] for other, seen in views.items() if seen.me.primary_id == view.my_id])
        for name, view in views.items()
        if view.slots
    ]

    def rank(group: Group) -> tuple[bool, bool, int]:
        primary, followers = group
        stays = primary.name not in leaving
        return not stays, not any(f.name not in leaving for f in followers), list(states).index(primary.name)

    unserved = uncovered(view.slots for view in views.values())
    if unserved:
        return Departure(obstacles=(f"slots {format_slots(unserved)} are served by nobody that answers",))
    ranked = sorted(groups, key=rank)
    takers = any(view.me.is_primary and name not in leaving for name, view in views.items())
    ends = {p.name for p, followers in groups if takers and p.name in closed and not _staying(followers, leaving)[0]}
    kept = [group for group in ranked if group[0].name not in ends][: len(inventory.shards)]
    surplus = [group for group in ranked if group not in kept]
    drained = tuple(primary.name for primary, _ in surplus)
    short = [primary.name for primary, followers in kept if _falls_short(primary, followers, leaving, inventory)]
    shard_of = {node.name: node.shard for node in inventory.data_nodes}
    spare, later = _spare(views, kept, surplus, leaving, shard_of) if short else ([], [])
    helped = short[: len(spare) + len(later)]
    found = _handed_over([group for group in kept if group[0].name not in helped], leaving, inventory)
    reassigned = dict(zip(spare, helped, strict=False))
    return Departure(found.switches, drained, reassigned, found.unsynced, found.problems)


def _staying(followers: Collection[NodeState], leaving: Collection[str]) -> tuple[list[NodeState], list[NodeState]]:
    """The replicas that stay, and those of them that are in sync."""
    staying = [node for node in followers if node.name not in leaving]
    return staying, [node for node in staying if node.replication and node.replication.link_up]


def _falls_short(primary: NodeState, followers: Collection[NodeState], leaving: Collection[str], inventory: Inventory) -> bool:
    """Whether a primary stays while all its replicas leave."""
    staying, _ = _staying(followers, leaving)
    return bool(inventory.replicas and followers) and not staying and primary.name not in leaving


def _spare(
    views: Mapping[str, ClusterView],
    kept: Collection[Group],
    surplus: Collection[Group],
    leaving: Collection[str],
    shard_of: Mapping[str, int],
) -> tuple[list[str], list[str]]:
    """Return the remaining replicas that are spare now, and those that become spare once their primary is drained.

    After a failover, the cluster may migrate replicas to shards that do not need them (`cluster-allow-replica-migration`). Each
    primary keeps one replica, preferably from its own shard.
    """
    later = [node.name for _, followers in surplus for node in _staying(followers, leaving)[0]]
    needed: set[str] = set()
    for primary, followers in kept:
        staying, synced = _staying(followers, leaving)
        own = [node for node in synced or staying if shard_of.get(node.name) == shard_of.get(primary.name)]
        needed |= {node.name for node in (own or synced or staying)[:1]}
    replicas = [name for name, view in views.items() if name not in leaving and not view.me.is_primary]
    return [name for name in replicas if name not in needed and name not in later], later


def _handed_over(groups: Collection[Group], leaving: Collection[str], inventory: Inventory) -> Departure:
    """Choose successors for leaving primaries, and report shards that would keep no synced replica.

    A replica that is behind is a successor all the same, because a switchover waits until it has caught up.
    """
    switches: dict[str, str] = {}
    unsynced: dict[str, str] = {}
    problems: list[str] = []
    for primary, followers in groups:
        staying, synced = _staying(followers, leaving)
        if primary.name in leaving:
            if synced:
                switches[primary.name] = newest_first(synced)[0].name
                continue
            names = ", ".join(node.name for node in staying)
            why = (
                f"{names} {'has' if len(staying) == 1 else 'have'} no connection to it"
                if names
                else "no node that stays follows it"
            )
            problems.append(f"{primary.name} is primary and would leave without a synced successor: {why}")
            if staying:
                unsynced[primary.name] = newest_first(staying)[0].name
        elif inventory.replicas and len(staying) < len(followers) and all(node.lag_seconds for node in synced):
            problems.append(
                f"{', '.join(n.name for n in followers if n.name in leaving)} would leave {primary.name} without any synced "
                "replica: its data would exist once only"
            )
    return Departure(switches, (), {}, unsynced, tuple(problems))


def without_slots(observation: Observation, found: Departure, leaving: Collection[NodeEntry]) -> tuple[str, ...]:
    """Primaries that are to own no slot at the end: those to be drained, and those that leave and own none already."""
    empty = [node.name for node in leaving if not node.is_sentinel and observation.of(node.name).is_primary]
    return tuple(dict.fromkeys((*found.drained, *empty)))


def quorum_problems(
    observation: Observation, inventory: Inventory, leaving: Collection[NodeEntry], joining: int
) -> tuple[str, ...]:
    """Report if too few sentinels would remain for a majority. Counts the reachable ones plus `joining` new ones."""
    if not any(node.is_sentinel for node in leaving) or not inventory.sentinels:
        return ()
    seen = {node.name: node for node in observation.nodes}
    staying = sum(1 for node in inventory.sentinels if node.name in seen and seen[node.name].reachable)
    majority = len(inventory.sentinels) // 2 + 1
    if staying + joining >= majority:
        return ()
    return (f"only {staying} of the {len(inventory.sentinels)} sentinels that stay answer; a failover would need {majority}",)


# Leaving a cluster


def decide_departure(observation: Observation, inventory: Inventory, leaving: Collection[NodeEntry]) -> Decision:
    """Steps on the nodes that stay, until none of them follows or lists a node that leaves. `leaving` own no slots any more."""
    addresses = {node.address for node in leaving}
    slots = cluster_slots(observation, inventory)
    actions: list[Action] = []
    waits: list[Wait] = []
    for entry in inventory.data_nodes:
        state = observation.of(entry.name)
        view = state.cluster
        if view is None:
            waits.append(Wait("nodes", f"{entry.name} to answer: {state.problem or 'it is loading its data'}"))
            continue
        former = [line for line in view.others if line.address in addresses]
        if view.me.primary_id in {line.node_id for line in former}:
            primary = shard_primary(slots, entry.name) or _least_followed(observation, inventory)
            target = observation.of(primary).cluster if primary else None
            if target is not None:
                command = ("CLUSTER", "REPLICATE", target.my_id)
                actions.append(Action(entry.name, (command,), f"{entry.name} becomes a replica of {primary}"))
            waits.append(Wait("links", f"{entry.name} to follow a primary that stays"))
            continue
        if any(line.slots for line in former):
            waits.append(Wait("views", f"{entry.name} to see that nodes that leave serve nothing"))
            continue
        names = ", ".join(node.name for node in leaving)
        actions += [Action(entry.name, (("CLUSTER", "FORGET", line.node_id),), f"all nodes forget {names}") for line in former]
    return decision(actions, waits)


def _least_followed(observation: Observation, inventory: Inventory) -> str | None:
    """The primary with the fewest replicas among the nodes that stay."""
    views = {e.name: v for e in inventory.data_nodes if (v := observation.of(e.name).cluster)}
    followed = [view.me.primary_id for view in views.values()]
    serving = [name for name, view in views.items() if view.slots]
    return min(serving, key=lambda name: followed.count(views[name].my_id), default=None)
