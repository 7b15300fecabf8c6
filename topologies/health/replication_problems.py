"""Finds problems of a primary, its replicas and its sentinels, outside a cluster. Pure."""

from collections.abc import Iterator, Sequence

from topologies.health.observation import NodeState, Observation, SentinelView
from topologies.health.problem_types import CLUSTER_TAKEOVER, UP, PlainProblem, Problem, StackState, with_remedy
from topologies.health.shards import live_shards
from topologies.stack.inventory import Inventory

SWITCHOVER = "redis-topologies switchover --stack {stack} --accept-loss"


def replication_problems(observation: Observation, inventory: Inventory) -> Iterator[Problem]:
    """Check that exactly one node is a writable primary and that all others replicate it."""
    (shard,) = live_shards(observation, inventory).values()
    data = [observation.of(name) for name in shard.nodes]
    if len(shard.primaries) > 1:
        accepting = [node for node in data if node.is_primary and not node.unconfirmed]
        doing = "primaries accept writes" if len(accepting) > 1 else "nodes are primary"
        text = f"{len(shard.primaries)} {doing}: {', '.join(shard.primaries)}"
        yield PlainProblem("several_primaries", shard.primaries, text)
    if not shard.primaries:
        yield _no_primary(data, inventory)
    for node in data:
        if node.is_primary and node.loading:
            text = f"{node.name} is primary and still loading its data"
            yield PlainProblem("loading", (node.name,), text, StackState.DOWN)
        elif node.is_primary and node.unconfirmed:
            text = "came back and takes no writes until the sentinels have seen it"
            if not inventory.sentinels:
                text = "takes no writes until its peers agree that it is primary"
            yield PlainProblem("unconfirmed", (node.name,), f"{node.name} {text}")
        yield from _replica_problems(node, observation, inventory, shard.primaries)


def _no_primary(data: list[NodeState], inventory: Inventory) -> Problem:
    """Describe a stack with no reachable primary. An unreachable one counts as alive while its replicas are connected."""
    silent = {inventory.node(node.name).address: node.name for node in data if not node.reachable}
    followed = {
        silent[link.primary_address]
        for node in data
        if (link := node.replication) and link.link_up and link.primary_address in silent
    }
    if followed:
        names = tuple(sorted(followed))
        return PlainProblem("no_answer", names, f"{', '.join(names)} cannot be asked from here, but its replicas follow it")
    blank = tuple(node.name for node in data if node.is_unplaced)
    holders = [node for node in data if node.keys]
    if all(node.is_stale for node in holders) and any(not node.is_unplaced for node in holders):
        names = tuple(node.name for node in holders)
        text = f"there is no primary; not in sync since the start, and so not promoted: {', '.join(names)}"
        remedy = f"{UP}; if the primary is lost for good: {SWITCHOVER}" if silent else SWITCHOVER
        return PlainProblem("no_primary", names, text, StackState.DOWN, remedy)
    if blank:
        text = f"there is no primary; without a role yet: {', '.join(blank)}"
        return PlainProblem("no_primary", blank, text, StackState.DOWN)
    remedy = SWITCHOVER if silent and _needs_takeover(inventory) else UP
    return PlainProblem("no_primary", (), "there is no primary", StackState.DOWN, remedy)


def with_takeover_first(problems: Sequence[Problem], observation: Observation) -> tuple[Problem, ...]:
    """Take `up` out of all advice while it would only refuse: every copy is there, and a person must choose the primary."""
    takeover = next((problem.remedy for problem in problems if problem.remedy in (SWITCHOVER, CLUSTER_TAKEOVER)), None)
    if takeover is None or not all(node.reachable for node in observation.nodes):
        return tuple(problems)
    return tuple(with_remedy(one, takeover) if one.remedy == UP else one for one in problems)


def _needs_takeover(inventory: Inventory) -> bool:
    """Whether to suggest a takeover: the primary's host may be lost, or the primary, lacking an AOF, waits at startup.

    Otherwise restarting it is better, because a takeover loses unreplicated writes.
    """
    waits = inventory.topology == "replication" and inventory.parameters["data"]["appendonly"] == "no"
    return bool(inventory.replicas) and (waits or inventory.is_on_hosts)


def is_chained(followed: NodeState, primary: str, inventory: Inventory) -> bool:
    """Whether `followed` is itself a replica of `primary`. Chained replication is accepted without Sentinel."""
    link = followed.replication
    return link is not None and link.role == "replica" and link.primary_address == inventory.node(primary).address


def _replica_problems(
    node: NodeState, observation: Observation, inventory: Inventory, primaries: tuple[str, ...]
) -> Iterator[Problem]:
    link = node.replication
    if link is None or link.role == "primary":
        return
    if node.is_unplaced:
        if primaries:
            yield PlainProblem("blank", (node.name,), f"{node.name} is blank and has no role yet")
        return
    followed = inventory.at(link.primary_address or "")
    whom = followed.name if followed else f"{link.primary_address}:{link.primary_port}, which is no node of this stack"
    if not link.link_up:
        doing = "is copying from" if link.sync_in_progress else "has no connection to"
        yield PlainProblem("link", (node.name,), f"{node.name} {doing} its primary {whom}")
    elif followed is None or (primaries and followed.name not in primaries):
        if followed and not inventory.sentinel and is_chained(observation.of(followed.name), primaries[0], inventory):
            return
        text = f"{node.name} follows {whom}, not the primary {', '.join(primaries) or '(none)'}"
        yield PlainProblem("wrong_primary", (node.name,), text)


# Sentinels


def sentinel_problems(observation: Observation, inventory: Inventory) -> Iterator[Problem]:
    """Check that every sentinel sees the whole stack and that a majority is reachable."""
    primaries = tuple(node.name for node in observation.nodes if node.is_primary)
    for entry in inventory.sentinels:
        view = observation.of(entry.name).sentinel
        if view is not None:
            yield from (
                PlainProblem("sentinel_view", (entry.name,), text)
                for text in sentinel_view_problems(entry.name, view, inventory, primaries)
            )
    answering = [entry for entry in inventory.sentinels if observation.of(entry.name).reachable]
    if len(answering) < len(inventory.sentinels) // 2 + 1:
        text = f"only {len(answering)} of {len(inventory.sentinels)} sentinels answer: no failover is possible"
        yield PlainProblem("no_majority", tuple(entry.name for entry in inventory.sentinels if entry not in answering), text)


def sentinel_view_problems(name: str, view: SentinelView, inventory: Inventory, primaries: tuple[str, ...]) -> Iterator[str]:
    """Describe missing or wrong entries in one sentinel's view."""
    if view.watched is None:
        yield f"{name} watches nothing"
        return
    watched = inventory.at(view.watched.address)
    label = watched.name if watched else f"{view.watched.address}:{view.watched.port}, which is no node of this stack"
    if watched is None or (len(primaries) == 1 and watched.name not in primaries):
        yield f"{name} watches {label} as primary"
    if view.watched.is_down:
        yield f"{name} sees the primary {label} as down"
    if view.quorum_problem:
        yield f"{name} has no quorum: {view.quorum_problem}"
    for kind, seen, wanted in (
        ("replicas", view.replicas, len(inventory.data_nodes) - 1),
        ("other sentinels", view.peers, len(inventory.sentinels) - 1),
    ):
        alive = sum(1 for entry in seen if not entry.is_down)
        if alive != wanted or len(seen) != wanted:
            yield f"{name} sees {alive} of {wanted} {kind}" + (f" and {len(seen) - alive} dead" if len(seen) > alive else "")
