"""A planned change of primary (switchover), or a forced one when the primary is gone (takeover); both sides confirm it by ROLE.

In a cluster the servers do it themselves (CLUSTER FAILOVER), but their OK means accepted, not done. Under Sentinel the primary's
supervisor does it, as before a stop. Where it cannot, one sentinel is asked once while writes are paused: SENTINEL FAILOVER
does not pause the old primary, and asking a second sentinel promotes a second replica.
"""

import math
import time
from contextlib import suppress
from dataclasses import dataclass, replace

from topologies.errors import CheckFailed, InvalidInput, Unreachable, UsageError
from topologies.health.diagnosing.cluster_problems import can_elect
from topologies.health.diagnosing.copies import describe_stale, newest_first
from topologies.health.diagnosing.preconditions import require_no_crowded_node, require_promoter, sentinels_that_know
from topologies.health.observing.key_counts import with_missing_keys
from topologies.health.observing.observation import (
    MIN_REPLICAS,
    NOBODY_HAS,
    NodeState,
    Observation,
    declared_min_replicas,
    observe_fleet,
)
from topologies.health.observing.shards import live_shard_of, live_shards
from topologies.health.observing.slots import cluster_slots
from topologies.operations.role_changes import (
    CATCH_UP_SECONDS,
    CONFIRM_SECONDS,
    POLL_SECONDS,
    Switch,
    await_in_sync,
    await_step,
    confirm,
    demote,
    first_refusal,
    follow,
    incomplete_successor,
    pause_writes,
    resume_writes,
    role_of,
)
from topologies.operations.sentinel_failover import promote_by_sentinel
from topologies.remedies import Remedy
from topologies.servers.elections import election_seconds, has_recent_election
from topologies.servers.incomplete_mark import marked_keys
from topologies.servers.node_connections import Fleet, title_of
from topologies.servers.replies import pairs, text
from topologies.servers.replies import role as parse_role
from topologies.servers.server_connection import Refused
from topologies.servers.switchover_request import request_switchover
from topologies.stack.inventory import Access, Inventory, NodeEntry, Topology
from topologies.util.plural import plural
from topologies.util.progress import Report
from topologies.util.waiting import Deadline, wait_until

KEEP_UP_SECONDS = 1.0
"""Once one replica has kept up, the others get this long."""


@dataclass(frozen=True)
class Switched:
    """The result; `took_seconds` is the time from the request until both sides, and a sentinel if any, confirmed it."""

    shard: int
    old: str | None
    new: str
    took_seconds: float


def decide(
    inventory: Inventory,
    observation: Observation,
    shard: int | None,
    to: str | None,
    takeover: bool,
) -> Switch:
    """Choose the shard and the replica to promote; raises UsageError, InvalidInput or CheckFailed when there is none."""
    observation.require_no_standby("a switchover")
    if inventory.topology == "standalone":
        raise InvalidInput(f"stack {inventory.stack} is standalone: there is no replica to switch to")
    target = inventory.node(to) if to else None
    if target and target.is_sentinel:
        raise UsageError(f"{target.name} is a sentinel; name a data node")
    if shard is None:
        shard = live_shard_of(observation, inventory, target.name).number if target else 1
    if shard not in inventory.shards:
        raise UsageError(f"stack {inventory.stack} has no shard {shard}; its shards are {', '.join(map(str, inventory.shards))}")
    found = live_shards(observation, inventory)[shard]
    members = [inventory.node(name) for name in found.nodes]
    # To its cluster, a blank node is a primary. So is that of an emptied shard, which can still hand over.
    primaries = [name for name in found.primaries if not (takeover and observation.of(name).is_blank)]
    if len(primaries) > 1:
        raise CheckFailed(f"shard {shard} has several primaries ({', '.join(primaries)})", Remedy.STATUS(inventory.stack))
    old = inventory.node(primaries[0]) if primaries else None
    if old is not None and inventory.topology == "replication" and observation.of(old.name).unconfirmed and not takeover:
        raise CheckFailed(
            f"{old.name} is primary, but takes no writes yet", Remedy.UP(inventory.stack, then="this command again")
        )
    if target is not None and target == old:
        raise UsageError(f"{target.name} is the primary of shard {shard} already")
    if old is None and not takeover:
        require_no_crowded_node(map(observation.of, found.nodes), inventory.stack)
        which = ("--to", target.name) if target else ("--shard", str(shard)) if inventory.cluster else ()
        raise CheckFailed(
            f"shard {shard} has no primary that answers",
            Remedy.TAKEOVER(inventory.stack, *which, when="to promote a replica all the same"),
        )
    candidates = [node for node in members if node != old and _fit(observation.of(node.name), old, takeover)]
    if target is not None and target not in candidates:
        raise CheckFailed(f"{target.name} cannot take over shard {shard}: {_unfit(observation.of(target.name), old)}")
    if not candidates:
        raise CheckFailed(f"shard {shard} has no replica that could take over", Remedy.STATUS(inventory.stack))
    best = observation.of(target.name) if target else newest_first(observation.of(node.name) for node in candidates)[0]
    require_promoter(observation, inventory, best.name)
    return Switch(shard, old, inventory.node(best.name), takeover, named=target is not None or best.is_stale, stale=best.is_stale)


def describe(switch: Switch, topology: Topology) -> str:
    """Describe a switch in one line. In a takeover, sentinels choose the successor unless the user has named one."""
    by_sentinels = topology == "sentinel" and not switch.named
    successor = "the replica that the sentinels choose" if by_sentinels else switch.to.name
    return f"shard {switch.shard}: {switch.old.name if switch.old else 'nobody'} -> {successor}"


def _fit(state: NodeState, old: NodeEntry | None, takeover: bool) -> bool:
    return state.reachable and not state.is_primary and (takeover or _unfit(state, old) == "")


def _unfit(state: NodeState, old: NodeEntry | None) -> str:
    if not state.reachable:
        return state.problem or "it does not answer"
    link = state.replication
    if link is None or link.role != "replica":
        return "it is not a replica"
    if old is not None and link.primary_address != old.address:
        return f"it follows {link.primary_address}, not {old.name}"
    if state.missing_keys:
        return f"it lacks at least {plural(state.missing_keys, 'key')} of its primary; `up` lets it copy them"
    return "" if link.link_up else "its link to the primary is down, so it lacks writes; --accept-loss gives them up"


def switchover(
    access: Access,
    shard: int | None = None,
    to: str | None = None,
    takeover: bool = False,
    report: Report = lambda _line: None,
) -> Switched:
    """Make a replica the primary of its shard and wait until both sides confirm it.

    `takeover` promotes it without the old primary; writes that it has not received are lost. Raises CheckFailed when nothing was
    changed, Undetermined when the outcome could not be confirmed.
    """
    inventory = access.inventory
    with Fleet(access) as fleet:
        observation = _observe(fleet, inventory)
        observation = _with_volumes(observation, inventory) if takeover else observation
        switch = decide(inventory, observation, shard, to, takeover)
        if not takeover and _outwait_elections(fleet, inventory, observation, switch.shard, report):
            switch = decide(inventory, observation := _observe(fleet, inventory), shard, to, takeover)
        switch = _with_successors(fleet, inventory, observation, switch)
        for node in (switch.old, switch.to):
            if node is not None:
                fleet.links[node.name].ensure_ours()
        report(describe(switch, inventory.topology))
        if switch.stale:
            report(f"{describe_stale(observation.of(switch.to.name), observation.at)}. Later writes will not be served")
        began = time.monotonic()
        if inventory.cluster:
            new = _promote_in_cluster(fleet, inventory, switch)
        elif sentinels_that_know(observation, inventory, switch.to.name):
            new = _promote_by_primary(fleet, switch, report) or promote_by_sentinel(fleet, inventory, switch)
            _await_sentinels(fleet, inventory, new)
        else:
            _stop_watching(fleet, observation, inventory)
            new = _promote_directly(fleet, inventory, switch)
        return Switched(switch.shard, switch.old.name if switch.old else None, new.name, time.monotonic() - began)


def _observe(fleet: Fleet, inventory: Inventory) -> Observation:
    return with_missing_keys(fleet, observe_fleet(fleet, inventory), inventory)


def _with_volumes(observation: Observation, inventory: Inventory) -> Observation:
    """Read what a takeover needs. Whether a silent node's volume is gone matters only where no sentinel can promote."""
    from topologies.health.gather import with_ages, with_volumes  # noqa: PLC0415 - it needs Docker's library, which a spreader lacks

    nodes = observation.data_nodes(inventory)
    if inventory.sentinels and not all(
        sentinels_that_know(observation, inventory, node.name) for node in nodes if node.holds_data
    ):
        observation = with_volumes(observation, inventory, [node.name for node in nodes if not node.reachable])
    return with_ages(observation, inventory)


def _with_successors(fleet: Fleet, inventory: Inventory, observation: Observation, switch: Switch) -> Switch:
    """Find the replicas that may be promoted: for a planned switchover, one that keeps up.

    This happens while writes continue, so that no client waits for a silent replica.
    """
    replicas = [name for name in live_shards(observation, inventory)[switch.shard].replicas if observation.of(name).reachable]
    if switch.old is None or switch.takeover:
        return replace(switch, successors=tuple(map(inventory.node, replicas)))
    old, deadline = switch.old, Deadline("the replicas to keep up", CATCH_UP_SECONDS, POLL_SECONDS)
    goal = parse_role(fleet.links[old.name].ask("ROLE")).offset
    asked = [switch.to.name] if switch.named else [name for name in replicas if not _unfit(observation.of(name), old)]
    behind = list(map(inventory.node, asked))
    while behind := [node for node in behind if (role := role_of(fleet, node)) is None or role.offset < goal]:
        if (len(behind) < len(asked) and deadline.elapsed > KEEP_UP_SECONDS) or not deadline.pause():
            break
    if not (able := [node for node in map(inventory.node, asked) if node not in behind]):
        reason = f"{' and '.join(asked)} cannot keep up with {old.name}, so nothing was changed"
        raise CheckFailed(reason, Remedy.STATUS(inventory.stack))
    to = switch.to if switch.to in able else able[0]
    return replace(switch, to=to, named=True, successors=(to,))


def _stop_watching(fleet: Fleet, observation: Observation, inventory: Inventory) -> None:
    """Sentinels that do not know the successor could promote another node. `up` lets them watch again."""
    for node in observation.nodes:
        if node.sentinel and node.sentinel.watched and inventory.sentinel:
            fleet.links[node.name].ask("SENTINEL", "REMOVE", inventory.sentinel.service)


def _await_sentinels(fleet: Fleet, inventory: Inventory, new: NodeEntry) -> None:
    """Wait until a sentinel sends clients to the new primary. It tells the others."""
    service = inventory.sentinel.service if inventory.sentinel else ""

    def is_named() -> bool:
        names = [sentinel.name for sentinel in inventory.sentinels]
        answers = fleet.each(lambda link: link.ask("SENTINEL", "GET-MASTER-ADDR-BY-NAME", service), names)
        addresses = [answer for answer in answers.values() if isinstance(answer, list)]
        return any(inventory.at(text(host), int(text(port))) == new for host, port in addresses)

    await_step(is_named, CONFIRM_SECONDS, f"a sentinel that names {new.name}")


def _outwait_elections(fleet: Fleet, inventory: Inventory, observation: Observation, shard: int, report: Report) -> bool:
    """Wait, while writes continue, until a cluster's shard can hold another election. Returns whether it had to wait."""
    if inventory.cluster is None:
        return False
    timeout = inventory.cluster.node_timeout_ms / 1000
    replicas = [name for name in live_shards(observation, inventory)[shard].replicas if observation.of(name).reachable]

    def recently_elected() -> str:
        return ", ".join(name for name in replicas if has_recent_election(fleet.links[name], timeout))

    if not (names := recently_elected()):
        return False
    seconds = election_seconds(timeout)
    report(f"waiting up to {seconds:g} s until the last election of {names} has expired; writes continue")
    wait_until(f"the last election in shard {shard} to expire", recently_elected, seconds + CONFIRM_SECONDS)
    return True


def _promote_in_cluster(fleet: Fleet, inventory: Inventory, switch: Switch) -> NodeEntry:
    """CLUSTER FAILOVER on the replica; with a dead primary FORCE while a majority can vote, else TAKEOVER."""
    command: tuple[str, ...] = ("CLUSTER", "FAILOVER")
    if switch.takeover:
        command = (*command, "FORCE" if can_elect(cluster_slots(observe_fleet(fleet, inventory), inventory)) else "TAKEOVER")
    elif switch.old is not None:  # the servers compare only their offsets
        pause_writes(fleet, switch.old)
        try:
            await_in_sync(fleet, switch.old, switch.to)
        finally:
            resume_writes(fleet, switch.old)
    _send(fleet, switch.to, *command)
    timeout = inventory.cluster.node_timeout_ms / 1000 if inventory.cluster else 5
    # The server gives a manual failover 5 s; a vote that failed is tried again after 2 * node timeout.
    return confirm(fleet, switch, switch.to, math.ceil(5 + 2 * timeout))


def _send(fleet: Fleet, node: NodeEntry, *command: str) -> None:
    try:
        fleet.links[node.name].ask(*command)
    except Refused as error:
        raise CheckFailed(f"{node.name} refused {' '.join(command)}: {error}") from None


def _promote_by_primary(fleet: Fleet, switch: Switch, report: Report) -> NodeEntry | None:
    """Let the primary's supervisor lead a planned switchover. Returns None if it does not, and then nothing has changed."""
    old = switch.old
    if old is None or switch.takeover:
        return None
    if not request_switchover(fleet.access, fleet.links[old.name], switch.to):
        report(f"{old.name} does not lead the switchover, so a sentinel is asked; writes pause for about 2 s")
        return None

    def followed() -> NodeEntry | None:  # sentinels that ignore the supervisor may promote another replica
        role = role_of(fleet, old)
        return fleet.access.inventory.at(role.primary_address or "") if role else None

    def has_handed_over() -> bool:
        with suppress(Unreachable):  # its promotion closes the connection
            if missing := marked_keys(title_of(fleet.links[switch.to.name])):
                raise incomplete_successor(old, switch.to, missing)
        return followed() is not None

    await_step(has_handed_over, CONFIRM_SECONDS, f"{old.name} to hand over; its log has the reason")
    return confirm(fleet, switch, followed() or switch.to)


def _promote_directly(fleet: Fleet, inventory: Inventory, switch: Switch) -> NodeEntry:
    """Without sentinels: pause writes, catch up, promote, let all others follow, and save the roles in their files.

    The successor refuses writes until the old primary follows it. So if this process dies in between, only one of the two
    primaries can have new writes, and convergence can end that without a person.
    """
    old, new = switch.old, fleet.links[switch.to.name]
    needed = str(pairs(new.ask("CONFIG", "GET", MIN_REPLICAS))[MIN_REPLICAS])
    accept_writes = ("CONFIG", "SET", MIN_REPLICAS, declared_min_replicas(inventory) if needed == str(NOBODY_HAS) else needed)
    refuse_writes = [("CONFIG", "SET", MIN_REPLICAS, NOBODY_HAS)] if old else []
    paused = None if switch.takeover else old
    if paused is not None:
        pause_writes(fleet, paused)
    try:
        if paused is not None:
            await_in_sync(fleet, paused, switch.to)
        if refusal := first_refusal(new, [*refuse_writes, ("REPLICAOF", "NO", "ONE")]):
            new.ask(*accept_writes)
            raise CheckFailed(f"{switch.to.name} refused its promotion: {refusal}")
        if paused is not None:
            demote(fleet, inventory, paused, switch.to)  # nobody accepts writes yet, so the disk is not awaited
        elif old is not None:
            follow(fleet, old, switch.to)
        refusal = first_refusal(new, [accept_writes, ("CONFIG", "REWRITE")])
        for node in inventory.data_nodes:
            if node != switch.to:
                follow(fleet, node, switch.to)
        if refusal:
            raise refusal
    finally:
        if old is not None:
            resume_writes(fleet, old)
    return confirm(fleet, switch, switch.to)
