"""Moves slots key by key: mark them with SETSLOT, move the keys with MIGRATE, give the slots to the target.

Slots move in groups. Two groups of a source overlap: while the keys of one move, the other is marked or assigned
(`slot_ownership.py`). `throttle.py` keeps clients served meanwhile.

Every step can be repeated, so an interrupted group is simply moved again. Of a key that is found on both sides the source's copy
counts, because the source answers for a key as long as it has it. A source deletes only the keys that the target has accepted,
and `keys_in_flight.py` covers the time until the target has replicated them.
"""

import threading
from collections import deque
from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

from topologies.errors import CheckFailed, ToolkitError, Unreachable
from topologies.health.diagnosing.problem_types import shorten
from topologies.health.observing.slots import ClusterSlots
from topologies.operations.reshard.former_migration import forget_former_migration, harmless_slot
from topologies.operations.reshard.journal import Journal
from topologies.operations.reshard.keys_in_flight import (
    COPIED_BYTES,
    InFlight,
    await_replicated,
    copies_in,
    gone_from,
    read_command,
    replication_id_of,
)
from topologies.operations.reshard.large_keys import blocking_seconds, describe, needed_node_timeout
from topologies.operations.reshard.migrate import SILENCE_MS, estimated_seconds, migrate_command, take_burst
from topologies.operations.reshard.module_state import with_whole_families
from topologies.operations.reshard.readiness import require_memory
from topologies.operations.reshard.slot_groups import GROUP_KEYS, alternate_targets, groups_of
from topologies.operations.reshard.slot_link import SlotLink
from topologies.operations.reshard.slot_ownership import assign
from topologies.operations.reshard.slot_plan import Move, total
from topologies.operations.reshard.throttle import ClientWaits, Limits, SourceThrottle, measure_waits, slow_wait, usual_waits
from topologies.remedies import Remedy
from topologies.servers.hidden_keys import count_hidden_keys
from topologies.servers.key_connection import KeyLink
from topologies.servers.replies import cluster_nodes
from topologies.servers.server_connection import Refused, worked
from topologies.servers.slot_keys import KeyBatch, LargeKey, Size, count_keys, list_keys
from topologies.servers.timeouts import LARGE_KEY_TIMEOUTS, PROBE_TIMEOUTS, Timeouts
from topologies.spec.modules.time_series import has_time_series
from topologies.stack.inventory import Access
from topologies.util import real_time as time
from topologies.util.progress import Report

MOVERS_PER_SOURCE = 2
"""Each mover handles one group at a time, which bounds the slots left half moved when a process dies."""
ANNOUNCED_BYTES = 1_000_000
"""A key larger than this is announced before it moves."""
RETRIES = 5


@dataclass
class Progress:
    """Progress of a reshard; `total` and `total_slots` are the planned amounts. Movers write it, the display reads it."""

    total_slots: int
    total: Size
    slots: int = 0
    keys: int = 0
    bytes: int = 0
    longest_stall_seconds: float = 0.0
    mutex: threading.Lock = field(default_factory=threading.Lock)

    def add(self, slots: int = 0, keys: int = 0, size: int = 0, stall_seconds: float = 0.0) -> None:
        with self.mutex:
            self.slots += slots
            self.keys += keys
            self.bytes += size
            self.longest_stall_seconds = max(self.longest_stall_seconds, stall_seconds)


class KeyMover:
    """Carries out moves on a cluster that was just observed; used once."""

    def __init__(
        self,
        access: Access,
        cluster: ClusterSlots,
        journal: Journal,
        progress: Progress,
        limits: Limits,
        report: Report = lambda _: None,
        node_timeout_seconds: float | None = None,
    ) -> None:
        """`node_timeout_seconds` is the node timeout that holds now, when it was raised for large keys."""
        declared = access.inventory.cluster
        declared_seconds = declared.node_timeout_ms / 1000 if declared else 5.0
        self._access = access
        self._cluster = cluster
        self._journal = journal
        self._progress = progress
        self._limits = limits
        self._report = report
        self._hidden_keys: dict[str, dict[int, int]] = {}
        self._counting = threading.Lock()
        self._node_timeout = node_timeout_seconds or declared_seconds
        self._most_commands = max(2, int(declared_seconds * 500 / SILENCE_MS / MOVERS_PER_SOURCE))
        self._throttles: dict[str, SourceThrottle] = {}
        self._receiving: dict[str, threading.Semaphore] = {}
        self._waits = ClientWaits(limits)
        self._has_series: bool | None = None
        self._suspects: set[str] = set()
        self._moving: set[int] = set()
        self._sizes: Mapping[int, Size] = {}
        self._threads: list[threading.Thread] = []
        self.stop = threading.Event()
        self.failures: list[ToolkitError] = []
        self.in_flight: list[InFlight] = []
        self.absent_replicas: set[str] = set()
        self.has_sent_uncopied = False

    def start(self, moves: Sequence[Move], sizes: Mapping[int, Size], half_moved: bool = False) -> list[threading.Thread]:
        """Begin in the background; `half_moved` says that keys of these slots may be on both sides already.

        When one thread fails, all stop after the group that they are moving; see `failures` and `in_flight`. So they do
        when a target's replica falls behind; see `absent_replicas`.
        """
        ends = {name for move in moves for name in (move.source, move.target)}
        self._moving = {slot for move in moves for slot in move.slots}
        self._sizes = sizes
        self._calibrate(ends, moves)
        groups_by_source: dict[str, list[Move]] = {}
        for group in groups_of(moves, sizes, self._limits.bytes_per_second):
            groups_by_source.setdefault(group.source, []).append(group)
        threads = []
        for source, groups in groups_by_source.items():
            arguments = (deque(alternate_targets(groups)), half_moved)
            threads += [
                threading.Thread(target=self._run, args=arguments, name=f"mover-{source}", daemon=True)
                for _ in range(min(MOVERS_PER_SOURCE, len(groups)))
            ]
        measuring = (self._access, ends, self._waits, self.stop)
        self._threads = [*threads, threading.Thread(target=measure_waits, args=measuring, name="waits", daemon=True)]
        for thread in self._threads:
            thread.start()
        return threads

    def end_soon(self) -> None:
        """Let every thread finish the group that it is moving, and begin no other."""
        self.stop.set()

    def end(self) -> None:
        """The same, and wait for that."""
        self.end_soon()
        for thread in self._threads:
            thread.join()

    def _calibrate(self, nodes: Collection[str], moves: Sequence[Move] = ()) -> None:
        """Calibrate the throttles to the latency of these nodes before the move."""
        usual = usual_waits(self._access, nodes)
        self._waits.set_usual(slow_wait([wait for waits in usual.values() for wait in waits]))
        for name, waits in usual.items():
            round_trip = min(waits, default=0.0)
            self._throttles[name] = SourceThrottle(self._limits.of_source(name, moves), round_trip)
            self._receiving[name] = threading.Semaphore(self._limits.bursts_in_flight(round_trip))

    def _run(self, waiting: deque[Move], half_moved: bool) -> None:
        """Move groups on this thread's own connections. A failure stops all threads."""
        patience = Timeouts(LARGE_KEY_TIMEOUTS.connect_seconds, max(LARGE_KEY_TIMEOUTS.command_seconds, self._node_timeout))
        links = {node.name: SlotLink(self._access, node, patience) for node in self._access.inventory.data_nodes}
        try:
            self._move_groups(links, waiting, half_moved)
        except ToolkitError as error:
            self.failures.append(error)
            self.stop.set()
        except Exception as error:
            self.failures.append(ToolkitError(f"moving slots failed: {type(error).__name__}: {error}"))
            self.stop.set()
        finally:
            for link in links.values():
                link.close()

    def _move_groups(self, links: Mapping[str, SlotLink], waiting: deque[Move], half_moved: bool) -> None:
        while not self.stop.is_set():
            try:
                group = waiting.popleft()
            except IndexError:
                return
            number = self._move(links, group, half_moved)
            assign(self._access, self._cluster, links, group)
            self._journal.remove_half_moved(number)
            self._progress.add(slots=len(group.slots))
            if self.absent_replicas and not half_moved:
                self.stop.set()

    # One group

    def _move(self, links: Mapping[str, SlotLink], group: Move, half_moved: bool) -> int:
        """Mark a group's slots and move their keys; returns its number in the journal."""
        source, target = links[group.source], links[group.target]
        source.ensure_ours()
        target.ensure_ours()
        batches = self._list(source, group)
        if not half_moved:
            require_memory(target, self._bytes_of(group, batches), self._access.inventory)
            self._require_no_misplaced_keys(target, group)
            self._require_no_marks((source, target), group)
        number = self._journal.add_half_moved(group)
        target.set_slots(group.slots, "IMPORTING", self._cluster.node_id(group.source))
        source.set_slots(group.slots, "MIGRATING", self._cluster.node_id(group.target))
        replicas = [links[name] for name in self._cluster.replicas_of(group.target)]
        self._migrate(source, target, replicas, batches)
        # Listed again at least once: keys may have come to an empty slot before it was marked.
        while batches := self._list(source, group):
            self._migrate(source, target, replicas, batches)
        return number

    def _bytes_of(self, group: Move, listed: Sequence[KeyBatch]) -> int:
        """What a group brings to its target. Only the first keys of a large slot are listed, and the plan may be outdated."""
        return max(total([group], self._sizes).bytes, sum(batch.size_bytes for batch in listed))

    def _list(self, source: KeyLink, group: Move) -> list[KeyBatch]:
        with self._throttles[group.source].turn:
            batches = list_keys(source, group.slots, GROUP_KEYS)
        self._check_large_keys(source, batches)
        if batches and self._has_series is None:
            self._has_series = has_time_series(source.ask)
        if not self._has_series:
            return batches
        with self._throttles[group.source].turn:
            return with_whole_families(source, batches)

    def _check_large_keys(self, source: KeyLink, batches: Sequence[KeyBatch]) -> None:
        """Announce keys that will block their node. Raises Unreachable to force a replan if one outgrew the node timeout."""
        for batch in batches:
            if batch.size_bytes < ANNOUNCED_BYTES:
                continue
            answer: Any = worked(source.raw([("TYPE", batch.keys[0])], batch.database)[0])
            key = LargeKey(source.node.name, batch.slot, batch.database, batch.keys[0], batch.size_bytes, answer.decode())
            if needed_node_timeout([key]) > 1.1 * self._node_timeout:
                raise Unreachable(f"{describe(key)}, has grown")
            self._report(f"{describe(key)}, moves alone; its node answers nobody for about {blocking_seconds(key):.2f} s")

    def _require_no_misplaced_keys(self, target: KeyLink, group: Move) -> None:
        with self._counting:  # once, and before any mover marks a slot on this target
            if (name := target.node.name) not in self._hidden_keys:
                self._hidden_keys[name] = count_hidden_keys(target)
                self._forget_former_migration(target)
        misplaced = sorted({*count_keys(target, group.slots), *self._hidden_keys[name].keys() & group.slots})
        if misplaced:
            raise CheckFailed(
                f"{target.node.name} holds keys of slots {shorten(misplaced)} that it does not own. Moving these slots there "
                "could bring deleted keys back, so nothing was moved",
                Remedy.REPAIR(self._access.inventory.stack, then="this command again"),
            )

    def _forget_former_migration(self, target: KeyLink) -> None:
        name = target.node.name
        if self._access.inventory.engine.name != "redis" or not self._cluster.replicas_of(name):
            return
        if (slot := harmless_slot(self._cluster.owners, name, self._moving, self._hidden_keys[name])) is not None:
            forget_former_migration(target, slot)

    def _require_no_marks(self, links: Sequence[KeyLink], group: Move) -> None:
        """Raise Unreachable, which forces a replan, if another process has begun to move a slot of the group."""
        for link in links:
            answer: Any = link.ask("CLUSTER", "NODES")
            marks = [mark for node in cluster_nodes(answer.decode()) if "myself" in node.flags for mark in node.open_slots]
            marked = sorted({mark.slot for mark in marks} & set(group.slots))
            if marked:
                raise Unreachable(f"somebody else moves slots {shorten(marked)} of {link.node.name}")

    def _migrate(self, source: KeyLink, target: KeyLink, replicas: Sequence[KeyLink], batches: Sequence[KeyBatch]) -> None:
        """Send the batches in bursts; each burst blocks the source for about `stall_seconds`."""
        throttle, receiving = self._throttles[source.node.name], self._receiving[target.node.name]
        waiting = deque(batches)
        failed = 0
        while waiting:
            burst = take_burst(waiting, throttle.burst_seconds, self._most_commands)
            following = [replica for replica in replicas if replica.node.name not in self.absent_replicas]
            if any(batch.size_bytes >= COPIED_BYTES for batch in burst):
                self.has_sent_uncopied = True
            reading = [read_command(burst)] if following else []
            commands = [*reading, *(migrate_command(self._access, target.node, batch) for batch in burst)]
            with throttle.turn:
                if pause := throttle.pause(time.perf_counter()):
                    time.sleep(pause)
                with receiving:
                    if target.node.name in self._suspects:
                        self._probe(target)
                    began = time.perf_counter()
                    replies = source.raw(commands, burst[0].database)
                estimated, moved_bytes = sum(map(estimated_seconds, burst)), sum(batch.size_bytes for batch in burst)
                blocked = throttle.record(estimated, began, time.perf_counter(), moved_bytes, self._waits.share)
            if following:
                self._await_replicated(source, target, following, burst, copied=worked(replies.pop(0)))
            for batch, reply in zip(burst, replies, strict=True):
                if not isinstance(reply, Refused):
                    self._progress.add(keys=len(batch.keys), size=batch.size_bytes, stall_seconds=blocked)
                elif str(reply).startswith("IOERR") and failed < RETRIES:
                    failed += 1
                    waiting.append(batch)
                    self._suspects.add(target.node.name)
                elif "OOM" in str(reply):
                    raise CheckFailed(
                        f"{target.node.name} ran out of memory in the middle of slot {batch.slot}, which stays half moved. Raise "
                        "memory.maxmemory or remove data"
                    )
                else:
                    raise Unreachable(f"{source.node.name} could not move keys to {target.node.name}: {reply}")

    def _await_replicated(
        self, source: KeyLink, target: KeyLink, replicas: Sequence[KeyLink], burst: Sequence[KeyBatch], copied: bytes
    ) -> None:
        """Wait for the target's replicas. If the target fails, add the keys that have left the source to `in_flight`."""
        try:
            self.absent_replicas.update(await_replicated(target, replicas))
        except ToolkitError:
            if keys := gone_from(source, list(copies_in(burst, copied))):
                self.in_flight.append(InFlight(target.node.name, replication_id_of(self._cluster, target.node.name), keys))
            raise

    def _probe(self, target: KeyLink) -> None:
        """Check a target after an IOERR, before sending it more. Raises Unreachable if it does not answer."""
        link = KeyLink(self._access, target.node, timeouts=PROBE_TIMEOUTS)
        try:
            link.ensure_ours()
        finally:
            link.close()
        self._suspects.discard(target.node.name)
