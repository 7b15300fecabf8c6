"""What one run of the mover changes on the servers so that no key is lost, and when it takes that back.

`target_replicas.py`, `source_replicas.py` and `msetex.py` each say what they guard against. A process that is killed leaves its
guards in force. The next run finds them on the servers and in the journal.
"""

from collections.abc import Callable, Collection, Iterable, Mapping
from contextlib import suppress
from dataclasses import replace

from topologies.errors import CheckFailed, Unreachable
from topologies.health.observing.slots import ClusterSlots, require_all_slots
from topologies.operations.reshard import source_replicas
from topologies.operations.reshard.conflicting_owners import hidden_importers
from topologies.operations.reshard.journal import Journal, JournalEntry
from topologies.operations.reshard.msetex import Denial, MsetexGuard
from topologies.operations.reshard.slot_plan import Move
from topologies.operations.reshard.target_replicas import (
    ElectionBar,
    await_in_sync,
    barred_nodes,
    one_copy_refusal,
    one_copy_risk,
)
from topologies.remedies import Remedy
from topologies.servers.node_connections import Fleet
from topologies.util.plural import plural
from topologies.util.progress import Report
from topologies.util.waiting import wait_until

SYNC_SECONDS = 30.0
"""How long replicas may make no progress. A container that has crashed is back sooner."""
BRIEF_SECONDS = 2.0
"""The same for a run that ends anyway."""


class Guards:
    """`observe` also keeps the lock of the move."""

    def __init__(self, fleet: Fleet, journal: Journal, observe: Callable[[], ClusterSlots], report: Report) -> None:
        self.bar = ElectionBar(fleet, report)
        self.msetex = MsetexGuard(fleet, report)
        self._fleet = fleet
        self._journal = journal
        self._observe = observe
        self._report = report
        self._targets: set[str] = set()

    # Before keys move

    def require_copies(self, cluster: ClusterSlots, targets: Collection[str]) -> None:
        """Wait until the replicas of the targets are in sync. Raises CheckFailed if one is not."""
        if lacking := await_in_sync(cluster, targets, self._observe, SYNC_SECONDS, self._report):
            raise CheckFailed(one_copy_refusal(lacking, cluster.inventory.stack))

    def await_hidden_importers(self, cluster: ClusterSlots) -> None:
        """Raises CheckFailed if one stays away, and Unreachable for another round when it is back."""
        names = ", ".join(hidden_importers(cluster, self._journal.half_moved))
        if not names:
            return
        wait_until(
            f"{names}, which was importing slots and would take them back without their keys",
            lambda: "it does not answer" if hidden_importers(self._observe(), self._journal.half_moved) else "",
            SYNC_SECONDS,
            remedy=Remedy.UP(cluster.inventory.stack, when="to bring it back"),
        )
        raise Unreachable(f"{names} is back")

    def bar_replicas(self, cluster: ClusterSlots, targets: Iterable[str]) -> None:
        """Bar the replicas of these targets, and of those of earlier rounds, from elections."""
        self._targets.update(targets)
        self.bar.impose(cluster, {cluster.current_primary_for(name) for name in self._targets})

    def before_atomic_migration(self, cluster: ClusterSlots, entry: JournalEntry, moves: Iterable[Move]) -> JournalEntry:
        return self._deny_msetex(cluster, entry, {move.source for move in moves})

    def before_move_by_keys(self, cluster: ClusterSlots, entry: JournalEntry, moves: Iterable[Move]) -> JournalEntry:
        if cluster.inventory.engine.name == "redis":
            self.msetex.allow()
            source_replicas.hold_replicas(self._fleet, cluster, {move.source for move in moves})
        return self._deny_msetex(cluster, entry, ())

    def _deny_msetex(self, cluster: ClusterSlots, entry: JournalEntry, atomic_sources: Collection[str]) -> JournalEntry:
        def record(denials: Collection[Denial]) -> None:
            nonlocal entry
            if not set(denials) <= set(entry.denials):
                entry = replace(entry, denials=tuple(sorted({*entry.denials, *denials})))
                self._journal.write(entry)

        self.msetex.deny(cluster, atomic_sources, record)
        return entry

    # After a failover

    def mark_successors(self, cluster: ClusterSlots, unmarked: Mapping[int, str]) -> dict[str, list[int]]:
        """Tell promoted replicas of sources which slots are half moved; returns those slots by successor.

        `unmarked` are the targets of slots whose marks this run has removed. No lock is needed, which such a primary might refuse
        to write.
        """
        successors = [name for name in source_replicas.held_nodes(cluster) if name in cluster.primaries]
        if not successors:
            return {}
        require_all_slots(cluster)
        self._journal.start_at(cluster.observation)
        noted = (*self._journal.read().half_moved, *self._journal.half_moved)
        target_of = {slot: move.target for move in noted for slot in move.slots}
        target_of |= unmarked
        target_of |= {found.slot: found.target for found in cluster.half_moved}
        marked = {}
        for name in successors:
            marked[name] = source_replicas.mark_and_release(self._fleet, cluster, name, target_of)
            count = plural(len(marked[name]), "half-moved slot")
            self._report(f"{name} has replaced a source, and takes writes now that it knows of {count}")
        return marked

    # The end; no migration may be running

    def finish(self, cluster: ClusterSlots, has_plan: bool) -> None:
        """A plan has not ended while a replica lacks its keys. A run that only finishes half-moved slots must be able to end."""
        if lacking := self.end(cluster, SYNC_SECONDS if has_plan else BRIEF_SECONDS):
            risk = one_copy_risk(lacking, cluster.inventory.stack)
            if has_plan:
                raise CheckFailed(risk)
            self._report(str(risk))

    def end(self, cluster: ClusterSlots, seconds: float = BRIEF_SECONDS) -> dict[str, str]:
        """End each guard that is no longer needed; returns the replicas that have not caught up."""
        self.msetex.allow()
        if not self._has_open_slots(cluster):
            source_replicas.release_all(self._fleet, cluster)
        followed = cluster.followed_now()
        targets = {followed[name] for name in barred_nodes(cluster) if name in followed}
        for name in self._targets:
            with suppress(Unreachable):  # nobody has taken its place, and its replicas stay barred
                targets.add(cluster.current_primary_for(name))
        lacking = await_in_sync(cluster, targets, self._observe, seconds, self._report)
        self.bar.lift(cluster, lacking)
        return lacking

    def _has_open_slots(self, cluster: ClusterSlots) -> bool:
        """By the journal, which also knows the slots whose marks a failover has taken."""
        return any(cluster.owners.get(slot) != move.target for move in self._journal.half_moved for slot in move.slots)
