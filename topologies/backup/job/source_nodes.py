"""Chooses the node that each shard is read from: a replica in sync that heard from its primary recently, else the primary.

Pure, except for `ask_nodes` and `catch_up`.
"""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Literal

from topologies.errors import CheckFailed, ToolkitError, Unreachable
from topologies.health.observing.observation import cluster_view
from topologies.operations.reshard.lease import LEASE, is_valid
from topologies.remedies import Remedy, joined
from topologies.servers.node_connections import Fleet, Link
from topologies.servers.replies import Replication, ServerInfo, Slots, info_fields, module_names, server_info, text, uncovered
from topologies.servers.server_connection import Refused
from topologies.stack.inventory import Inventory, NodeEntry
from topologies.util.progress import Report
from topologies.util.waiting import Deadline

ANSWER_SECONDS = 5.0
CATCH_UP_POLL_SECONDS = 0.01


@dataclass(frozen=True)
class NodeReport:
    """A node's state. `silent_seconds`: since a replica last heard from its primary. `has_open_slots`: slots are moving."""

    info: ServerInfo
    slots: Slots
    silent_seconds: int
    has_open_slots: bool = False
    modules: frozenset[str] = frozenset()

    @property
    def link(self) -> Replication:
        return self.info.replication


NodeReports = Mapping[str, NodeReport | ToolkitError]
"""By node; an error for a node that did not answer."""


@dataclass(frozen=True)
class SnapshotSource:
    """The node that a shard is read from, and what it said about itself.

    `acknowledged_offset` is the primary's offset when the backup began. A snapshot from before it lacks acknowledged writes.
    """

    shard: int
    primary: NodeEntry
    node: NodeEntry
    role: Literal["primary", "replica"]
    slots: Slots
    lag_bytes: int
    keys: int
    used_memory_bytes: int
    data_memory_bytes: int
    acknowledged_offset: int = 0
    expiries: tuple[int, ...] | None = None


def ask_nodes(fleet: Fleet, inventory: Inventory) -> dict[str, NodeReport | ToolkitError]:
    """Query every data node, using only commands that the `backup` user may run."""

    def ask(link: Link) -> NodeReport:
        commands: list[list[str]] = [["INFO"]]
        if inventory.topology == "cluster":
            commands += [["CLUSTER", "MYID"], ["CLUSTER", "NODES"], ["CLUSTER", "INFO"], LEASE]
        replies = link.try_all(commands)
        lease = replies.pop() if inventory.topology == "cluster" else None  # refused by all but the node with its slot
        for reply in replies:
            if isinstance(reply, Refused):
                raise reply
        texts = [text(reply) for reply in replies]  # type: ignore[arg-type]
        view = cluster_view(texts[1], texts[2], texts[3]) if len(texts) > 1 else None
        return NodeReport(
            info=server_info(texts[0]),
            slots=view.slots if view else (),
            silent_seconds=int(info_fields(texts[0]).get("master_last_io_seconds_ago", "0")),
            has_open_slots=bool(view and view.open_slots) or is_valid(lease, texts[0]),
            modules=module_names(texts[0]),
        )

    return fleet.each(ask, [node.name for node in inventory.data_nodes], ANSWER_SECONDS)


def choose_sources(
    reports: NodeReports, inventory: Inventory, prefer: Literal["replica", "primary"], max_lag_seconds: int
) -> tuple[SnapshotSource, ...]:
    """One source for each shard that serves anything, numbered from 1 in the order of their primaries.

    Raises Unreachable or CheckFailed naming the shards that cannot be read, because a backup without them would be worth nothing.
    """
    known = {name: one for name, one in reports.items() if isinstance(one, NodeReport)}
    primaries = [node for node in inventory.data_nodes if node.name in known and known[node.name].link.role == "primary"]
    if inventory.topology == "cluster":
        primaries = [node for node in primaries if known[node.name].slots]
        if uncovered(known[node.name].slots for node in primaries):
            _refuse_unreadable_shard(inventory, {node.shard for node in primaries}, reports)
    elif not primaries and any(report.link.is_standby for report in known.values()):
        return (_standby_source(known, inventory, max_lag_seconds),)
    elif not primaries and (silent := [answer for answer in reports.values() if isinstance(answer, ToolkitError)]):
        raise CheckFailed("a backup needs one primary, and none answers: ", joined("; ", silent), Remedy.STATUS(inventory.stack))
    elif len(primaries) != 1:
        names = ", ".join(node.name for node in primaries) or "none"
        raise CheckFailed(f"a backup needs one primary, and there are {len(primaries)} ({names})", Remedy.STATUS(inventory.stack))
    ordered = sorted(primaries, key=lambda node: (node.shard, node.member))
    return tuple(_source(number, node, known, inventory, prefer, max_lag_seconds) for number, node in enumerate(ordered, start=1))


def offset_of(link: Link) -> int:
    """How far a primary has written its replication stream, or a replica has applied it."""
    role = link.ask("ROLE")
    assert isinstance(role, list)  # noqa: S101 - what ROLE answers
    return int(str(role[1 if role[0] == "master" else 4]))


def catch_up(
    fleet: Fleet, sources: Sequence[SnapshotSource], reports: NodeReports, max_lag_seconds: int, report: Report
) -> list[SnapshotSource]:
    """Wait until the replicas among `sources` have every acknowledged write. One that takes too long gives way to its primary."""
    inventory = fleet.access.inventory
    known = {name: answer for name, answer in reports.items() if isinstance(answer, NodeReport)}
    deadline = Deadline("the replicas to catch up", max_lag_seconds, CATCH_UP_POLL_SECONDS)
    current = []
    for source in sources:
        if not source.lag_bytes:
            current.append(source)
            continue
        primary = _source(source.shard, source.primary, known, inventory, "primary", max_lag_seconds)
        if _reaches(fleet.links[source.node.name], source.acknowledged_offset, deadline):
            current.append(replace(primary, node=source.node, role="replica"))  # its own figures were out of date
        else:
            report(f"shard {source.shard}: {source.node.name} is more than {max_lag_seconds} s behind, so its primary is read")
            current.append(primary)
    return current


def _reaches(replica: Link, offset: int, deadline: Deadline) -> bool:
    try:
        while offset_of(replica) < offset:
            if not deadline.pause(replica.node.name):
                return False
    except ToolkitError:  # the primary is read instead
        return False
    return True


def slots_served(reports: NodeReports) -> tuple[Slots, ...]:
    """The ranges of slots that are served together, whichever node serves them. Raises CheckFailed while slots are moving.

    A key that moves from a shard that is read later to one that was read already would be in neither snapshot.
    """
    primaries = {name: one for name, one in reports.items() if isinstance(one, NodeReport) and one.link.role == "primary"}
    if moving := sorted(name for name, one in primaries.items() if one.has_open_slots):
        raise CheckFailed(f"slots of {', '.join(moving)} are moving; make a backup when that reshard has ended")
    return tuple(sorted(one.slots for one in primaries.values() if one.slots))


def _refuse_unreadable_shard(inventory: Inventory, readable: set[int], reports: NodeReports) -> None:
    """Raise Unreachable if a shard outside `readable` has an unreachable node. Otherwise it has no slots, and so no data."""
    for shard in (shard for shard in inventory.shards if shard not in readable):
        members = [node.name for node in inventory.data_nodes if node.shard == shard]
        for name in members:
            answer = reports.get(name, f"{name} was not asked")
            if not isinstance(answer, NodeReport):
                raise Unreachable(f"shard {shard} cannot be read, so the backup would not be complete: ", answer)


def _source(
    number: int, primary: NodeEntry, known: Mapping[str, NodeReport], inventory: Inventory, prefer: str, max_lag_seconds: int
) -> SnapshotSource:
    head = known[primary.name]
    if head.info.persistence.loading:
        raise Unreachable(f"{primary.name} is still loading its data; try again when it has ended")
    replicas = [
        node
        for node in inventory.data_nodes
        if node.name in known and _follows(known[node.name], primary) and _is_current(known[node.name], max_lag_seconds)
    ]
    best = max(replicas, key=lambda node: known[node.name].link.offset, default=None) if prefer == "replica" else None
    node = best or primary
    report = known[node.name]
    return SnapshotSource(
        shard=number,
        primary=primary,
        node=node,
        role="replica" if best else "primary",
        slots=head.slots,
        lag_bytes=max(0, head.link.offset - report.link.offset) if best else 0,
        keys=report.info.keys,
        used_memory_bytes=report.info.used_memory_bytes,
        data_memory_bytes=report.info.data_memory_bytes,
        acknowledged_offset=head.link.offset,
    )


def _standby_source(known: Mapping[str, NodeReport], inventory: Inventory, max_lag_seconds: int) -> SnapshotSource:
    """Choose a standby node within the lag limit. Raises CheckFailed if all lag: the backup would be older than its date."""
    for name, report in known.items():
        lag = report.link.standby_lag_seconds
        if report.link.link_up and lag is not None and lag <= max_lag_seconds:
            return replace(_source(1, inventory.node(name), known, inventory, "primary", max_lag_seconds), role="replica")
    raise CheckFailed(
        f"no node of this standby is within {max_lag_seconds} s of the other site (backup.max_lag_seconds)",
        Remedy.STATUS(inventory.stack),
    )


def _follows(report: NodeReport, primary: NodeEntry) -> bool:
    return report.link.primary_address == primary.address


def _is_current(report: NodeReport, max_lag_seconds: int) -> bool:
    link = report.link
    return (
        link.link_up
        and not link.sync_in_progress
        and not report.info.persistence.loading
        and report.silent_seconds <= max_lag_seconds
    )
