"""Who claims which slot while slots move: others who move slots at the same time, and old primaries that come back."""

from collections.abc import Collection, Iterable

from topologies.errors import Unreachable
from topologies.health.observing.slots import ClusterSlots
from topologies.operations.reshard.journal import JournalEntry
from topologies.operations.reshard.slot_plan import Move
from topologies.servers.node_connections import Fleet
from topologies.servers.replies import text
from topologies.util.waiting import Deadline

BUMPS = 2
POLL_SECONDS = 0.05
BUMP_SECONDS = 3.0


def moved_by_others(cluster: ClusterSlots, entry: JournalEntry, half_moved: Collection[int]) -> set[int]:
    """Slots of a move that are neither where they were nor where they go, or that are marked but not in the journal. Pure."""

    def primary_now(name: str) -> str:
        try:
            return cluster.current_primary_for(name)
        except Unreachable:
            return name

    now = {name: primary_now(name) for name in {*entry.placement.values(), *entry.origin.values()}}
    elsewhere = {
        slot
        for slot, target in entry.placement.items()
        if cluster.owners.get(slot) not in (None, now[target], now.get(entry.origin.get(slot, target)))
    }
    marked = {found.slot for found in cluster.half_moved if found.slot in entry.placement}
    return elsewhere | (marked - set(half_moved))


def outdated_marks(cluster: ClusterSlots) -> tuple[tuple[str, int], ...]:
    """Node and slot of each IMPORTING mark that does not name the present owner of the slot. Pure.

    Replicas of Valkey show the marks of their primary, and only that one can remove them.
    """
    return tuple(
        (name, mark.slot)
        for name in cluster.primaries
        for mark in cluster.views[name].open_slots
        if mark.state == "importing"
        and (owner := cluster.owners.get(mark.slot)) not in (None, name)
        and cluster.node_id(str(owner)) != mark.other
    )


def stranded_slots(cluster: ClusterSlots, moves: Iterable[Move]) -> dict[str, list[int]]:
    """Slots that a target claimed just before it died, by the replica that was elected without having heard of that. Pure.

    Their source has given them up, so nobody serves them. After a move key by key, that replica has their keys.
    """
    stranded: dict[str, list[int]] = {}
    for move in moves:
        successors = [name for name in cluster.primaries if cluster.followed_before.get(name) == move.target]
        if move.source in cluster.primaries and move.target not in cluster.views and len(successors) == 1:
            stranded.setdefault(successors[0], []).extend(slot for slot in move.slots if slot not in cluster.owners)
    return {name: slots for name, slots in stranded.items() if slots and cluster.views[name].slots}


def hidden_importers(cluster: ClusterSlots, half_moved: Iterable[Move]) -> list[str]:
    """The former targets of these moves that do not answer, and would take the slots back if the moves were finished. Pure.

    A primary of Valkey takes the slots that it imports when it hears that their source has given them up. Its successor then
    deletes their keys. One that has crashed still has those marks in its files, and may not reach its successor when it starts.
    While the source owns the slots, it returns as a replica like any other.
    """
    if cluster.inventory.engine.name != "valkey":
        return []
    targets = {move.target for move in half_moved}
    return [node.name for node in cluster.inventory.data_nodes if node.name in targets and node.name not in cluster.views]


def raise_epoch(fleet: Fleet, successor: str, other: str) -> None:
    """Raise the epoch of a primary that took over from a target of a move, well above what its predecessor can have.

    A target takes a new epoch when it gets a slot. If it dies right then, it may have written that epoch to its disk before any
    other node heard of it, and its successor is elected with the same one. Of two primaries with the same epoch, the one with the
    smaller id takes a higher one: so the old primary, when it came back, took its slots back with old data (seen on Redis 8.0 and
    Valkey 9.1). A node raises its epoch only above that of another node, hence two nodes take turns.
    """
    for _ in range(BUMPS):
        for name in (other, successor):
            deadline = Deadline(f"{name} to raise its epoch", BUMP_SECONDS, POLL_SECONDS)
            fleet.links[name].ensure_ours()
            while not text(fleet.links[name].ask("CLUSTER", "BUMPEPOCH")).startswith("BUMPED") and deadline.pause():
                pass
