"""Carries out a plan of slot moves, continues it after an interruption, or stops it.

Every round looks at the live cluster, finishes what is half moved, and moves what is not in its place yet. So a failover, a
killed process or slots that somebody moved by hand only mean another round.
"""

import time
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager, suppress
from dataclasses import dataclass, replace

from topologies.errors import Busy, CheckFailed, ToolkitError, Unreachable
from topologies.health.diagnosing.problem_types import shorten
from topologies.health.observing.observation import observe_fleet
from topologies.health.observing.parameters import REQUEST_LIMITS
from topologies.health.observing.slots import ClusterSlots, cluster_slots, require_all_slots
from topologies.operations.reshard import atomic_migration, large_keys
from topologies.operations.reshard.arrivals import Arrivals, Count
from topologies.operations.reshard.conflicting_owners import (
    moved_by_others,
    outdated_marks,
    raise_epoch,
    stranded_slots,
)
from topologies.operations.reshard.cost import arriving_bytes
from topologies.operations.reshard.guards import Guards
from topologies.operations.reshard.journal import Journal, JournalEntry, timestamp
from topologies.operations.reshard.key_mover import KeyMover, Progress
from topologies.operations.reshard.keys_in_flight import InFlight, deliver, describe_missing
from topologies.operations.reshard.method import Method, choose_method, method_for, supported_method
from topologies.operations.reshard.module_state import index_carriers, index_problems, method_beside_indexes
from topologies.operations.reshard.msetex import MsetexWasSent
from topologies.operations.reshard.proposal import Proposal
from topologies.operations.reshard.readiness import refusing_targets, require_memory
from topologies.operations.reshard.replaced_keys import ReplacedKeys
from topologies.operations.reshard.slot_contents import find_large_keys
from topologies.operations.reshard.slot_plan import Move, moves_to, total
from topologies.operations.reshard.snapshots import has_only_snapshots, save_snapshots, start_logs
from topologies.operations.reshard.throttle import Limits
from topologies.remedies import Message, Remedy, advised, joined
from topologies.servers.hidden_keys import await_trim
from topologies.servers.node_connections import Fleet
from topologies.servers.replies import pairs
from topologies.servers.slot_keys import LargeKey, Size
from topologies.stack.inventory import Access
from topologies.util.plural import plural
from topologies.util.progress import Report
from topologies.util.waiting import Deadline

Watch = Callable[[Progress], None]

FRUITLESS_ROUNDS = 4
"""Rounds in a row in which nothing moved, before the mover gives up."""
POLL_SECONDS = 0.1
SETTLE_SECONDS = 20.0
STANDSTILL_SECONDS = 1.0
REPLICA_MIGRATION = "cluster-allow-replica-migration"
"""With `yes`, a primary that gives its last slot away becomes a replica of the new owner and copies all of its data."""
NODE_TIMEOUT = "cluster-node-timeout"


@dataclass(frozen=True)
class MoveResult:
    """What a move did. `keys` and `bytes` were found at the targets afterwards; `keys_before` were in these slots before."""

    slots: int
    keys: int
    bytes: int
    seconds: float
    longest_stall_seconds: float
    keys_before: int = 0


def carry_out(
    access: Access, proposal: Proposal, limits: Limits | None = None, report: Report = print, watch: Watch = lambda _: None
) -> MoveResult:
    """Do what was proposed. Raises CheckFailed for a plan with problems, Busy while another process moves slots."""
    if proposal.problems:
        raise CheckFailed(joined("\n  - ", ("this plan cannot be carried out:", *proposal.problems)))
    placement = {slot: move.target for move in proposal.moves for slot in move.slots}
    origin = {slot: proposal.owners[slot] for slot in placement}
    with _running(access, limits, report, watch) as run:
        cluster = run.settle()
        run.guards.require_copies(cluster, {cluster.current_primary_for(move.target) for move in proposal.moves})
        other = run.lock(cluster, wait=False)
        if other is not None:
            raise CheckFailed(f"another move began in between, by {other.by}")
        entry = JournalEntry(run.journal.holder, timestamp(), proposal.goal, placement, origin, followed=dict(run.followed))
        run.journal.write(entry)
        return run.move(entry, placement, proposal)


def resume(access: Access, limits: Limits | None = None, report: Report = print, watch: Watch = lambda _: None) -> MoveResult:
    """Continue the move in the journal, wherever it was interrupted; without one, finish slots that are half moved."""
    with _running(access, limits, report, watch) as run:
        entry = run.lock(run.settle(), wait=True)
        if entry is not None:
            report(f"continuing the move that {entry.by} started at {entry.since}: {entry.goal}")
        return run.move(entry, entry.placement if entry else {})


def abort(
    access: Access, back: bool = False, limits: Limits | None = None, report: Report = print, watch: Watch = lambda _: None
) -> MoveResult:
    """Stop a move: half-moved slots are finished, all others stay where they are; with `back`, all return to where they were.

    A half-moved slot goes forward because its keys are on both sides: only that way are clients served all the time.
    """
    with _running(access, limits, report, watch) as run:
        entry = run.lock(run.settle(), wait=True)
        if entry is None:
            report("no move is under way")
        elif back:
            report(f"moving slots back to where they were at {entry.since}")
        run.end_migrations()
        return run.move(entry, entry.origin if entry and back else {})


def finish_open_slots(access: Access, report: Report) -> None:
    """Finish the half-moved slots of a move that has stopped, and end its guards. The rest of its plan waits for `resume`."""
    with _running(access, None, report, lambda _: None) as run:
        entry = run.lock(run.settle(), wait=True)
        run.keeps_plan = entry is not None and bool(entry.placement)
        run.move(entry, {})


class _Run:
    """One process that moves slots of one stack and holds the lock for it."""

    def __init__(self, access: Access, fleet: Fleet, journal: Journal, limits: Limits, report: Report, watch: Watch) -> None:
        self.fleet = fleet
        self.journal = journal
        self.has_lock = False
        self.is_finished = False
        self.keeps_plan = False
        self.in_flight: list[InFlight] = []
        self.followed: dict[str, str] = {}
        self.guards = Guards(fleet, journal, self._observe_with_lock, report)
        self._access = access
        self._limits = limits
        self._report = report
        self._watch = watch
        self._moved_by_others: set[int] = set()
        self._raised_epochs: set[str] = set()
        self._unmarked: dict[int, str] = {}
        self._migrating: Sequence[Move] = ()
        self._moving_by_keys: Sequence[Move] = ()
        self._arrivals = Arrivals(access)
        self._replaced = ReplacedKeys(access, report)

    def observe(self) -> ClusterSlots:
        """The cluster now; remembers whom replicas followed, to find the successor of a primary that dies.

        Raises Busy when it is closed for a restore.
        """
        inventory = self._access.inventory
        found = cluster_slots(observe_fleet(self.fleet, inventory), inventory)
        found.observation.require_open("moving slots")
        self.followed |= found.followed_now()
        return replace(found, followed_before=dict(self.followed))

    def lock(self, cluster: ClusterSlots, wait: bool) -> JournalEntry | None:
        """Take the lock; returns the move that is in the journal. With `wait`, wait for a process that may have died."""
        self.journal.start_at(cluster.observation)
        state = self.journal.wait_for_lock(self._report) if wait else self.journal.lock()
        self.has_lock = True
        if state.entry:
            self.followed = {**state.entry.followed, **self.followed}
            self.guards.msetex.temporary.update(state.entry.denials)
        return state.entry

    def move(self, entry: JournalEntry | None, placement: Mapping[int, str], proposal: Proposal | None = None) -> MoveResult:
        """Do rounds until every slot of `placement` is in its place and none is half moved, then count what has arrived."""
        began = time.monotonic()
        sizes = proposal.sizes if proposal else None
        large = proposal.large_keys if proposal and proposal.method == "keys" else None
        is_by_keys = self._limits.needs_key_by_key or (proposal is not None and proposal.method == "keys")
        progress: Progress | None = None
        fruitless = 0
        while True:
            cluster = self.settle()
            before = progress.slots if progress else 0
            try:
                cluster, method = self._prepare(cluster, is_by_keys)
                self._follow_failovers(cluster, placement)
                self._exclude_moved_by_others(cluster, entry)
                half_moved, moves = self._remaining(cluster, placement)
                remaining = [slot for move in (*half_moved, *moves) for slot in move.slots]
                sizes = sizes or self._arrivals.sizes(cluster, remaining)
                progress = progress or Progress(len(remaining), total((*half_moved, *moves), sizes))
                self._expect(cluster, placement, (*half_moved, *moves))
                self._count_migrated(sizes, progress, set(remaining))
                progress.total_slots = progress.slots + len(remaining)
                if not remaining:
                    self.guards.finish(cluster, has_plan=bool(placement))
                    count = self._arrivals.count(cluster, sizes)
                    break
                self._replaced.keep(cluster, half_moved)
                self._require_ready_targets(cluster, half_moved, moves)
                entry = self._keep_emptied_primaries(cluster, entry or self._unplanned(), (*half_moved, *moves))
                method = method_beside_indexes(self._access, moves, method_for(method, remaining, sizes))
                if half_moved or self._has_foreign_marks(cluster) or method == "keys":
                    large = find_large_keys(self._access, cluster, remaining) if large is None else large
                    now = half_moved or _without(moves, {key.slot for key in large}) or moves
                    entry, node_timeout = self._allow_large_keys(cluster, entry, now, large)
                    entry = self.guards.before_move_by_keys(cluster, entry, now)
                    self._move_by_keys(cluster, now, sizes, progress, bool(half_moved), node_timeout)
                else:
                    entry = self._guard_imports(cluster, entry, method, moves)
                    self._move_whole_slots(cluster, method, moves, sizes, progress)
            except CheckFailed, Busy:
                raise
            except ToolkitError as error:
                fruitless = 0 if progress and progress.slots > before else fruitless + 1
                if fruitless >= FRUITLESS_ROUNDS + len(self.in_flight):
                    raise
                self._pause_after(error, cluster, fruitless)
                large = None
        self._finish(cluster, entry, count)
        found, seconds = count.found, time.monotonic() - began
        return MoveResult(progress.slots, found.keys, found.bytes, seconds, progress.longest_stall_seconds, count.keys_before)

    def save_moved_keys(self) -> None:
        if has_only_snapshots(self._access.inventory):
            save_snapshots(self._access, self.fleet, self.observe(), self._report)

    def release(self) -> None:
        """After a stop, end the guards that are no longer needed. The others stay until the move is resumed or aborted."""
        self.journal.require_lock()
        self.end_migrations()
        self.guards.end(self.observe())

    def end_migrations(self) -> None:
        """Cancel the atomic migrations that can be cancelled safely, and wait for the others."""
        cluster = self.observe()
        method = supported_method(self.fleet, cluster)
        if method == "redis":
            atomic_migration.cancel_imports(self.fleet, cluster.primaries)
        if method != "keys":
            atomic_migration.wait_until_idle(self.fleet, method, cluster.primaries, self._keep_lock)

    # Before a round

    def _prepare(self, cluster: ClusterSlots, is_by_keys: bool) -> tuple[ClusterSlots, Method]:
        """The settled `cluster` once the servers themselves move nothing, and the method for this round."""
        if (supported := supported_method(self.fleet, cluster)) != "keys":
            atomic_migration.wait_until_idle(self.fleet, supported, cluster.primaries, self._keep_lock)
            for name in cluster.primaries if supported == "redis" else ():
                await_trim(self.fleet.links[name], self._keep_lock)
            cluster = self.settle()
        return cluster, "keys" if is_by_keys else choose_method(self.fleet, cluster)

    def _pause_after(self, error: ToolkitError, cluster: ClusterSlots, seconds: float) -> None:
        self._report(f"interrupted: {error!s}; looking again")
        if not self.in_flight:  # servers refuse writes for a moment, for example until their replicas have answered
            time.sleep(seconds)
        self.journal.start_at(cluster.observation)

    def _follow_failovers(self, cluster: ClusterSlots, placement: Mapping[int, str]) -> None:
        self._deliver_keys_in_flight(cluster)
        self._protect_successors(cluster, placement)

    def _deliver_keys_in_flight(self, cluster: ClusterSlots) -> None:
        while self.in_flight:
            flight = self.in_flight[0]
            count, missing = deliver(self._access, cluster, flight)
            if count:
                self._report(f"{flight.target} failed before it had replicated {plural(count, 'key')}; they were sent again")
            if missing:
                self.in_flight[0] = replace(flight, keys=missing)
                raise CheckFailed(f"{cluster.current_primary_for(flight.target)} lacks keys that were moved to {flight.target}")
            del self.in_flight[0]

    def _require_ready_targets(self, cluster: ClusterSlots, half_moved: Sequence[Move], moves: Sequence[Move]) -> None:
        if refusals := refusing_targets(self.fleet, (*half_moved, *moves), self._access.inventory.stack):
            raise Unreachable(joined("; ", refusals))
        self.guards.await_hidden_importers(cluster)
        if not half_moved:  # those are finished also without replicas, so that clients are served
            self.guards.require_copies(cluster, {move.target for move in moves})
        if has_only_snapshots(cluster.inventory):
            start_logs(self._access, cluster, {move.target for move in (*half_moved, *moves)}, self._keep_lock)

    def settle(self) -> ClusterSlots:
        """Wait until every slot is served by one primary and all primaries serve clients, for example during a failover."""
        cluster = self._access.inventory.cluster
        deadline = Deadline("all slots to be served", SETTLE_SECONDS + 6 * (cluster.node_timeout_ms / 1000 if cluster else 5.0))
        while True:
            found = self.observe()
            try:
                self._lift_bar_of_successors(found)
                self._remove_outdated_marks(found)
                self._assign_stranded_slots(found)
                require_all_slots(found)
                if waiting := [name for name in found.primaries if not found.views[name].state_ok]:
                    raise Unreachable(f"{', '.join(waiting)} do not serve clients: cluster_state:fail")
                if waiting := [name for name in found.primaries if found.observation.of(name).unconfirmed]:
                    raise Unreachable(f"{', '.join(waiting)} came back and take no writes yet")
                if not self._mark_successors(found):
                    return found
            except (Unreachable, CheckFailed) as error:
                if not deadline.pause(error):
                    raise
            if self.has_lock:
                self._keep_lock()

    def _remove_outdated_marks(self, cluster: ClusterSlots) -> None:
        """Remove IMPORTING marks that name a source which was replaced; the slots stay half moved, and are marked again later.

        A node ignores new owners of a slot that it imports. It keeps counting the slot to the old source, which is gone, and with
        `cluster-require-full-coverage` it therefore refuses all clients, also this process when it needs the journal.
        """
        for name, slot in outdated_marks(cluster):
            self._unmarked[slot] = name
            self.fleet.links[name].ensure_ours()
            self.fleet.links[name].ask("CLUSTER", "SETSLOT", slot, "STABLE")

    def _assign_stranded_slots(self, cluster: ClusterSlots) -> None:
        for name, slots in stranded_slots(cluster, self._moving_by_keys).items():
            link = self.fleet.links[name]
            link.ensure_ours()
            link.ask("CLUSTER", "BUMPEPOCH")
            link.ask_all([("CLUSTER", "SETSLOT", slot, "NODE", cluster.node_id(name)) for slot in slots])
            self._report(f"{name} takes slots {shorten(slots)}, which its primary claimed before it failed")

    def _remaining(self, cluster: ClusterSlots, placement: Mapping[int, str]) -> tuple[tuple[Move, ...], tuple[Move, ...]]:
        """Slots that are half moved, by their marks or by the journal, and slots that are not in their place yet."""
        target_of = {slot: cluster.current_primary_for(move.target) for move in self.journal.half_moved for slot in move.slots}
        target_of |= {slot: cluster.current_primary_for(name) for slot, name in self._unmarked.items()}
        target_of |= {found.slot: cluster.current_primary_for(found.target) for found in cluster.half_moved}
        half_moved = {
            slot: target
            for slot, target in target_of.items()
            if cluster.owners[slot] != target and slot not in self._moved_by_others
        }
        # Forget what has ended, else a slot that moves back later would seem to be half moved again.
        self._unmarked = {slot: name for slot, name in self._unmarked.items() if slot in half_moved}
        if not half_moved and self.journal.half_moved:
            self.journal.clear_half_moved()
        excluded = half_moved.keys() | self._moved_by_others
        wanted = {slot: cluster.current_primary_for(name) for slot, name in placement.items() if slot not in excluded}
        return moves_to(cluster.owners, half_moved), moves_to(cluster.owners, wanted)

    def _unplanned(self) -> JournalEntry:
        """The journal entry for slots that somebody left half moved."""
        return JournalEntry(self.journal.holder, timestamp(), "half-moved slots are finished", {}, {})

    def _protect_successors(self, cluster: ClusterSlots, placement: Mapping[int, str]) -> None:
        """A target that was replaced by its replica must not take its slots back, with old data, when it returns."""
        targets = {*placement.values(), *(move.target for move in self.journal.half_moved)}
        successors = {successor for name in targets if (successor := cluster.current_primary_for(name)) != name}
        for successor in successors - self._raised_epochs:
            other = next((name for name in cluster.primaries if name != successor), None)
            if other is not None:
                raise_epoch(self.fleet, successor, other)
            self._raised_epochs.add(successor)

    def _exclude_moved_by_others(self, cluster: ClusterSlots, entry: JournalEntry | None) -> None:
        """Leave alone the slots of the plan that somebody else moves: two who move the same slot would undo each other's work."""
        if entry is None or not entry.placement:
            return
        half_moved = {slot for move in self.journal.half_moved for slot in move.slots}
        found = moved_by_others(cluster, entry, half_moved) - self._moved_by_others
        if found:
            owners = ", ".join(sorted({cluster.owners[slot] for slot in found}))
            slots = shorten(found)
            self._report(f"somebody else moves slots {slots}, now at {owners}; they are left alone")
            self._moved_by_others |= found

    def _has_foreign_marks(self, cluster: ClusterSlots) -> bool:
        """Those marks stay, so the servers that have them cannot migrate whole slots."""
        return any(slot in self._moved_by_others for _, slot in cluster.open_marks)

    # What the guards need to know of this run

    def _observe_with_lock(self) -> ClusterSlots:
        self._keep_lock()
        return self.observe()

    def _expect(self, cluster: ClusterSlots, placement: Mapping[int, str], moves: Sequence[Move]) -> None:
        """Remember the targets, also those that an earlier process has served, and bar their replicas."""
        self._arrivals.expect(cluster, moves)
        self.guards.bar_replicas(cluster, {*placement.values(), *(move.target for move in moves)})

    def _lift_bar_of_successors(self, cluster: ClusterSlots) -> None:
        """Keys in flight do not keep a replica barred, because they are sent again, unless they were too large to be copied."""
        if all(key.dump is not None for flight in self.in_flight for key in flight.keys):
            self.guards.bar.lift_where_target_failed(cluster, self._migrating)

    def _mark_successors(self, cluster: ClusterSlots) -> bool:
        """Returns whether a source had one."""
        marked = self.guards.mark_successors(cluster, self._unmarked)
        for slots in marked.values():
            self._replaced.suspect(slots)
        return bool(marked)

    def _help_successors(self, mover: KeyMover) -> None:
        """The threads wait for a node that hangs much longer than its failover should. The next round has new guards."""
        cluster = self.observe()
        self.guards.bar.keep(mover.absent_replicas.copy())
        if not mover.has_sent_uncopied and self.guards.bar.lift_where_target_failed(cluster):
            mover.end_soon()
        with suppress(Unreachable, CheckFailed):  # the failover has not ended yet
            if self._mark_successors(cluster):
                mover.end_soon()

    # Parameters that are changed for the time of the move

    def _keep_emptied_primaries(self, cluster: ClusterSlots, entry: JournalEntry, moves: Sequence[Move]) -> JournalEntry:
        """Primaries that give their last slot away stay primaries, and keep their replicas, until the move is over."""
        target_of = {slot: move.target for move in moves for slot in move.slots}
        emptied = set(cluster.owners.values()) - {target_of.get(slot, owner) for slot, owner in cluster.owners.items()}
        nodes = [name for primary in sorted(emptied) for name in (primary, *cluster.replicas_of(primary))]
        return self._change_settings(entry, nodes, {REPLICA_MIGRATION: "no"})

    def _allow_large_keys(
        self, cluster: ClusterSlots, entry: JournalEntry, moves: Collection[Move], large: Collection[LargeKey]
    ) -> tuple[JournalEntry, float]:
        """Raise the node timeout while large keys move, so that their node is not taken for dead; returns it in seconds.

        Raises CheckFailed for a key that would block its node for too long.
        """
        slots = {slot for move in moves for slot in move.slots}
        moving = [key for key in large if key.slot in slots]
        timeout = min(view.node_timeout_ms for view in cluster.views.values()) / 1000
        if not moving:
            return entry, timeout
        if problems := large_keys.problems(moving):
            raise CheckFailed("\n".join(("slots cannot be moved because of large keys:", *(f"  - {line}" for line in problems))))
        needed = max(timeout, large_keys.needed_node_timeout(moving))
        settings = REQUEST_LIMITS | ({NODE_TIMEOUT: str(round(needed * 1000))} if needed > timeout else {})
        return self._change_settings(entry, list(cluster.views), settings), needed

    def _guard_imports(self, cluster: ClusterSlots, entry: JournalEntry, method: Method, moves: Collection[Move]) -> JournalEntry:
        """Keep an atomic migration from dropping writes; see `msetex.py`, and `atomic_migration.py` for targets of Redis."""
        entry = self.guards.before_atomic_migration(cluster, entry, moves)
        targets = sorted({move.target for move in moves}) if method == "redis" else []
        return self._change_settings(entry, targets, atomic_migration.EXIT_AT_REFUSAL)

    def _change_settings(self, entry: JournalEntry, nodes: Sequence[str], settings: Mapping[str, str]) -> JournalEntry:
        """Set parameters of nodes. The journal gets the old values first, so that any process can restore them."""
        known = {(node, parameter) for node, parameter, _ in entry.settings}
        changes = []
        for name in nodes:
            live = pairs(self.fleet.links[name].ask("CONFIG", "GET", *settings))
            changes += [(name, parameter, str(value)) for parameter, value in live.items() if value != settings[parameter]]
        if added := tuple(change for change in changes if change[:2] not in known):
            entry = replace(entry, settings=(*entry.settings, *added))
            self.journal.write(entry)
        for name, parameter, _ in changes:
            self.fleet.links[name].ensure_ours()
            self.fleet.links[name].ask("CONFIG", "SET", parameter, settings[parameter])
        return entry

    def _restore_settings(self, entry: JournalEntry) -> None:
        for name, parameter, value in entry.settings:
            try:
                self.fleet.links[name].ensure_ours()
                self.fleet.links[name].ask("CONFIG", "SET", parameter, value)
            except Unreachable as error:
                self._report(f"{parameter} of {name} could not be set back to {value}: {error!s}; the next `up` does it")

    # A round

    def _move_by_keys(
        self,
        cluster: ClusterSlots,
        moves: Sequence[Move],
        sizes: Mapping[int, Size],
        progress: Progress,
        half_moved: bool,
        node_timeout: float,
    ) -> None:
        """Raises the first failure of a thread, or KeyboardInterrupt, after every thread has finished its group."""
        # A plan for whole slots can fall back to this, which carries no index.
        if not half_moved and (problems := index_problems(self._access, moves, "keys")):
            raise CheckFailed(problems[0], Remedy.RESUME_RESHARD(cluster.inventory.stack, when="once they are dropped"))
        mover = KeyMover(self._access, cluster, self.journal, progress, self._limits, self._report, node_timeout)
        self._moving_by_keys = moves
        threads = mover.start(moves, sizes, half_moved)
        deadline = Deadline("keys to move", STANDSTILL_SECONDS)
        moved = progress.keys
        try:
            while any(thread.is_alive() for thread in threads):
                threads[0].join(POLL_SECONDS) if threads[0].is_alive() else time.sleep(POLL_SECONDS / 10)
                self._keep_lock()
                self._watch(progress)
                if progress.keys != moved:
                    moved = progress.keys
                    deadline.restart()
                elif not deadline.left:
                    self._help_successors(mover)
                    deadline.restart()
        finally:
            mover.end()
            self.in_flight += mover.in_flight
            self.guards.bar.keep(mover.absent_replicas)
        self._watch(progress)
        if mover.failures:
            raise mover.failures[0]

    def _move_whole_slots(
        self, cluster: ClusterSlots, method: Method, moves: Sequence[Move], sizes: Mapping[int, Size], progress: Progress
    ) -> None:
        self._remove_stale_marks(cluster)  # a server with any mark refuses to migrate whole slots
        carriers = index_carriers(self._access, moves) if method == "redis" else []
        now = carriers or atomic_migration.opening_moves(moves, cluster.owners) or moves  # the next round has the rest
        for batch in atomic_migration.batches(method, now, sizes):
            for target, arriving in arriving_bytes(batch, sizes).items():
                require_memory(self.fleet.links[target], arriving, cluster.inventory)
            self._migrating = batch
            try:
                atomic_migration.migrate(self.fleet, method, cluster, batch, lambda: self._watch_migration(method))
            except MsetexWasSent as error:
                atomic_migration.wait_until_idle(self.fleet, method, cluster.primaries, self._keep_lock)
                self.guards.msetex.allow()
                self._report(f"{error!s}; the other slots move key by key")
                return
            self.guards.bar.note_arrival(batch)
            self._count_migrated(sizes, progress)

    def _watch_migration(self, method: Method) -> None:
        """A target of Redis imports beyond its memory limit. One of Valkey ends the migration by itself."""
        self._keep_lock()
        self.guards.msetex.require_none_sent()
        for move in self._migrating if method == "redis" else ():
            require_memory(self.fleet.links[move.target], 0, self._access.inventory)

    def _count_migrated(self, sizes: Mapping[int, Size], progress: Progress, remaining: Collection[int] = ()) -> None:
        """Count the slots of the last atomic migration: the servers finish it also when its round was interrupted."""
        arrived, self._migrating = _without(self._migrating, remaining), ()
        if arrived:
            size = total(arrived, sizes)
            progress.add(sum(len(move.slots) for move in arrived), size.keys, size.bytes)
            self._watch(progress)

    def _keep_lock(self) -> None:
        """Renew the lock. A failure to reach the journal does not lose it: the lease is longer than a failover takes to begin."""
        try:
            self.journal.keep_lock()
        except Busy:
            raise
        except ToolkitError:
            self.journal.start_at(self.observe().observation)

    # The end

    def _remove_stale_marks(self, cluster: ClusterSlots) -> None:
        """Only while no slot is half moved. A mover that was killed while slots changed their owner leaves such marks."""
        for name, slot in cluster.open_marks:
            if slot not in self._moved_by_others:
                self.fleet.links[name].ensure_ours()
                self.fleet.links[name].ask("CLUSTER", "SETSLOT", slot, "STABLE")

    def _finish(self, cluster: ClusterSlots, entry: JournalEntry | None, count: Count) -> None:
        """Remove stale marks and restore parameters.

        Raises CheckFailed when somebody else moved slots of the plan, and Undetermined for missing or replaced keys.
        """
        self._remove_stale_marks(cluster)
        if entry is not None:
            self._restore_settings(entry)
        self.is_finished = True
        if self._moved_by_others:
            raise CheckFailed(
                f"slots {shorten(self._moved_by_others)} of stack {self._access.inventory.stack} were moved by "
                "somebody else at the same time and left as they are; all others are in place. Plan again when nobody else moves "
                "slots"
            )
        count.require_complete(self._access.inventory.stack)
        self._replaced.require_none()


def _without(moves: Sequence[Move], slots: Collection[int]) -> tuple[Move, ...]:
    """The moves without some slots."""
    left = (Move(move.source, move.target, tuple(slot for slot in move.slots if slot not in slots)) for move in moves)
    return tuple(move for move in left if move.slots)


def _after_stop(run: _Run, stack: str) -> Iterator[str | Message]:
    """What the user of a move that has stopped must know."""
    yield from (describe_missing(flight, stack) for flight in run.in_flight)
    yield advised(
        "The move has stopped",
        Remedy.RESUME_RESHARD(stack, when="when the cause is fixed"),
        Remedy.ABORT_RESHARD(stack, when="to leave the other slots where they are"),
    )


@contextmanager
def _running(access: Access, limits: Limits | None, report: Report, watch: Watch) -> Iterator[_Run]:
    nodes = access.inventory.data_nodes
    with Fleet(access, nodes) as fleet, Fleet(access, nodes) as journal_fleet:
        run = _Run(access, fleet, Journal(journal_fleet, access.inventory), limits or Limits(), report, watch)
        try:
            yield run
        except (CheckFailed, Unreachable) as error:
            if run.has_lock and not run.is_finished:
                error.add("\n", joined("\n", _after_stop(run, access.inventory.stack)))
            raise
        finally:
            if run.has_lock and not run.is_finished:
                try:
                    run.release()
                except ToolkitError as error:
                    report(f"the guards of the move stay until it is resumed or aborted: {error!s}")
            if run.has_lock:
                try:
                    run.journal.unlock(delete=run.is_finished and not run.keeps_plan)
                except ToolkitError as error:
                    report(f"the lock could not be given back: {error!s}")
        run.save_moved_keys()  # without the lock, which is a key and would be in the snapshot
