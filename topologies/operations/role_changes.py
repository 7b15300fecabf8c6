"""The steps that all kinds of switchover share: pause writes, catch up, demote, confirm.

They use the connections of a fleet that has observed the stack. Clients open more connections while writes are paused, so a
paused primary may refuse a new one.
"""

import logging
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from topologies.endpoint.handover import release_endpoints
from topologies.errors import CheckFailed, ToolkitError, Undetermined, Unreachable
from topologies.health.observing.key_counts import missing_keys
from topologies.remedies import Remedy
from topologies.servers.node_connections import Command, Fleet, Link
from topologies.servers.replies import Replication
from topologies.servers.replies import role as parse_role
from topologies.servers.server_connection import Refused
from topologies.stack.inventory import Inventory, NodeEntry
from topologies.util.plural import plural
from topologies.util.waiting import wait_until

POLL_SECONDS = 0.004
CATCH_UP_SECONDS = 5.0
CONFIRM_SECONDS = 15.0

log = logging.getLogger(__name__)


@dataclass(frozen=True)
class Switch:
    """The plan: `to` becomes primary of `shard`. `old` is its primary now; None when the shard has none.

    `named`: `to` is certain. Only in a takeover may sentinels choose another replica that is in sync.
    `stale`: `to` has not been in sync since its start. It counts as named, because sentinels would not choose it.
    `successors`: the replicas of which one becomes primary.
    """

    shard: int
    old: NodeEntry | None
    to: NodeEntry
    takeover: bool
    named: bool = False
    stale: bool = False
    successors: tuple[NodeEntry, ...] = ()


def role_of(fleet: Fleet, node: NodeEntry) -> Replication | None:
    try:
        return parse_role(fleet.links[node.name].ask("ROLE"))
    except ToolkitError:
        return None


def await_step(condition: Callable[[], bool], seconds: float, what: str) -> None:
    remedy = Remedy.STATUS(when="before you try again")
    wait_until(what, lambda: None if condition() else "not yet", seconds, POLL_SECONDS, error=Undetermined, remedy=remedy)


def is_primary(fleet: Fleet, node: NodeEntry) -> bool:
    role = role_of(fleet, node)
    return role is not None and role.role == "primary"


def follows(fleet: Fleet, node: NodeEntry, primary: NodeEntry) -> bool:
    role = role_of(fleet, node)
    return role is not None and role.role == "replica" and role.primary_address == primary.address


def confirm(fleet: Fleet, switch: Switch, new: NodeEntry, seconds: float = CONFIRM_SECONDS) -> NodeEntry:
    """Wait until the new primary confirms its role, and the old one too unless it is gone."""
    await_step(lambda: is_primary(fleet, new), seconds, f"{new.name} as primary")
    old = switch.old
    if old is not None and not switch.takeover:
        await_step(lambda: follows(fleet, old, new), seconds, f"{old.name} as replica of {new.name}")
    return new


def pause_writes(fleet: Fleet, old: NodeEntry) -> None:
    """Begin or extend the pause. It ends after CONFIRM_SECONDS, in case this process dies."""
    fleet.links[old.name].ask("CLIENT", "PAUSE", int(CONFIRM_SECONDS * 1000), "WRITE")


def resume_writes(fleet: Fleet, old: NodeEntry) -> None:
    try:
        fleet.links[old.name].ask("CLIENT", "UNPAUSE")
    except ToolkitError:
        return  # it has stopped or hangs; the pause ends by itself


def await_in_sync(fleet: Fleet, old: NodeEntry, successor: NodeEntry) -> None:
    """While writes are paused, wait until the successor has the primary's offset. Raises CheckFailed if it lacks keys."""

    def has_offset() -> bool:
        source = role_of(fleet, old)
        copy = role_of(fleet, successor)
        return source is not None and copy is not None and copy.offset >= source.offset

    await_step(has_offset, CATCH_UP_SECONDS, f"{successor.name} with everything that {old.name} has")
    if missing := missing_keys(fleet.links[old.name], fleet.links[successor.name]):
        raise incomplete_successor(old, successor, missing)


def incomplete_successor(old: NodeEntry, successor: NodeEntry, missing: int) -> CheckFailed:
    reason = f"{successor.name} lacks {plural(missing, 'key')}, so {old.name} stays primary"
    return CheckFailed(reason, Remedy.UP(when="to let the replica copy it again"))


def first_refusal(link: Link, commands: Sequence[Command]) -> Refused | None:
    """Send commands in one write, so that the server gets all of them or none, whenever this process dies."""
    return next((reply for reply in link.try_all(commands) if isinstance(reply, Refused)), None)


def demote(fleet: Fleet, inventory: Inventory, old: NodeEntry, new: NodeEntry) -> None:
    """Make the paused primary a replica of the promoted one. Raises Undetermined unless it confirms that."""
    if inventory.endpoints:
        try:
            release_endpoints(fleet.links[old.name], fleet.links[new.name])
        except ToolkitError as error:  # `old` must be demoted in any case
            log.warning("clients of the endpoint may be told READONLY for a moment: %s", error)
    try:
        refusal = first_refusal(fleet.links[old.name], _follow_and_resume(new))
    except Unreachable as error:
        raise Undetermined(f"{new.name} is primary, but {old.name} may still be one: ", error, Remedy.STATUS()) from None
    if refusal:
        raise Undetermined(f"{new.name} is primary, but {old.name} refuses to follow it: {refusal}", Remedy.STATUS())


def follow(fleet: Fleet, node: NodeEntry, primary: NodeEntry) -> None:
    """Let a node follow `primary`. One that is down or loading learns of it when it starts (topologies/node/role.sh)."""
    try:
        link = fleet.links[node.name]
        link.ensure_ours()
        refusal = first_refusal(link, [*_follow_and_resume(primary), ("CONFIG", "REWRITE")])
    except Unreachable:
        return
    if refusal:
        raise refusal


def _follow_and_resume(primary: NodeEntry) -> list[Command]:
    """A paused replica applies nothing from its primary. In a transaction, the pause ends only if the role changes."""
    return [("MULTI",), ("REPLICAOF", primary.address, primary.port), ("CLIENT", "UNPAUSE"), ("EXEC",)]
