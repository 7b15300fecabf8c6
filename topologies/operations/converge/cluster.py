"""Forms a cluster and completes one that lacks nodes: decides the next commands from what every node sees. Pure.

A cluster forms in 0.2 to 0.4 s, where `redis-cli --cluster create` takes 2 to 3 s, because nothing waits for gossip:

- Every node gets its slots and an epoch of its own before it knows any other node. Later it would refuse the epoch.
- Every node introduces itself to every other one by CLUSTER MEET. With more than nine nodes, gossip does the rest.
- A replica learns its primary as soon as it knows it, and then introduces itself again: a MEET to a node that knows the sender
  carries role and slots at once.
- A primary accepts clients only after it was in a majority for `cluster-node-timeout`, but at least 0.5 s (`clusterUpdateState`).
  While the cluster is empty, that timeout is lowered for this moment and then set back.
"""

from collections.abc import Iterable, Iterator
from dataclasses import replace
from functools import cached_property

from topologies.errors import CheckFailed, NotOurs
from topologies.health.diagnosing.cluster_problems import can_elect, line_problem, view_differences
from topologies.health.diagnosing.preconditions import require_successor
from topologies.health.observing.observation import NodeState, Observation
from topologies.health.observing.parameters import WITHHOLDING, expected_parameters
from topologies.health.observing.slots import ClusterSlots, cluster_slots
from topologies.operations.converge.actions import CONFIRMED, Action, Decision, Overdue, Wait, decision
from topologies.remedies import Remedy
from topologies.servers.replies import SLOT_COUNT, ClusterNode, Slots, format_slots, normalise, slot_total, uncovered
from topologies.spec.fields.tls import SECONDS_PER_LINK
from topologies.stack.inventory import Inventory, NodeEntry

HURRIED_TIMEOUT_MS = 500
"""Minimum time that a primary waits before it accepts clients (CLUSTER_MIN_REJOIN_DELAY)."""
HURRY_AFTER_SECONDS = 0.4
"""Lowering the timeout earlier than this has no effect, and leaves it low for longer."""
HURRIED_MS_PER_NODE = 20
"""The lowered timeout grows with the cluster, because each node pings every other one twice per timeout."""
MOST_HANDSHAKES = 8
"""Maximum concurrent handshakes per node.

A handshake that exceeds the node timeout fails and is retried, so 96 nodes that all meet at once on two CPUs never form a
cluster.
"""
MEETING_MS_PER_LINK = round(2 * 1000 * SECONDS_PER_LINK)
"""The node timeout of a new cluster, per link between two nodes: twice what `plan` recommends for a restart.

Gossip opens all links at once, and a node reopens a link that is silent for the timeout. With a lower value, the handshakes of 96
nodes on two CPUs never finish.
"""
START_SECONDS = 2
"""A primary accepts no clients in this time after its start, whatever the timeout (CLUSTER_WRITABLE_DELAY)."""
NAME_SECONDS = 0.4
"""Pause between the MEETs that spread an announced hostname.

A MEET carries no hostname, but it resets the link, and the first ping on the new link does. A MEET in every round would keep the
link down.
"""
SETTLE, EPOCHS = "settle", "epochs"
EPOCH_SECONDS = 3.0
"""Time for gossip to spread a change of role, before an epoch is blamed."""


def planned_slots(shard: int, shards: int) -> tuple[int, int]:
    """First and last slot of a shard (counted from 1) of a new cluster: equal parts, the remainder spread."""
    return (shard - 1) * SLOT_COUNT // shards, shard * SLOT_COUNT // shards - 1


class _Members:
    """The nodes of one observation, by name and by id."""

    def __init__(self, observation: Observation, inventory: Inventory) -> None:
        self.inventory, self.observation = inventory, observation
        self.slots = cluster_slots(observation, inventory)
        self.entries = {entry.name: entry for entry in inventory.data_nodes}
        self.states = {name: observation.of(name) for name in self.entries}
        self.views = self.slots.views
        self.silent = [name for name in self.entries if name not in self.views]

    @cached_property
    def former_nodes(self) -> dict[str, list[ClusterNode]]:
        """CLUSTER NODES entries by id, for ids that no node of the stack has. Omits ids that an unreachable node may have."""
        silent = {self.entries[name].address for name in self.silent}
        found = {}
        for node_id, lines in self.slots.unanswered.items():
            if former := [line for line in lines if line.address not in silent]:
                found[node_id] = former
        return found

    @cached_property
    def groups(self) -> list[list[str]]:
        """Nodes that are not alone, in groups that know each other or a common third node; the largest group first."""
        group_of: dict[str, set[str]] = {}
        for name, view in self.views.items():
            if self.is_alone(name):
                continue
            merged = {view.my_id, *(line.node_id for line in view.others)}
            for node_id in list(merged):
                merged |= group_of.get(node_id, set())
            for node_id in merged:
                group_of[node_id] = merged
        distinct = {id(group): group for group in group_of.values()}.values()
        named = [[name for name, view in self.views.items() if view.my_id in group] for group in distinct]
        return sorted((names for names in named if names), key=len, reverse=True)

    def is_alone(self, name: str) -> bool:
        """Whether a node knows no other node and owns no slots, like one with an empty volume."""
        view = self.views[name]
        return not view.others and not view.slots

    @property
    def keys(self) -> int:
        return sum(state.keys for state in self.states.values())


def decide_cluster(observation: Observation, inventory: Inventory, overdue: Overdue = frozenset()) -> Decision:
    """The next steps towards the declared cluster.

    A shard that is new gets a primary without slots and its replicas here; `scaling.py` moves slots to it.

    Raises NotOurs when a node belongs to another cluster, CheckFailed when slots have lost their last copy.
    """
    members = _Members(observation, inventory)
    waits = [Wait("nodes", f"{name} to answer: {_silence(members.states[name])}") for name in members.silent]
    if not any(view.others or view.handshakes for view in members.views.values()):
        if waits:
            return decision(waits=waits)
        actions = tuple(_assign(members))
        if actions:
            return decision((*actions, *_allow_copies(members)))
    _refuse_other_clusters(members)
    if members.silent and len(members.groups) > 1:
        return decision(waits=waits)  # join the parts only once every node has reported its membership
    leaving = _live_strangers(members, overdue)
    if leaving:
        return decision(waits=[*waits, *leaving])
    forgotten, former_waits = _forget_former_nodes(members, overdue)
    waits += former_waits
    outranked = _outranked(members)
    waits += [Wait(EPOCHS, f"all nodes to see the replicas of {name}", EPOCH_SECONDS) for name in outranked]
    actions = (
        *(_raise_epoch(name) for name in outranked if EPOCHS in overdue),
        *_node_timeouts(members, overdue),
        *forgotten,
        *_allow_copies(members),
        *_introduce(members),
        *_spread_names(members),
        *_replicate(members),
    )
    if not actions and not members.silent and not former_waits and not any(v.handshakes for v in members.views.values()):
        _refuse_lost_slots(members)
    waits += _unsettled(members, overdue)
    return decision(actions, waits)


def _silence(state: NodeState) -> str:
    return state.problem or ("it is loading its data" if state.loading else "its cluster state could not be read")


# A new cluster


def _assign(members: _Members) -> Iterator[Action]:
    """Give slots and epochs to nodes that know no other node yet; nothing once all have them."""
    shards = len(members.inventory.shards)
    replicas_first = sorted(members.entries, key=lambda name: members.entries[name].member == 1)  # see `_outranked`
    for name, entry in members.entries.items():
        view, epoch = members.views[name], replicas_first.index(name) + 1
        planned = planned_slots(entry.shard, shards)
        if view.slots and (entry.member != 1 or view.slots != (planned,)):
            raise CheckFailed(
                f"no cluster is formed yet, but {name} claims slots {format_slots(view.slots)} with {members.states[name].keys} "
                f"keys: its volume {entry.volume} holds data from elsewhere. Nothing was changed; remove that volume, or restore "
                "the others too"
            )
        commands: list[tuple[str | int, ...]] = []
        if view.me.config_epoch == 0:
            commands.append(("CLUSTER", "SET-CONFIG-EPOCH", epoch))
        if entry.member == 1 and not view.slots:
            commands.append(("CLUSTER", "ADDSLOTSRANGE", *planned))
            yield Action(name, tuple(commands), f"{name} gets slots {planned[0]}-{planned[1]}")
        elif commands:
            yield Action(name, tuple(commands), None)


def _node_timeouts(members: _Members, overdue: Overdue) -> Iterator[Action]:
    """Adjust cluster-node-timeout while a cluster forms, and restore the declared value afterwards.

    It is raised during the TLS handshakes of a large cluster, and lowered while an empty cluster's primaries wait to accept
    clients.
    """
    if members.inventory.cluster is None:
        return
    declared = members.inventory.cluster.node_timeout_ms
    hurried = min(max(HURRIED_TIMEOUT_MS, HURRIED_MS_PER_NODE * len(members.entries)), declared)
    young = any(state.info is None or state.info.uptime_seconds < START_SECONDS for state in members.states.values())
    hurry = SETTLE in overdue and not members.keys and not members.silent and not young
    raised = MEETING_MS_PER_LINK * len(members.entries) ** 2
    is_meeting = raised > declared and _is_meeting(members, raised)
    for name, view in members.views.items():
        waiting = hurry and bool(view.slots) and not view.state_ok
        wanted = raised if is_meeting else hurried if waiting else declared
        if view.node_timeout_ms != wanted:
            is_ours = bool({hurried, raised} & {wanted, view.node_timeout_ms})
            text = None if is_ours else f"{name} gets cluster-node-timeout {wanted} back"
            yield Action(name, (("CONFIG", "SET", "cluster-node-timeout", wanted),), text)


def _is_meeting(members: _Members, raised_ms: int) -> bool:
    """Whether the cluster is still forming: from the first MEET until all views agree or a key is stored."""
    views = members.views.values()
    has_begun = not any(view.others for view in views) or any(view.node_timeout_ms == raised_ms for view in views)
    if members.keys or not has_begun:
        return False
    differences = (text for name in members.views for text in view_differences(members.observation, members.inventory, name))
    return bool(members.silent) or any(differences)


# Safety checks


def _refuse_other_clusters(members: _Members) -> None:
    """Raise NotOurs when a node of the stack holds the state of another cluster."""
    if len(members.groups) < 2:
        return
    main = members.groups[0]
    covered = [members.views[name].slots for name in main]
    for group in members.groups[1:]:
        own = not any(line.node_id in members.former_nodes for name in group for line in members.views[name].others)
        slots = [members.views[name].slots for name in group]
        disjoint = slot_total(uncovered(covered)) >= sum(map(slot_total, slots)) + slot_total(uncovered([*covered, *slots]))
        if own and disjoint:
            continue  # part of a half-formed cluster: it knows only nodes of this stack
        raise NotOurs(
            f"{', '.join(group)} of stack {members.inventory.stack} hold the state of another cluster: they know none of "
            f"{', '.join(main)} and serve slots {'; '.join(map(format_slots, slots))}. Nothing was changed. Remove their volumes "
            f"({', '.join(members.entries[name].volume for name in group)}) if that data is not needed, "
            "and run `up` again"
        )


def _live_strangers(members: _Members, overdue: Overdue) -> list[Wait]:
    """Waits for unknown nodes to be noticed as gone; raises NotOurs for those that stay, which are another cluster's.

    Neither address nor link tells them apart: a stack may have moved to another subnet, and a link that is still being opened
    counts as connected.
    """
    own = {entry.address for entry in members.entries.values()}
    waits = []
    for node_id, lines in members.former_nodes.items():
        live = next((n for n in lines if n.connected and not n.is_failing and n.address not in own), None)
        if live is None:
            continue
        where = f"{node_id[:8]} at {live.address}:{live.port}"
        wait = Wait(
            f"stranger {node_id}", f"{where}, which left the stack, to be noticed as gone", _failover_seconds(members.inventory)
        )
        if wait.key not in overdue:
            waits.append(wait)
            continue
        stack = members.inventory.stack
        raise NotOurs(
            f"stack {stack} is connected to a cluster node that is not its own: {where}. Two clusters have met; nothing was "
            f"changed. Stop that node, or send CLUSTER FORGET {node_id} to every node of the stack",
            Remedy.UP(stack, when="after that"),
        )
    return waits


def _refuse_lost_slots(members: _Members) -> None:
    lost = members.slots.unserved
    if not lost:
        return
    blank = [name for name in members.views if members.states[name].is_blank]
    stack = members.inventory.stack
    if not blank:
        raise CheckFailed(
            f"slots {format_slots(lost)} of stack {stack} have no owner, though every node answers and none came back empty. "
            "Nothing was assigned",
            Remedy.REPAIR(stack, when="to give them to the nodes that hold their keys", then="`up` again"),
        )
    raise CheckFailed(
        f"slots {format_slots(lost)} of stack {stack} have no copy left; {', '.join(blank)} came back empty. Nothing was "
        "reassigned",
        Remedy.STATUS(stack, when="to see how to restore their data, or to start without it"),
    )


# Repairs


def _forget_former_nodes(members: _Members, overdue: Overdue) -> tuple[list[Action], list[Wait]]:
    """Let the cluster forget ids whose node was removed or came back with an empty volume, once they serve nothing.

    A replica that still follows such an id is promoted first. The cluster does not do that by itself: it only declares nodes
    failed that have an address, and the new node has taken over that address.
    """
    actions: list[Action] = []
    waits: list[Wait] = []
    for node_id, lines in members.former_nodes.items():
        label = f"the former node {node_id[:8]}"
        orphaned = normalise(part for line in lines for part in _orphaned(members, line.slots))
        followers = [name for name, view in members.views.items() if view.me.primary_id == node_id]
        if followers:
            key = f"failover of {node_id}"
            if key in overdue and not members.silent:
                stack = members.inventory.stack
                raise CheckFailed(
                    f"{', '.join(followers)} of stack {stack} still follow {label}, which is gone with its volume, and were not "
                    f"elected for its slots ({format_slots(orphaned)}). Nothing was given up",
                    Remedy.REPAIR(stack, when="to promote the most advanced one"),
                )
            seconds = _failover_seconds(members.inventory)
            waits.append(Wait(key, f"{', '.join(followers)} to take over from {label}", 2 * seconds))
            if not members.silent and all(_is_replaced(members, line) for line in lines):
                best = require_successor([members.states[name] for name in followers], members.inventory).name
                # Every node answers, so no other replica can have been elected unseen. A primary without slots gets no election.
                is_elected = any(line.slots for line in lines) and can_elect(members.slots)
                command = ("CLUSTER", "FAILOVER", "FORCE" if is_elected else "TAKEOVER")
                actions.append(Action(best, (command,), f"{best} takes over from {label}, whose volume is gone", seconds))
        elif not orphaned and not members.silent:
            listing = [name for name, view in members.views.items() if view.knows(node_id)]
            text = f"all nodes forget {label}, which is gone"
            for name in listing:
                actions.append(Action(name, (("CLUSTER", "FORGET", node_id),), text if name == listing[0] else None))
    return actions, waits


def _outranked(members: _Members) -> list[str]:
    """Primaries whose replica somebody still takes for an empty primary with a higher epoch.

    A replica announces the epoch of its primary. Valkey can take that for a stale message, and then ignores the replica for good.
    """
    if members.silent:
        return []
    by_id = {view.my_id: name for name, view in members.views.items() if view.me.is_primary}
    found = (
        primary
        for replica in members.views.values()
        if (primary := by_id.get(replica.me.primary_id or ""))
        for view in members.views.values()
        if (line := view.knows(replica.my_id)) and line.is_primary and not line.slots
        if line.config_epoch > members.views[primary].me.config_epoch
    )
    return list(dict.fromkeys(found))


def _raise_epoch(name: str) -> Action:
    return Action(name, (("CLUSTER", "BUMPEPOCH"),), f"{name} takes a higher epoch than its replicas had", EPOCH_SECONDS)


def _allow_copies(members: _Members) -> Iterator[Action]:
    """Let blank nodes serve full syncs, once no replica of a predecessor can be left that would copy their empty data set."""
    if members.silent or any(view.me.primary_id in members.former_nodes for view in members.views.values()):
        return
    for name, state in members.states.items():
        if state.withholds_copies:
            declared = expected_parameters(members.inventory)
            words = (word for parameter in WITHHOLDING if parameter in declared for word in (parameter, declared[parameter]))
            yield Action(name, (("CONFIG", "SET", *words),), None)


def _is_replaced(members: _Members, line: ClusterNode) -> bool:
    """Whether the node cannot come back: another one has its address, or it has none any more."""
    return "noaddr" in line.flags or members.inventory.at(line.address) is not None


def _orphaned(members: _Members, slots: Slots) -> Slots:
    """The part of `slots` that no node of the stack claims."""
    gaps = members.slots.unserved
    return tuple(
        (max(first, low), min(last, high)) for first, last in gaps for low, high in slots if first <= high and low <= last
    )


def _failover_seconds(inventory: Inventory) -> float:
    """Time for one failover. A second one within twice the node timeout could leave two primaries for the same slots."""
    return 2 * (inventory.cluster.node_timeout_ms / 1000 if inventory.cluster else 5.0) + 2.0


def _introduce(members: _Members) -> Iterator[Action]:
    """Let every node introduce itself to those whose view of it is missing, outdated or has an old address."""
    commands: dict[str, tuple[tuple[str | int, ...], ...]] = {}
    moved: list[str] = []
    for name, view in members.views.items():
        targets = [
            members.entries[other]
            for other, seen in members.views.items()
            if other != name and _needs_meeting(seen.knows(view.my_id), view.me)
        ]
        moved += [name] * any(_is_elsewhere(members.views[t.name].knows(view.my_id), view.me) for t in targets)
        targets = [target for target in targets if target.address not in view.handshakes]
        targets = _in_turn(targets, members.entries[name], MOST_HANDSHAKES - len(view.handshakes))
        if targets:
            commands[name] = tuple(map(_meet, targets))
    newcomers = [name for name in commands if not members.views[name].others]
    text = None
    if newcomers:
        text = "all nodes meet" if len(newcomers) == len(members.entries) else f"the cluster meets {', '.join(newcomers)}"
    elif moved:
        text = f"{', '.join(moved)} announce their new address"
    for name, meets in commands.items():
        yield Action(name, meets, text)
        text = None


def _spread_names(members: _Members) -> Iterator[Action]:
    """Speed up the spread of announced hostnames, which takes regular pings up to half the node timeout."""
    for name, view in members.views.items():
        lines = {other: seen.knows(view.my_id) for other, seen in members.views.items()}
        unaware = [members.entries[other] for other, line in lines.items() if line and line.hostname != view.me.hostname]
        for target in _in_turn(unaware, members.entries[name], MOST_HANDSHAKES - len(view.handshakes)):
            yield Action(name, (_meet(target),), None, NAME_SECONDS)


def _meet(target: NodeEntry) -> tuple[str | int, ...]:
    return ("CLUSTER", "MEET", target.address, target.port, *filter(None, [target.bus_port]))


def _in_turn(targets: list[NodeEntry], own: NodeEntry, most: int) -> list[NodeEntry]:
    """Pick up to `most` targets, starting after `own` in ring order, so that nodes do not all pick the same ones."""
    place = (own.shard, own.member)
    return sorted(targets, key=lambda node: (place > (node.shard, node.member), node.shard, node.member))[: max(0, most)]


def _is_elsewhere(seen: ClusterNode | None, own: ClusterNode) -> bool:
    return seen is not None and seen.address != own.address


def _needs_meeting(seen: ClusterNode | None, own: ClusterNode) -> bool:
    """Whether a MEET helps: the view is wrong, and not only because the connection between the two is broken."""
    if seen is None or _is_elsewhere(seen, own):
        return True
    return not seen.is_failing and seen.connected and line_problem(replace(seen, hostname=own.hostname), own) is not None


def _replicate(members: _Members) -> Iterator[Action]:
    """Make each primary without slots replicate its shard's primary, once it knows that node."""
    for name, view in members.views.items():
        if view.slots or not view.me.is_primary:
            continue
        primary = shard_primary(members.slots, name)
        if primary is None:
            continue
        primary_id = members.views[primary].my_id
        if view.knows(primary_id):
            yield Action(name, (("CLUSTER", "REPLICATE", primary_id),), f"{name} becomes a replica of {primary}")


def shard_primary(slots: ClusterSlots, name: str) -> str | None:
    """The node that `name` should replicate: its shard's primary, or a new shard's first node. None if unknown or itself."""
    leader = next(iter(slots.shard_of[name].primaries), name)
    view = slots.views.get(leader)
    if leader == name or view is None or (not view.slots and slots.unserved):
        return None  # unserved slots may be this shard's, and an empty node must not replace their owner
    return leader


# The goal


def _unsettled(members: _Members, overdue: Overdue) -> Iterable[Wait]:
    """Yield the conditions to wait for before the cluster is complete."""
    for name, view in members.views.items():
        for text in view_differences(members.observation, members.inventory, name):
            yield Wait("views", f"every node to see the same cluster: {text}")
            break
        state = members.states[name].replication
        if not view.me.is_primary and state is not None and not state.link_up:
            yield Wait("links", f"{name} to copy its primary's data")
    unconfirmed = [name for name, state in members.states.items() if state.is_primary and state.unconfirmed]
    if unconfirmed and CONFIRMED not in overdue:
        text = f"the other nodes to see that {', '.join(unconfirmed)} came back"
        yield Wait(CONFIRMED, text, 3 * _failover_seconds(members.inventory))
    failing = [name for name, view in members.views.items() if not view.state_ok]
    if failing:
        yield Wait(SETTLE, f"{', '.join(failing)} to accept clients", HURRY_AFTER_SECONDS)
