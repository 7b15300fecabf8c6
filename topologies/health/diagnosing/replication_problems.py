"""Finds problems of primaries, replicas, sentinels and the nodes of a standby. Pure."""

from collections.abc import Iterator

from topologies.health.diagnosing.problem_kinds import ProblemKind
from topologies.health.diagnosing.problem_types import PlainProblem, Problem, StackState
from topologies.health.observing.observation import (
    NodeState,
    Observation,
    SentinelView,
    declared_min_replicas,
    lag_bytes,
    lag_limit,
)
from topologies.health.observing.shards import live_shards
from topologies.servers.replies import SentinelEntry
from topologies.spec.engine_versions import KEEP_STALE_VOTES
from topologies.stack.inventory import Inventory
from topologies.util.byte_sizes import format_bytes
from topologies.util.plural import plural

SILENT_SECONDS = 5
"""A replica acknowledges every second. After this long without that, it does not count as in sync."""


def replication_problems(observation: Observation, inventory: Inventory) -> Iterator[Problem]:
    """Outside a cluster, check that exactly one node is a writable primary and that all others replicate it."""
    (shard,) = live_shards(observation, inventory).values()
    data = [observation.of(name) for name in shard.nodes]
    if len(shard.primaries) > 1:
        needed = int(declared_min_replicas(inventory))
        confirmed = [node.replication for node in data if node.is_primary and not node.unconfirmed]
        accepting = [link for link in confirmed if link and len(link.replicas) >= needed]
        doing = "primaries accept writes (split brain)" if len(accepting) > 1 else "nodes are primary"
        text = f"{len(shard.primaries)} {doing}: {', '.join(shard.primaries)}"
        yield PlainProblem(ProblemKind.SEVERAL_PRIMARIES, shard.primaries, text)
    if not shard.primaries:
        yield _no_primary(data, inventory)
    for node in data:
        if node.is_primary and node.loading:
            text = f"{node.name} is primary and still loading its data"
            yield PlainProblem(ProblemKind.LOADING, (node.name,), text, StackState.DOWN)
        elif node.is_primary and node.unconfirmed:
            text = "came back and takes no writes until the sentinels have seen it"
            if not inventory.sentinels:
                text = "takes no writes until its peers agree that it is primary"
            yield PlainProblem(ProblemKind.UNCONFIRMED, (node.name,), f"{node.name} {text}")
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
        return PlainProblem(
            ProblemKind.NO_ANSWER, names, f"{', '.join(names)} cannot be asked from here, but its replicas follow it"
        )
    blank = tuple(node.name for node in data if node.is_unplaced)
    holders = [node for node in data if node.keys]
    if all(node.is_stale for node in holders) and any(not node.is_unplaced for node in holders):
        names = tuple(node.name for node in holders)
        text = f"there is no primary; not in sync since the start, and so not promoted: {', '.join(names)}"
        return PlainProblem(ProblemKind.NO_PRIMARY, names, text, StackState.DOWN)
    if blank:
        text = f"there is no primary; without a role yet: {', '.join(blank)}"
        return PlainProblem(ProblemKind.NO_PRIMARY, blank, text, StackState.DOWN)
    return PlainProblem(ProblemKind.NO_PRIMARY, (), "there is no primary", StackState.DOWN)


def lagging_replicas(observation: Observation, inventory: Inventory) -> Iterator[Problem]:
    """Replicas whose link is up, but which are not in sync."""
    silent = list(_silent_replicas(observation, inventory))
    yield from silent
    for node in observation.nodes:
        if not node.lag_seconds or node.lag_seconds <= lag_limit(inventory.declared):
            continue
        if any(problem.nodes[0] == node.name for problem in silent):
            continue
        lacking = format_bytes(lag_bytes(observation, inventory, node.name) or 0)
        text = f"{node.name} is more than {int(node.lag_seconds)} s behind its primary, and a failover to it would lose {lacking}"
        yield PlainProblem(ProblemKind.LAGGING, (node.name,), text)


def _silent_replicas(observation: Observation, inventory: Inventory) -> Iterator[Problem]:
    """Replicas whose link looks up although nothing passes, as when packets are dropped. Servers notice after repl-timeout."""
    for primary in observation.nodes:
        for seen in primary.replication.replicas if primary.replication else ():
            entry = inventory.at(seen.address) if seen.state == "online" and seen.silent_seconds >= SILENT_SECONDS else None
            if entry and (link := observation.of(entry.name).replication) and link.link_up:
                text = f"{entry.name} has not answered its primary {primary.name} for {seen.silent_seconds} s"
                yield PlainProblem(ProblemKind.LAGGING, (entry.name, primary.name), text)


def url_problems(observation: Observation, inventory: Inventory) -> Iterator[Problem]:
    """Report if the published URL of a plain replication does not point to its primary."""
    published = inventory.published_primary
    primaries = [node.name for node in observation.nodes if node.is_primary]
    if published and len(primaries) == 1 and published not in primaries:
        text = f"the url of the output `connection` leads to {published}, but {primaries[0]} is primary"
        yield PlainProblem(ProblemKind.PUBLISHED_URL, (published,), text)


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
            yield PlainProblem(ProblemKind.BLANK, (node.name,), f"{node.name} is blank and has no role yet")
        return
    followed = inventory.at(link.primary_address or "")
    whom = followed.name if followed else f"{link.primary_address}:{link.primary_port}, which is no node of this stack"
    if not link.link_up:
        doing = "is copying from" if link.sync_in_progress else "has no connection to"
        yield PlainProblem(ProblemKind.LINK_DOWN, (node.name,), f"{node.name} {doing} its primary {whom}")
    elif followed is None or (primaries and followed.name not in primaries):
        if followed and not inventory.sentinel and is_chained(observation.of(followed.name), primaries[0], inventory):
            return
        text = f"{node.name} follows {whom}, not the primary {', '.join(primaries) or '(none)'}"
        yield PlainProblem(ProblemKind.WRONG_PRIMARY, (node.name,), text)


# A standby


def standby_role_problems(observation: Observation) -> Iterator[Problem]:
    for node in observation.nodes:
        if node.sentinel and node.sentinel.watched:
            yield PlainProblem(
                ProblemKind.SENTINEL_VIEW, (node.name,), f"{node.name} watches a node of a standby, and could promote it"
            )
        elif node.is_unplaced:
            yield PlainProblem(ProblemKind.BLANK, (node.name,), f"{node.name} is blank and has no role yet")
        elif node.info and not node.is_standby:
            yield PlainProblem(
                ProblemKind.NO_PRIMARY, (node.name,), f"{node.name} has no primary, and is not part of the standby"
            )


def standby_link_problems(observation: Observation) -> Iterator[Problem]:
    """These do not block `up`: a standby can be changed while its source is away."""
    for node in observation.nodes if observation.is_standby else ():
        if node.is_standby and (link := node.replication) and not node.follows_other_site:
            lag = link.standby_lag_seconds
            doing = "lags behind" if link.link_up else "is copying" if link.sync_in_progress else "has no link to"
            age = "its lag is unknown" if lag is None else f"it may lack the writes of the last {lag} s"
            yield PlainProblem(ProblemKind.STANDBY_LINK, (node.name,), f"{node.name} {doing} the other site; {age}")


# Sentinels


def sentinel_problems(observation: Observation, inventory: Inventory) -> Iterator[Problem]:
    """Check that every sentinel sees the whole stack and that a majority is reachable."""
    primaries = tuple(node.name for node in observation.nodes if node.is_primary)
    for entry in inventory.sentinels:
        view = observation.of(entry.name).sentinel
        if view is not None:
            yield from (
                PlainProblem(ProblemKind.SENTINEL_VIEW, (entry.name,), text)
                for text in sentinel_view_problems(entry.name, view, inventory, primaries)
            )
    answering = [entry for entry in inventory.sentinels if observation.of(entry.name).reachable]
    if len(answering) < len(inventory.sentinels) // 2 + 1:
        text = f"only {len(answering)} of {len(inventory.sentinels)} sentinels answer: no failover is possible"
        yield PlainProblem(
            ProblemKind.NO_MAJORITY, tuple(entry.name for entry in inventory.sentinels if entry not in answering), text
        )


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
    for kind, seen, wanted in (
        ("replica", view.replicas, len(inventory.data_nodes) - 1),
        ("other sentinel", view.peers, len(inventory.sentinels) - 1),
    ):
        alive = sum(1 for entry in seen if not entry.is_down)
        if alive != wanted or len(seen) != wanted:
            yield f"{name} sees {alive} of {plural(wanted, kind)}" + (
                f" and {len(seen) - alive} dead" if len(seen) > alive else ""
            )
    if view.quorum_problem:
        yield f"{name} cannot reach the quorum for a failover"
    if stale_voters(view, inventory):
        yield f"{name} still counts votes from an earlier outage, and could start a failover without the quorum"


def stale_voters(view: SentinelView, inventory: Inventory) -> list[SentinelEntry]:
    """The peers whose vote against the primary has outlasted the outage. Other engines drop such a vote within five seconds."""
    if view.watched is None or view.watched.flags & {"s_down", "failover_in_progress"}:
        return []
    return [peer for peer in view.peers if "master_down" in peer.flags and inventory.engine.name in KEEP_STALE_VOTES]
