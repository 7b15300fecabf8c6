"""A switchover through SENTINEL FAILOVER, for a primary that is gone or whose supervisor cannot lead the sentinels."""

from collections.abc import Callable, Iterable, Iterator, Sequence
from contextlib import ExitStack, contextmanager

from topologies.errors import CheckFailed, InvalidInput, ToolkitError, Undetermined, Unreachable
from topologies.health.observing.parameters import declared_priority
from topologies.operations.role_changes import (
    CONFIRM_SECONDS,
    POLL_SECONDS,
    Switch,
    await_in_sync,
    await_step,
    confirm,
    demote,
    follow,
    follows,
    is_primary,
    pause_writes,
    resume_writes,
)
from topologies.remedies import Remedy
from topologies.servers.node_connections import Fleet, Link
from topologies.servers.replies import SentinelEntry, items, sentinel_entry
from topologies.servers.server_connection import Refused, TimedOut
from topologies.stack.inventory import Inventory, NodeEntry, SentinelSettings
from topologies.util.waiting import Deadline

BARRED, PREFERRED = "0", "1"
"""replica-priority: sentinels promote the lowest number, but never 0."""


def promote_by_sentinel(fleet: Fleet, inventory: Inventory, switch: Switch) -> NodeEntry:
    """Pause writes, let replicas catch up, ask one sentinel, confirm. A named successor gets the best priority meanwhile."""
    settings = inventory.sentinel
    if settings is None:
        raise InvalidInput(f"the inventory of stack {inventory.stack} has no sentinel settings")
    link = fleet.links[switch.to.name]
    old = switch.old

    def has_new_primary() -> bool:
        return any(is_primary(fleet, node) for node in switch.successors)

    if switch.named:
        link.ask("CONFIG", "SET", "replica-priority", PREFERRED)
    try:
        if switch.named:
            await_step(lambda: _any_knows_priority(fleet, inventory, switch.to), 12, "the sentinels' knowledge of the successor")
        asked = _sentinels_to_ask(fleet, inventory, switch)
        if old is not None and not switch.takeover:
            new = _fail_over_while_paused(fleet, settings, asked, old=old, successor=switch.to)
            demote(fleet, inventory, old, new)  # sentinels would do so only after four publish periods, about 10 s
        elif old is not None:
            _ask_one_sentinel(fleet, settings.service, asked)
            await_step(has_new_primary, CONFIRM_SECONDS, "a new primary")
            new = next(node for node in switch.successors if is_primary(fleet, node))
        else:
            _fail_over_without_primary(fleet, settings, asked, has_new_primary)
            new = next(node for node in switch.successors if is_primary(fleet, node))
        if old is not None:
            follow(fleet, old, new)
        return confirm(fleet, switch, new)
    finally:
        if switch.named:
            is_still_stale = switch.stale and not is_primary(fleet, switch.to)
            link.ask("CONFIG", "SET", "replica-priority", BARRED if is_still_stale else declared_priority(inventory))


def _fail_over_while_paused(
    fleet: Fleet, settings: SentinelSettings, asked: Sequence[NodeEntry], *, old: NodeEntry, successor: NodeEntry
) -> NodeEntry:
    """Return the new primary, with `old` still paused. After a request, only the end of the failover lifts that pause.

    A promotion closes the connection to the successor, which may then refuse a new one. So the sentinels are asked too.
    """
    pause_writes(fleet, old)
    try:
        await_in_sync(fleet, old, successor)
        _ask_one_sentinel(fleet, settings.service, asked)
    except ToolkitError:
        resume_writes(fleet, old)
        raise
    deadline = Deadline("a new primary", settings.failover_timeout_ms / 1000 + CONFIRM_SECONDS, POLL_SECONDS)
    while not is_primary(fleet, successor):
        pause_writes(fleet, old)
        views = _views_of_primary(fleet, settings.service, asked)
        for view in views:
            named = fleet.access.inventory.at(view.address)
            if named is not None and named != old:
                return named
        has_ended = len(views) == len(asked) and not any("failover_in_progress" in view.flags for view in views)
        if has_ended and follows(fleet, successor, old):
            resume_writes(fleet, old)
            raise CheckFailed(f"the sentinels have given up the failover, so {old.name} stays primary", Remedy.STATUS())
        if not deadline.pause():
            raise Undetermined(deadline.timeout_message, Remedy.STATUS(when="before you try again"))
    return successor


def _views_of_primary(fleet: Fleet, service: str, sentinels: Sequence[NodeEntry]) -> list[SentinelEntry]:
    """Of the sentinels that answer."""
    names = [sentinel.name for sentinel in sentinels]
    answers = fleet.each(lambda link: sentinel_entry(link.ask("SENTINEL", "MASTER", service)), names)
    return [answer for answer in answers.values() if isinstance(answer, SentinelEntry)]


def _fail_over_without_primary(
    fleet: Fleet, settings: SentinelSettings, asked: Sequence[NodeEntry], has_new_primary: Callable[[], bool]
) -> None:
    """The sentinels have been trying by themselves. So an attempt that is running may fail, and they may refuse every replica."""
    with ExitStack() as meanwhile:

        def has_accepted() -> bool:
            try:
                return _ask_one_sentinel(fleet, settings.service, asked)
            except CheckFailed as error:
                if "NOGOODSLAVE" not in str(error):
                    raise
            meanwhile.enter_context(_accepting_long_outages(fleet.links[asked[0].name], settings))
            return _ask_one_sentinel(fleet, settings.service, asked[:1])

        await_step(lambda: has_new_primary() or has_accepted(), CONFIRM_SECONDS, "the end of the sentinels' own attempt")
        await_step(has_new_primary, CONFIRM_SECONDS, "a new primary")


@contextmanager
def _accepting_long_outages(sentinel: Link, settings: SentinelSettings) -> Iterator[None]:
    """Raise a sentinel's down-after for a while, so that it promotes a replica whose primary was lost before it could notice.

    It passes over a replica whose link had been down for ten times that setting by then. A restart or `up` sets it back too.
    """
    replicas = map(sentinel_entry, items(sentinel.ask("SENTINEL", "REPLICAS", settings.service)))
    outage_ms = max((replica.number("master-link-down-time") for replica in replicas), default=0)
    command = ("SENTINEL", "SET", settings.service, "down-after-milliseconds")
    try:
        sentinel.ask(*command, settings.down_after_ms + max(outage_ms, 0) // 5)
        yield
    finally:
        sentinel.ask(*command, settings.down_after_ms)


def _sentinels_to_ask(fleet: Fleet, inventory: Inventory, switch: Switch) -> list[NodeEntry]:
    """The reachable sentinels; with a named successor, only those that know its priority.

    They are in reverse order, because clients ask the first sentinel, and a failover's leader is the last to report the new
    primary.
    """
    if not switch.named:
        return [sentinel for sentinel in reversed(inventory.sentinels) if _answers(fleet, sentinel)]
    return [sentinel for sentinel in reversed(inventory.sentinels) if _knows_priority(fleet, inventory, sentinel, switch.to)]


def _answers(fleet: Fleet, node: NodeEntry) -> bool:
    try:
        return fleet.links[node.name].ask("PING") == "PONG"
    except ToolkitError:
        return False


def _any_knows_priority(fleet: Fleet, inventory: Inventory, node: NodeEntry) -> bool:
    """Whether some sentinel knows the priority of `node`; they learn it from INFO, every 10 s."""
    return any(_knows_priority(fleet, inventory, sentinel, node) for sentinel in inventory.sentinels)


def _knows_priority(fleet: Fleet, inventory: Inventory, sentinel: NodeEntry, node: NodeEntry) -> bool:
    service = inventory.sentinel.service if inventory.sentinel else ""
    try:
        replies = fleet.links[sentinel.name].ask("SENTINEL", "REPLICAS", service)
    except ToolkitError:
        return False
    entries = [sentinel_entry(reply) for reply in items(replies)]
    return any(e.address == node.address and not e.is_down and e.fields.get("slave-priority") == PREFERRED for e in entries)


def _ask_one_sentinel(fleet: Fleet, service: str, sentinels: Iterable[NodeEntry]) -> bool:
    """Let exactly one sentinel start the failover. Returns False if it is running one already; then too no other is asked."""
    reasons = []
    for sentinel in sentinels:
        try:
            fleet.links[sentinel.name].ask("SENTINEL", "FAILOVER", service)
        except Refused as error:
            if "INPROG" in str(error):
                return False
            reasons.append(f"{sentinel.name}: {error}")
            continue
        except TimedOut:
            return True  # it may have begun, so no other sentinel may be asked
        except Unreachable as error:
            reasons.append(str(error))
            continue
        return True
    raise CheckFailed("no sentinel started a failover: " + "; ".join(reasons))
