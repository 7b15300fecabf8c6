"""Moves the writes to a standby. Every step follows from what the servers say, so an interrupted promotion is run again.

The old site stops taking writes, and has saved that, before the new one begins.
"""

import logging
import secrets
import time
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass

from topologies.errors import CheckFailed, ToolkitError, Unreachable, UsageError
from topologies.health.diagnosing.preconditions import require_promotable
from topologies.health.observing.key_counts import least_missing
from topologies.health.observing.observation import Observation, observe_fleet, observe_stack
from topologies.operations.converge.converge import reach_shape
from topologies.operations.converge.hand_back import sole_primary
from topologies.operations.converge.incomplete_replicas import full_sync_commands
from topologies.operations.converge.sentinels import decide_sentinels
from topologies.operations.converge.standby_links import await_links, give_way
from topologies.operations.converge.standby_roles import demote, out_of_standby, send
from topologies.operations.role_changes import CATCH_UP_SECONDS, CONFIRM_SECONDS, POLL_SECONDS
from topologies.operations.standby.compatibility import require_compatible
from topologies.operations.standby.record import Record, best_copy, knowing_last_promotion, recorded_site
from topologies.operations.standby.site import Site, answering, foreign_source, is_other_site_up, other_site
from topologies.operations.standby.source import Source
from topologies.operations.standby.two_primaries import TwoPrimaries, claim_of
from topologies.remedies import Advice, Message, Remedy, advised
from topologies.servers.node_connections import Command, Fleet, Link
from topologies.servers.replies import Replication, ServerInfo, server_info, text
from topologies.stack.inventory import Access
from topologies.stack.lock import SWITCHOVER
from topologies.stack.stack import locks_of
from topologies.util.plural import plural
from topologies.util.progress import Report
from topologies.util.waiting import retry, wait_until

PAUSED_SECONDS = 1.0
"""Time for the standby to catch up while writes wait. Sentinels take a primary that pauses much longer for dead."""
FENCE_SECONDS = 15
"""How long a source that is managed elsewhere is paused at first; topologies/node/standby_fence.sh extends that."""
PROBE = "redis-topologies:probe"

log = logging.getLogger(__name__)


@dataclass(frozen=True)
class Promoted:
    """`standby` is the stack that follows now. After a forced promotion, `record` says what the new primary last heard."""

    primary: str
    standby: str | None = None
    pause_seconds: float | None = None
    record: Record | None = None


class _Side:
    """A site, its open connections, and its state before the promotion."""

    def __init__(self, site: Site, fleet: Fleet) -> None:
        self.site, self.fleet, self.name = site, fleet, site.name
        self.before = self.look()
        self.nodes, self.primary = answering(self.before), sole_primary(self.before)

    def look(self) -> Observation:
        return observe_fleet(self.fleet, self.site.inventory)

    def await_primary(self, command: Command, remedy: Advice) -> str:
        """Wait until the site's primary executes `command`, for longer than a pause lasts. Returns the name of that node."""

        def attempt() -> str:
            if (primary := sole_primary(self.look())) is None:
                raise CheckFailed("it has no primary")
            self.fleet.links[primary].ask(*command)
            return primary

        try:
            return retry(f"stack {self.name} to take writes", attempt, FENCE_SECONDS + CATCH_UP_SECONDS, on=ToolkitError)
        except ToolkitError as error:
            raise CheckFailed(f"stack {self.name} takes no writes: ", error, remedy) from None

    def await_end_of_pause(self) -> None:
        """A pause holds PUBLISH back, and nothing else refuses it."""
        remedy = Remedy.PROMOTE(self.name, when="if the other site still pauses them", first="wait until both sites answer")
        self.await_primary(("PUBLISH", PROBE, ""), remedy)

    def await_writes(self) -> str:
        """Deleting a key that does not exist changes nothing, but counts as a write. Returns the name of the primary."""
        return self.await_primary(("DEL", f"{PROBE}:{secrets.token_hex()}"), Remedy.STATUS(self.name))


def promote_by_force(access: Access, report: Report) -> Promoted:
    """Promote without the other site's last writes, and pause it. Raises CheckFailed when no node has a copy.

    At a site that has a primary, this overrules an earlier promotion of the other site.
    """
    return _promote_and_fence(access, report)


def _promote_and_fence(access: Access, report: Report, source: Source | None = None) -> Promoted:
    """Promote without demoting the other site. With a `source`, wait for its last writes first."""
    with Fleet(access) as fleet:
        new = _Side(Site(access), fleet)
        records = _records(new)
        primary = new.primary or best_copy(new.before, records, access.inventory.published_primary)
        if primary is None or (not new.primary and any(_is_ordinary_replica(new.before, name) for name in new.nodes)):
            raise CheckFailed(
                f"stack {new.name} is no standby with a whole copy, so nothing was promoted", Remedy.STATUS(new.name)
            )
        with _without_followers(new):
            began = _drain(source, fleet.links[primary], new.name) if source and not new.primary else None
            if new.primary and not source:
                _overrule(new, records)
                new.await_end_of_pause()
            else:
                _fence(new, records)
            if began and time.monotonic() - began > FENCE_SECONDS / 2:
                raise CheckFailed("nothing was promoted, because the pause at the source may end; run the same command again")
            _take_writes(new, primary)
        pause_seconds = began and time.monotonic() - began
        report(f"{primary} of stack {new.name} is primary")
        reach_shape(fleet, access, report, away=[node.name for node in new.before.nodes if not node.reachable])
        needed = access.inventory.declared.replication.min_replicas_to_write
        if len(_replication(fleet.links[primary]).replicas) < needed:
            raise CheckFailed(
                f"{primary} is primary, but refuses writes because replication.min_replicas_to_write is {needed}",
                Remedy.UP(new.name, when="to bring its replicas back"),
            )
        record = None if new.primary or source else records[primary]
        return Promoted(new.await_writes(), pause_seconds=pause_seconds, record=record)


def _promotion_time(*sites: Mapping[str, Record]) -> int:
    """The present Unix time, or a later one if the sites have recorded a promotion by a clock that is ahead."""
    return max(int(time.time()), *(record.promoted_at + 1 for records in sites for record in records.values()))


def _fence(new: _Side, *sites: Mapping[str, Record]) -> None:
    """Record a forced promotion, and start to pause the other site."""
    new.site.record_promotion(new.nodes, _promotion_time(*sites), is_forced=True)
    new.site.follower(new.nodes, "fence")


def _overrule(new: _Side, records: dict[str, Record]) -> None:
    """Pause the other site, and end the pause that it holds here. If it cannot be told, it learns of this from the pause."""
    other: Site | None = None
    theirs: dict[str, Record] = {}
    try:
        other = other_site(new.site.access, records)
        if other is None and is_other_site_up(new.site.access, records):
            return  # no `standby_of` links the two any more, so it is a stack of its own
        theirs = other.read(answering(observe_stack(other.access))) if other else {}
    except ToolkitError as error:
        log.info("the other site cannot be read: %s", error)
    if other:
        new.site.write_link(new.nodes, Source.of(other.access))
    _fence(new, records, theirs)
    if other:
        other.forget(theirs, "fence")


def _drain(source: Source, successor: Link, stack: str) -> float:
    """Pause writes at the source, and wait until `successor` has them all. Returns when the pause began."""
    try:
        primary, *rivals = source.primaries(needs_all_nodes=True)
    except Unreachable as error:
        raise Unreachable(error, Remedy.PROMOTE_WITH_LOSS(stack, when="if the site is lost")) from None
    unchanged = advised(f"{source.name} still takes the writes", Remedy.STATUS(stack))
    if rivals:
        raise CheckFailed("the source has several primaries. ", unchanged)
    _catch_up(successor, source.info(primary).replication, CATCH_UP_SECONDS, unchanged)
    began = time.monotonic()
    with ExitStack() as undo:
        for address in sorted(source.addresses, key=lambda address: address != primary):  # a paused replica forwards nothing
            undo.callback(source.ask, address, "CLIENT", "UNPAUSE")
            source.ask(address, "CLIENT", "PAUSE", FENCE_SECONDS * 1000, "WRITE")
            if address == primary:
                _catch_up_with_paused(successor, source.info(primary), unchanged)
        if list(source.primaries(needs_all_nodes=True)) != [primary]:
            raise CheckFailed("the source has just failed over. ", unchanged)
        undo.pop_all()
    return began


def _is_ordinary_replica(observation: Observation, name: str) -> bool:
    """Whether a node has followed a primary of its own site. It may have newer data than one that missed the promotion."""
    return not (observation.of(name).is_standby or observation.of(name).is_unplaced)


def promote(access: Access, report: Report) -> Promoted:
    """Swap the roles of two sites without loss. After a forced promotion, make the old site the standby."""
    if source := foreign_source(access):
        return _promote_and_fence(access, report, source)
    with Fleet(access) as fleet:
        new = _Side(Site(access), fleet)
        records = _records(new)
        other = _other_site(access, records)
        with locks_of(other.access).hold(SWITCHOVER), Fleet(other.access) as other_fleet:
            old = _Side(other, other_fleet)
            theirs = other.read(old.nodes)
            _prepare(new, old, TwoPrimaries(new.name, old.name, claim_of(records, old.name), claim_of(theirs, new.name)))
            if new.primary:  # a rebuilt site has no link yet
                new.site.write_link(new.nodes, Source.of(other.access))
            new.site.record_promotion(new.nodes, _promotion_time(records, theirs))
            if new.primary and not old.before.is_standby:
                give_way(other, old.nodes, has_other_data=new.before.of(new.primary).keys > 0)
            primary = new.primary or access.inventory.published_primary or new.nodes[0]
            with _without_followers(new):
                pause_seconds = _swap(new, old, primary, theirs)
            report(f"{primary} of stack {new.name} is primary, and {old.name} refuses writes")
            new.site.forget(new.nodes, "forced", "fence", "state")
            other.follower(old.nodes, "start")
            reach_shape(fleet, access, report)
            primary = new.await_writes()
            await_links(other, other_fleet, old.nodes, new.name, report)
    return Promoted(primary, other.name, pause_seconds)


def _records(side: _Side) -> dict[str, Record]:
    if not side.nodes:
        raise Unreachable(f"no data node of stack {side.name} answers", Remedy.UP(side.name))
    records = side.site.read(side.nodes)
    if not (recorded_site(records) or (side.primary and other_site(side.site.access, records))):
        raise UsageError(f"stack {side.name} is no standby", Remedy.SWITCHOVER(side.name, when="to promote one of its replicas"))
    return records


def _other_site(access: Access, records: dict[str, Record]) -> Site:
    force = Remedy.PROMOTE_WITH_LOSS(access.inventory.stack, when="if it is lost")
    try:
        other = other_site(access, records)
    except ToolkitError as error:
        raise Unreachable("the other site cannot be read: ", error, force) from None
    if other is None:
        raise Unreachable("the other site is not up, or no `standby_of` links the two", force)
    return other


def obstacle(new: Observation, old: Observation, both: TwoPrimaries) -> str | Message | None:
    """Why `old` must not become the standby of `new`: it may have the data that counts. Pure."""
    if not (new.is_standby or old.is_standby or both.latest == new.stack) and any(node.keys for node in old.nodes):
        return both.message
    return None


def _prepare(new: _Side, old: _Side, both: TwoPrimaries) -> None:
    require_promotable(new.before, old.before)
    if reason := obstacle(new.before, old.before, both):
        raise CheckFailed("nothing was changed: ", reason)
    prepare_to_follow(old.site, old.before, new.site)


def prepare_to_follow(site: Site, observation: Observation, other: Site) -> None:
    """Raises ToolkitError unless the nodes of `site` can hold the data of `other`, and reach it. No role changes."""
    names = answering(observation)
    require_compatible(site.name, site.inventory.declared, other.inventory)
    site.write_link(names, Source.of(other.access))
    site.follower(names, "probe")
    site.forget([name for name in names if not observation.of(name).is_standby], "state")


@contextmanager
def _without_followers(side: _Side) -> Iterator[None]:
    """Stop the scripts that change links, and start them again after a failure. Open links stay open."""
    names = [name for name in side.nodes if side.before.of(name).is_standby]
    try:
        side.site.follower(names, "stop")
        yield
    except BaseException:
        side.site.follower(names, "start")
        raise


def _swap(new: _Side, old: _Side, primary: str, theirs: Mapping[str, Record]) -> float | None:
    """Move the writes to `new`. Returns the pause in seconds, or None if an earlier run had stopped the writes."""
    if new.primary:
        _refuse_writes(old)
        _take_writes(new, primary)
        return None
    successor, began = new.fleet.links[primary], None
    if old.primary:
        source = old.fleet.links[old.primary]
        unchanged = advised(f"{old.name} still takes the writes", Remedy.STATUS(new.name))
        _catch_up(successor, _replication(source), CATCH_UP_SECONDS, unchanged)
        old.site.forget(old.nodes, "forced", "fence")
        began = time.monotonic()
        with _paused(source):
            _catch_up_with_paused(successor, _info(source), unchanged)
            _refuse_writes(old)
    else:
        _refuse_writes(old)
    remedy = advised(
        "neither site takes writes; try again",
        Remedy.PROMOTE(old.name, when="to go back"),
        Remedy.PROMOTE_WITH_LOSS(old.name, when="if that fails"),
    )
    for name in [old.primary] if old.primary else knowing_last_promotion(theirs):  # final offsets: a pause can expire
        _catch_up(successor, _replication(old.fleet.links[name]), CATCH_UP_SECONDS, remedy)
    _take_writes(new, primary)
    return began and time.monotonic() - began


@contextmanager
def _paused(primary: Link) -> Iterator[None]:
    try:
        primary.ask("CLIENT", "PAUSE", int(CATCH_UP_SECONDS * 1000), "WRITE")
        yield
    finally:
        try:
            primary.ask("CLIENT", "UNPAUSE")
        except ToolkitError as error:
            log.warning("the pause will end by itself: %s", error)


def _info(link: Link) -> ServerInfo:
    return server_info(text(link.ask("INFO", "server", "replication", "keyspace")))


def _replication(link: Link) -> Replication:
    return _info(link).replication


def _catch_up_with_paused(successor: Link, source: ServerInfo, unchanged: Message) -> None:
    """Raises CheckFailed, also if `successor` lacks keys. `up` does not compare the two sites, so this starts its full sync."""
    _catch_up(successor, source.replication, PAUSED_SECONDS, unchanged)
    copy = _info(successor)
    if missing := least_missing(source, copy):
        successor.ask_all(full_sync_commands(copy.replication))
        raise CheckFailed(
            f"{successor.node.name} lacks {plural(missing, 'key')}, and copies the other site again. Run this command again when "
            "it is in sync; ",
            unchanged,
        )


def _catch_up(follower: Link, goal: Replication, seconds: float, remedy: str | Message) -> None:
    """Wait until `follower` has reached the offset of `goal`. Raises CheckFailed."""

    def missing() -> str | None:
        found = _replication(follower)
        if found.replication_id != goal.replication_id:
            return "it has another replication history"
        return f"it is {goal.offset - found.offset:,} bytes behind" if found.offset < goal.offset else None

    wait_until(f"{follower.node.name} to catch up", missing, seconds, POLL_SECONDS, remedy=remedy)


def _refuse_writes(old: _Side) -> None:
    demote(old.fleet, old.site.access, old.before)
    after = old.look()
    if others := [name for name in old.nodes if not after.of(name).is_standby]:
        raise CheckFailed(f"{', '.join(others)} of stack {old.name} may still take writes; run the same command again")


def _take_writes(new: _Side, primary: str) -> None:
    access, inventory, fleet = new.site.access, new.site.inventory, new.fleet
    ready = [node for node in new.before.nodes if node.is_standby and not node.loading]  # convergence attaches the others later
    waiting = {node.name: node.replication for node in ready if node.replication}
    own = waiting.pop(primary, None)
    current = [name for name, link in waiting.items() if own and link.replication_id == own.replication_id]
    if own:
        send(fleet, access, [out_of_standby(inventory, primary, primary, is_current=True)])
    send(fleet, access, [out_of_standby(inventory, name, primary, name in current) for name in waiting])
    if not inventory.sentinel:
        return
    goal = _replication(fleet.links[primary])

    def replaying() -> str:
        """The backlog has messages of the other site's sentinels, which those of this site must not hear."""
        links = {name: _replication(fleet.links[name]) for name in current}
        done = {name for name, link in links.items() if link.sync_in_progress or (link.link_up and link.offset >= goal.offset)}
        return ", ".join(links.keys() - done)

    wait_until(f"the replicas to follow {primary}", replaying, CONFIRM_SECONDS, POLL_SECONDS, remedy="run the same command again")
    send(fleet, access, decide_sentinels(new.before, inventory, primary).actions)
