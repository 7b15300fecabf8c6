"""Decides, outside a cluster, which node is primary and which nodes follow it. Pure.

A promoted replica stays primary, whatever was provisioned. Only nodes without a role get one (those with an empty volume follow a
placeholder, see `health/observing/observation.py`), and nodes whose primary does not exist any more. Sentinels decide first;
what they do not settle in time is settled here.
"""

from collections.abc import Iterator

from topologies.errors import CheckFailed
from topologies.health.diagnosing.preconditions import follow, has_nothing_beyond, require_successor, rival_primaries, take_over
from topologies.health.diagnosing.replication_problems import is_chained
from topologies.health.observing.observation import MIN_REPLICAS, PRIORITY, NodeState, Observation, declared_min_replicas
from topologies.health.observing.parameters import declared_priority
from topologies.operations.converge.actions import CONFIRMED, Action, Decision, Overdue, Wait, decision
from topologies.remedies import Message, advised, joined
from topologies.stack.inventory import Inventory
from topologies.util.plural import plural

DEMOTION_SECONDS = 12.0
"""A sentinel waits four publish periods (8 s) and some time before it turns a returned primary into a replica."""
ELECTION_SECONDS = 15.0
PROMOTABLE_SECONDS = 3.0
"""A synced replica becomes promotable within 0.1 s, unless its priority was changed manually."""
HANDOVER_SECONDS = 3.0
SETTLED_SECONDS = 10.0
"""A primary that came back waits 5 s for peers that start together with it (topologies/node/confirm.sh)."""


def decide_replication(observation: Observation, inventory: Inventory, overdue: Overdue = frozenset()) -> Decision:
    """The next steps towards one primary that all others follow.

    Raises CheckFailed when only the user can know which node is right: several primaries hold data, or one came back while its
    peers follow another one, which is silent.
    """
    nodes = [observation.of(entry.name) for entry in inventory.data_nodes]
    absent = [node for node in nodes if not node.reachable or node.loading]
    waits = [Wait("nodes", f"{node.name} to answer: {node.problem or 'it is loading its data'}") for node in absent]
    primaries = [node for node in nodes if node.is_primary and not node.loading]
    if not primaries and absent:
        return decision(waits=waits)  # one of the absent may be the primary, or hold the newest data
    unsure = [node for node in primaries if node.unconfirmed]
    if unsure and inventory.sentinel is None:
        names = ", ".join(node.name for node in unsure)
        waits.append(Wait(CONFIRMED, f"{names} to learn whether another node was promoted meanwhile", SETTLED_SECONDS))
        is_early = CONFIRMED not in overdue or any(node.loading for node in nodes)
        if is_early or len(primaries) == 1:
            return decision([] if is_early else _confirm(unsure[0], nodes, inventory), waits)
    if len(primaries) == 1:
        actions, more = _follow(primaries[0], nodes, observation, inventory, overdue)
        return decision(actions, [*waits, *more])
    if _sentinels_decide(nodes, primaries, observation, inventory):
        left = _leave_to_sentinels(primaries, observation, inventory, overdue)
        if not left.is_done:
            return decision(left.actions, [*waits, *left.waits])
    if not primaries:
        return decision([_promote(nodes, observation, inventory)], waits)
    step = _reunite(primaries, inventory, overdue)
    if step.is_done:
        step = decision(_demote(primaries, observation, inventory))
    return decision(step.actions, [*waits, *step.waits])


def _reunite(primaries: list[NodeState], inventory: Inventory, overdue: Overdue) -> Decision:
    """Let a replica that was promoted by hand, or by a switchover that died, follow its primary again, unless it has new writes.

    A handover looks the same for a moment, so it gets time to end.
    """
    pairs = [(node, origin) for node in primaries for origin in primaries if has_nothing_beyond(node, origin)]
    if not pairs:
        return decision()
    wait = Wait("handover", f"{pairs[0][1].name} to follow {pairs[0][0].name}, if that is a handover", HANDOVER_SECONDS)
    if wait.key not in overdue:
        return decision(waits=[wait])
    why = "it was promoted, and has taken no write since"
    actions = [_replica_of(node, origin, inventory, why) for node, origin in pairs]
    actions += [Action(node.name, (_accept_writes(inventory),), None) for node, _ in pairs if node.unconfirmed]
    return decision(actions, [wait])


def _confirm(primary: NodeState, nodes: list[NodeState], inventory: Inventory) -> list[Action]:
    """Let the only primary accept writes, if its peers agree. After a switchover that died, no script of the node does that."""
    address = inventory.node(primary.name).address
    placed = [node.replication for node in nodes if node.replication and not (node.is_primary or node.is_unplaced)]
    if all(link.primary_address != address for link in placed):
        if placed:
            raise CheckFailed(_unsettled(primary, nodes, inventory))
        if not all(node.reachable for node in nodes):
            return []
    text = f"{primary.name} accepts writes: no other node is primary"
    return [Action(primary.name, (_accept_writes(inventory), ("CONFIG", "REWRITE")), text)]


def _accept_writes(inventory: Inventory) -> tuple[str, ...]:
    return "CONFIG", "SET", MIN_REPLICAS, declared_min_replicas(inventory)


def _unsettled(back: NodeState, nodes: list[NodeState], inventory: Inventory) -> Message:
    """Why a primary that came back takes no writes: its peers follow another one, which is silent."""
    stack = inventory.stack
    lines: list[str | Message] = [
        f"{back.name} came back as primary of stack {stack} and takes no writes, because its peers do not agree that it is"
    ]
    for node in nodes:
        link = node.replication
        followed = inventory.at(link.primary_address or "") if link else None
        if followed is None or followed.name == back.name:
            continue
        lines += [
            f"{node.name} follows {followed.name}: start that one again, and the two settle it",
            advised(take_over(node, inventory, when=f"if {followed.name} is lost for good")),
            advised(follow(node.name, back.name, inventory)),
        ]
    return joined("\n  - ", [*lines, "which of them has the newer data cannot be told from here, so nothing was changed"])


def watched_primary(observation: Observation, inventory: Inventory) -> str | None:
    """The node that most sentinels watch as primary; None when none of them watches a node of this stack."""
    votes: dict[str, int] = {}
    for entry in inventory.sentinels:
        view = observation.of(entry.name).sentinel
        node = inventory.at(view.watched.address) if view and view.watched else None
        if node:
            votes[node.name] = votes.get(node.name, 0) + 1
    return max(votes, key=lambda name: votes[name]) if votes else None


def _sentinels_decide(nodes: list[NodeState], primaries: list[NodeState], observation: Observation, inventory: Inventory) -> bool:
    """Whether sentinels watch a node of this stack, and there is a primary or a node that they may promote."""
    watching = inventory.sentinel is not None and watched_primary(observation, inventory) is not None
    return watching and bool(primaries or any(node.holds_data and not node.is_stale for node in nodes))


def _leave_to_sentinels(primaries: list[NodeState], observation: Observation, inventory: Inventory, overdue: Overdue) -> Decision:
    """Wait for the sentinels to agree on a primary, and request a failover if they do not. Gives up after a timeout.

    A primary that came back empty answers, so the sentinels need 20 s more than down-after to give it up, and may then find all
    replicas disconnected for too long. When asked early, they promote one at once. Only one sentinel is asked, and only once:
    a second failover at the same time loses writes.
    """
    settings = inventory.sentinel
    assert settings is not None  # noqa: S101 - callers checked; narrows the type
    down_after = settings.down_after_ms / 1000
    if primaries:
        names = ", ".join(node.name for node in primaries)
        demotion = Wait("sentinels demote", f"the sentinels to leave one of {names} as primary", down_after + DEMOTION_SECONDS)
        return decision(waits=[demotion] if demotion.key not in overdue else [])
    able = [e.name for e in inventory.sentinels if (v := observation.of(e.name).sentinel) and v.watched and not v.quorum_problem]
    promotion = Wait("sentinels promote", "the sentinels to promote a replica that has the data", down_after)
    asked = Wait("sentinels asked", "the sentinels to promote a replica that has the data", down_after + ELECTION_SECONDS)
    if promotion.key not in overdue:
        return decision(waits=[promotion])
    if able and asked.key not in overdue:
        command = ("SENTINEL", "FAILOVER", settings.service)
        text = f"{able[0]} is asked to promote a replica, because the primary came back empty"
        return decision([Action(able[0], (command,), text, again_after_seconds=600)], [promotion, asked])
    watching = [e.name for e in inventory.sentinels if (v := observation.of(e.name).sentinel) and v.watched]
    command = ("SENTINEL", "REMOVE", settings.service)
    text = "the sentinels could not promote anybody, and stop watching until there is a primary"
    return decision([Action(name, (command,), text if name == watching[0] else None) for name in watching])


def _follow(
    primary: NodeState, nodes: list[NodeState], observation: Observation, inventory: Inventory, overdue: Overdue
) -> tuple[list[Action], list[Wait]]:
    """Make all nodes replicate the primary; those that already do are left alone."""
    actions: list[Action] = []
    waits = _unconfirmed(primary, inventory, overdue)
    for node in nodes:
        link = node.replication
        if node is primary or link is None or node.loading:
            continue
        followed = inventory.at(link.primary_address or "")
        if followed is not None and followed.name == primary.name:
            step = _copy_and_allow_promotion(node, primary, inventory, overdue)
            actions += step.actions
            waits += step.waits
            continue
        if node.is_unplaced:
            actions.append(_replica_of(node, primary, inventory, "it is new or came back empty"))
        elif followed is None:
            where = f"{link.primary_address}:{link.primary_port}"
            actions.append(_replica_of(node, primary, inventory, f"{where} is no node of this stack"))
        elif inventory.sentinel or not is_chained(observation.of(followed.name), primary.name, inventory):
            wait = Wait(f"{node.name} repointed", f"the sentinels to let {node.name} follow {primary.name}", ELECTION_SECONDS)
            if inventory.sentinel and watched_primary(observation, inventory) and wait.key not in overdue:
                waits.append(wait)
            else:
                actions.append(_replica_of(node, primary, inventory, f"{followed.name} is not the primary"))
        elif not link.link_up:
            waits.append(Wait("links", f"{node.name} to copy the data of {followed.name}"))
    connected = {replica.address for replica in primary.replication.replicas} if primary.replication else set()
    for node in nodes:
        address = inventory.node(node.name).address
        link = node.replication
        if link and link.link_up and link.primary_address == inventory.node(primary.name).address and address not in connected:
            waits.append(Wait("links", f"{primary.name} to list {node.name} as its replica"))
    return actions, waits


def _copy_and_allow_promotion(node: NodeState, primary: NodeState, inventory: Inventory, overdue: Overdue) -> Decision:
    """Wait until a replica has synced and become promotable. Sentinels read its priority only every 10 s."""
    if node.replication and not node.replication.link_up:
        return decision(waits=[Wait("links", f"{node.name} to copy the data of {primary.name}")])
    if node.unconfirmed and node.info:  # topologies/node/newer_copy.sh
        patience = None if node.info.persistence.rewrite_in_progress else SETTLED_SECONDS
        returning = Wait(f"{node.name} returns", f"{node.name} to take its role back from {primary.name}", patience)
        if returning.key not in overdue:
            return decision(waits=[returning])
    if not node.unpromotable or primary.unconfirmed:
        return decision()
    wait = Wait(f"{node.name} promotable", f"{node.name} to allow its promotion", PROMOTABLE_SECONDS)
    lift_bar = ("CONFIG", "SET", PRIORITY, str(declared_priority(inventory)))
    allow = Action(node.name, (lift_bar,), f"{node.name} may be promoted again ({PRIORITY})")
    return decision([allow]) if wait.key in overdue else decision(waits=[wait])


def _unconfirmed(primary: NodeState, inventory: Inventory, overdue: Overdue) -> list[Wait]:
    """The wait for sentinels to see a primary that came back. It takes no writes until then (topologies/node/confirm.sh).

    A failover may be under way. With its declared parameters the primary would acknowledge writes that are lost then.
    """
    if not primary.unconfirmed or inventory.sentinel is None:
        return []
    patience = inventory.sentinel.down_after_ms / 1000 + ELECTION_SECONDS
    wait = Wait(CONFIRMED, f"the sentinels to see {primary.name}, which came back", patience)
    return [wait] if wait.key not in overdue else []


def _replica_of(node: NodeState, primary: NodeState, inventory: Inventory, why: str) -> Action:
    target = inventory.node(primary.name)
    commands = (("REPLICAOF", target.address, target.port), ("CONFIG", "REWRITE"))
    return Action(node.name, commands, f"{node.name} becomes a replica of {primary.name}: {why}")


def _promote(nodes: list[NodeState], observation: Observation, inventory: Inventory) -> Action:
    """Promote a node when all answer and none is primary: the one with the newest data, or the first one without any data."""
    holders = [node for node in nodes if node.holds_data]
    if holders:
        best = require_successor(holders, inventory)
        empty = [node.name for node in nodes if not node.holds_data]
        others = ", ".join(f"{n.name} {_offset(n)}" for n in holders if n is not best)
        held = "data that may be outdated" if best.is_stale else "the newest data"
        why = (f"{', '.join(empty)} came back empty, and " if empty else "no node is primary, and ") + (
            f"{best.name} holds {held} (offset {_offset(best)}, {plural(best.keys, 'key')}{'; ' + others if others else ''})"
        )
    else:
        chosen = watched_primary(observation, inventory) or nodes[0].name
        best = observation.of(chosen)
        why = "no node holds data yet"
    return Action(best.name, (("REPLICAOF", "NO", "ONE"), ("CONFIG", "REWRITE")), f"{best.name} becomes primary: {why}")


def _offset(node: NodeState) -> int:
    return node.replication.offset if node.replication else 0


def _demote(primaries: list[NodeState], observation: Observation, inventory: Inventory) -> Iterator[Action]:
    """Of several primaries, let those without data follow the one that has some; raises CheckFailed when two have."""
    holders = [node for node in primaries if node.keys]
    if len(holders) > 1:
        held = "; ".join(
            f"{node.name} ({plural(node.keys, 'key')}, offset {_offset(node)}, "
            f"{plural(len(node.replication.replicas) if node.replication else 0, 'replica')}) "
            f"at {inventory.node(node.name).address} {inventory.node(node.name).port}"
            for node in holders
        )
        stack = inventory.stack
        raise CheckFailed(
            f"stack {stack} has {len(holders)} primaries that hold data: {held}. Which of them is right cannot be told from "
            "here, so no role was changed",
            *rival_primaries(observation, inventory),
        )
    watched = watched_primary(observation, inventory)

    def preference(node: NodeState) -> tuple[int, bool, int]:
        followers = len(node.replication.replicas) if node.replication else 0
        return followers, node.name == watched, -primaries.index(node)

    kept = holders[0] if holders else max(primaries, key=preference)
    for node in primaries:
        if node is not kept:
            yield _replica_of(node, kept, inventory, "it was a second primary, without data")
