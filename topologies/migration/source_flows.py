"""Runs the flows of a migration in parallel. They copy, follow and compare, and resume after a server fails."""

import math
import threading
import time
from collections.abc import Callable, Collection, Iterator, Sequence
from concurrent.futures import FIRST_EXCEPTION, ThreadPoolExecutor, wait
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass

from topologies.data.copy.opaque_keys import opaque_keys, require_faithful_copies
from topologies.data.copy.snapshot_requirements import server_fields
from topologies.data.copy.target_shards import TargetShards
from topologies.data.digest import Comparison
from topologies.errors import CheckFailed, ToolkitError, Unreachable
from topologies.migration.comparison import Compared, compare_everything, compare_keys
from topologies.migration.key_counts import count_differences
from topologies.migration.mirror import Mirror
from topologies.migration.module_obstacles import module_notes
from topologies.migration.relay import Relay
from topologies.migration.router import StartAgain
from topologies.migration.server_flow import Flow
from topologies.migration.shard_writer import ShardWriter, checkpoint_names
from topologies.migration.source import Source
from topologies.migration.source_check import SourceCheck
from topologies.migration.source_facts import read_facts
from topologies.migration.source_writes import SourceWrites
from topologies.migration.surplus import count_surplus, remove_surplus
from topologies.migration.target import Target
from topologies.servers.replies import data_memory_bytes, info_fields
from topologies.spec.modules import search
from topologies.util.progress import Report
from topologies.util.waiting import Deadline

PATIENCE_SECONDS = 120.0
"""Timeout without progress, for example during a failover or a network outage."""
RETRY_SECONDS, REPORT_SECONDS = 0.5, 0.1
SMALL_LAG_BYTES = 1 << 18
FEW_KEYS = 2000
"""Few enough keys to compare during the write pause: they take a few hundredths of a second."""
WORTHWHILE = 0.8
"""A round before the write pause counts as progress if it shrinks the remaining keys or changes to this fraction."""
MOST_COMPARISONS = 8
MOST_DIFFERENCES = 3
COMPARING = "comparing all keys with the source's"


@dataclass(frozen=True)
class Status:
    """The progress of a migration, for display. `received` and `expected` are bytes of the relays' initial sync."""

    phase: str
    received: int = 0
    expected: int = 0
    keys: int = 0
    total: int = 0
    size: int = 0
    changes: int = 0
    lag: int = 0
    stale: int = 0


Watch = Callable[[Status], None]


class Flows:
    """The flows from all relays into a target that applications do not use meanwhile."""

    def __init__(self, relays: Sequence[Relay], target: Target, say: Report, report: Watch, mirror: Mirror | None = None) -> None:
        self.target, self.mirror = target, mirror
        self.flows = [Flow(relay, target, len(relays) == 1) for relay in relays]
        self._say, self._report = say, report
        self._shards: TargetShards | None = None
        self._checks: list[tuple[Flow, SourceCheck]] = []
        self.compared = Compared()
        self._search_notes: tuple[str, ...] = ()
        """How the indexes of the target differed from the source's at the last comparison."""
        self._openings: tuple[int, ...] | None = None
        """Each flow's connection count at the last full comparison. A reconnect invalidates that comparison."""

    @property
    def shards(self) -> tuple[str, ...]:
        """The primaries of the target."""
        return self.flows[0].shards

    def close(self) -> None:
        for flow in self.flows:
            flow.close()
        if self.mirror:
            self.mirror.close()

    def open(self) -> bool:
        """Connect all flows, and return whether they resume an earlier run. Raises StartAgain."""
        self._shards = self.target.find_shards()
        begun = [flow.open(self._shards) for flow in self.flows]
        if self.mirror and all(begun):
            self.mirror.await_complete(lambda _: self.catch_up("reading the keys of the source"))
        return all(begun)

    def copy(self) -> None:
        """Copy all keys that were not copied yet."""
        self._each(lambda flow: flow.copy(), "copying keys")
        self.catch_up()

    def catch_up(self, phase: str = "passing on changes") -> None:
        """Apply changes until the lag is small and has stopped shrinking."""

        def follow(flow: Flow) -> None:
            before, lag = math.inf, math.inf
            while flow.stale > FEW_KEYS or lag > SMALL_LAG_BYTES or 0 < lag < WORTHWHILE * before:
                flow.follow(wait=False)
                before, lag = lag, flow.lag_bytes()

        self._each(follow, phase)

    def reach(self, offsets: Sequence[int], seconds: float) -> None:
        """Apply all changes up to these offsets of the source's primaries, without retries."""
        with ThreadPoolExecutor(len(self.flows), thread_name_prefix="flow") as pool:
            list(pool.map(lambda flow, offset: flow.reach(offset, seconds), self.flows, offsets))

    def compare(self, until_few: bool = False) -> Compared:
        """Compare all data with the source's, and then the keys that changed meanwhile: `until_few` are left, or once.

        Begins again when a server fails. Raises CheckFailed when something differs.
        """
        for _ in range(MOST_COMPARISONS):
            try:
                if not self.is_compared:
                    self._say(COMPARING)
                    self._compare_everything()
                self._compare_search()
                self._compare_until(FEW_KEYS if until_few else None)
                if self.is_compared:
                    return self.compared
            except Unreachable as error:
                self._say(f"comparing again when that is over: {error!s}")
                self.catch_up()
        raise CheckFailed("servers failed again and again while their data was compared; run the same command again")

    def _compare_everything(self) -> None:
        with self.standing_still():
            for flow in self.flows:
                flow.changed_keys()
            for _, check in self._checks:
                check.find_suspects()
            openings = self._now_open()
            result = self._require_equal(compare_everything(self.flows, now_ms()))
            if result.left_out_values:
                self._overwrite_opaque_keys()
            self.compared, self._openings = Compared((result,)), openings

    def _compare_search(self) -> None:
        """Compare the indexes, add those that are missing, and wait until the target has indexed all of its keys."""
        first = self.flows[0]
        if not search.has_search(first.ask_relay):
            return
        with self.standing_still():
            found = [search.read_indexes(flow.ask_relay) for flow in self.flows]
            notes = [note for flow, own in zip(self.flows, found, strict=True) for note in flow.copy_search(own)]
            names = {name for own in found for name in own.indexes}
            for shard in self.shards:
                if others := search.index_names(first.writer(shard).ask) - names:
                    notes.append(f"{shard} keeps the Search indexes {search.shown(others)}, which the source does not have")
        self._search_notes = tuple(dict.fromkeys(notes))
        while names and self._is_indexing(names):
            self.catch_up("waiting until Search has indexed all keys")
            time.sleep(RETRY_SECONDS)

    def _is_indexing(self, names: Collection[bytes]) -> bool:
        with self.standing_still():
            return any(search.is_indexing(self.flows[0].writer(shard).ask, name) for shard in self.shards for name in names)

    def _overwrite_opaque_keys(self) -> None:
        """Copy keys again whose DUMPs differ, perhaps only in order. Neither side may change meanwhile."""
        if self.target.is_stack:
            require_faithful_copies(self.target.access.inventory, [flow.relay.server for flow in self.flows])
        for flow in self.flows:
            flow.overwrite([(database, name) for database, names in opaque_keys(flow.control) for name in names])

    def _compare_until(self, few: int | None) -> None:
        """Compare changed keys until `few` remain or their number stops shrinking. Without `few`, compare once."""
        last = math.inf
        while True:
            self.catch_up()
            changed = sum(len(flow.changed) for flow in self.flows)
            if few and (changed <= few or changed > WORTHWHILE * last):
                return
            last = changed
            with self.standing_still():
                for flow, check in self._checks:
                    check.find_suspects(flow.changed)
                self.compare_changed()
            if not few:
                return

    def _now_open(self) -> tuple[int, ...]:
        return tuple(flow.openings for flow in self.flows)

    @property
    def is_compared(self) -> bool:
        """Whether everything was compared, apart from `compare_changed`, since the connections were opened."""
        return self._openings == self._now_open()

    def compare_changed(self) -> int:
        """Compare the keys that changed since the last comparison; returns how many. Both sides must stand still."""
        keys = [flow.changed_keys() for flow in self.flows]
        result = self._require_equal(compare_keys(self.flows, keys, now_ms()))
        for flow, changed in zip(self.flows, keys, strict=True) if result.left_out_values else ():
            flow.overwrite(changed)
        self.compared = Compared((*self.compared.comparisons, result))
        return result.compared

    def check_against(self, source: Source) -> None:
        """Let later comparisons also look for keys that the relays hold differently than the source (source_check.py)."""
        if not self.mirror:  # a mirror reads the source directly
            pairs = zip(self.flows, source.primaries, strict=True)
            self._checks = [(flow, SourceCheck(flow, server, source.login)) for flow, server in pairs]

    def correct_relays(self) -> None:
        """Copy the keys that `check_against` has found directly from the source, whose writes must be paused."""
        for _, check in self._checks:
            check.correct()

    def require_all_keys(self, writes: SourceWrites) -> None:
        """Raises CheckFailed if the source itself has another number of keys than the relays, which must have reached it."""
        relays = [info_fields(bytes(flow.ask_relay("INFO", "keyspace")).decode()) for flow in self.flows]
        found = count_differences(writes.keyspaces(), relays, is_paused=not writes.are_stopped, is_mirrored=bool(self.mirror))
        if difference := next(found, None):
            raise CheckFailed(
                f"the source has {difference}. It has made changes that it did not replicate, as a script does with "
                f"redis.set_repl. Applications stay where they are; end such writes, and {self._repetition} copies everything "
                "once more"
            )

    @property
    def _repetition(self) -> str:
        return "`migrate run` with --again" if self.target.is_stack else "the same command"

    def module_notes(self, source: Source) -> tuple[str, ...]:
        """What of the data of modules could not be checked, and what differed at the last comparison."""
        return (*self._search_notes, *module_notes(read_facts(source), bool(self.mirror)))

    def source_bytes(self) -> int:
        """The memory that the data takes in all relays."""
        return sum(data_memory_bytes(server_fields(flow.control)) for flow in self.flows)

    def histories(self) -> list[str]:
        """The replication id of the server that each relay follows."""
        return [flow.position().replication_id for flow in self.flows]

    def notice_writes(self, seconds: float, present_offsets: Callable[[], Sequence[int]]) -> bool:
        """Whether applications have written since `reach`, or do so within some seconds."""
        before = self.mirror.written if self.mirror else 0
        time.sleep(seconds)
        offsets = present_offsets()
        if self.mirror:  # a mirror also rewrites a key when one of its fields expires
            self.mirror.require_notifications()
            return self.mirror.written > before
        return any(flow.is_written(offset) for flow, offset in zip(self.flows, offsets, strict=True))

    def remove_surplus(self) -> None:
        """Delete keys that the source does not have, where the target was not empty at the beginning."""
        with self.standing_still():
            remove_surplus(self.flows)

    def count_surplus(self) -> tuple[int, int]:
        """Return the number of keys that only the target has, and the target's total."""
        with self.standing_still():
            return count_surplus(self.flows)

    def remove_checkpoints(self) -> None:
        """Delete the checkpoints from the target. The migration cannot resume afterwards."""
        for flow in self.flows:
            for shard in flow.shards:
                flow.writer(shard).remove_checkpoints()

    def status(self, phase: str) -> Status:
        found = [flow.progress for flow in self.flows]
        return Status(
            phase,
            keys=sum(one.keys for one in found),
            total=sum(max(one.total, one.keys) for one in found),  # applications add keys meanwhile
            size=sum(one.size for one in found),
            changes=sum(one.changes for one in found),
            lag=sum(one.lag for one in found),
            stale=sum(flow.stale for flow in self.flows),
        )

    @contextmanager
    def standing_still(self) -> Iterator[None]:
        """Freeze all relays, which buffer incoming changes, and bring the target to the same offsets."""
        with ExitStack() as stack:
            for flow in self.flows:
                stack.enter_context(flow.standing_still())
            yield

    def _require_equal(self, comparison: Comparison) -> Comparison:
        if comparison.differences:
            raise CheckFailed(
                f"{self.target.name} does not hold what the source holds (the source's and its own): "
                f"{'; '.join(comparison.differences[:MOST_DIFFERENCES])}. Applications stay where they are; {self._repetition} "
                "copies everything once more"
            )
        return comparison

    def _each[T](self, do: Callable[[Flow], T], phase: str) -> list[T]:
        """Run a function on all flows in parallel, and report their progress."""
        stop = threading.Event()
        with ThreadPoolExecutor(len(self.flows), thread_name_prefix="flow") as pool:
            jobs = [pool.submit(self._persistently, flow, do, stop) for flow in self.flows]
            try:
                while (state := wait(jobs, REPORT_SECONDS, FIRST_EXCEPTION)).not_done:
                    self._report(self.status(phase))
                    if any(job.exception() for job in state.done):
                        break
                return [job.result() for job in jobs]
            finally:
                stop.set()

    def _persistently[T](self, flow: Flow, do: Callable[[Flow], T], stop: threading.Event) -> T:
        """Run a function on a flow. If a server fails, reconnect and resume from the target's checkpoint."""
        patience, seen, said = Deadline("the servers of the migration", PATIENCE_SECONDS, RETRY_SECONDS), (0, 0), ""
        is_open = True
        while True:
            try:
                if not is_open:
                    self._shards = self.target.find_shards()
                    flow.open(self._shards)
                    if not flow.is_copied:
                        flow.copy()
                    is_open = True
                return do(flow)
            except StartAgain:
                raise
            except ToolkitError as error:
                if not isinstance(error, Unreachable | CheckFailed) or (isinstance(error, CheckFailed) and is_open):
                    raise
                if (now := (flow.progress.keys, flow.progress.changes)) != seen:
                    seen = now
                    patience.restart()
                if stop.is_set() or not patience.pause(error):
                    raise
                if str(error) != said:
                    said = str(error)
                    self._say(f"retrying: {said}")
                is_open = False


def remove_checkpoints(target: Target, sources: int) -> None:
    """Delete the checkpoint of each source server from the target."""
    shards = target.find_shards()
    for number in range(1, sources + 1):
        for shard, name in checkpoint_names(shards, number).items():
            writer = ShardWriter(target, shard, name)
            try:
                writer.remove_checkpoints()
            finally:
                writer.close()


def now_ms() -> int:
    return time.time_ns() // 1_000_000
