"""Copies snapshots into a running stack of any shape, key by key.

Everything that can make it fail is checked before the stack is changed: all snapshots are loaded into scratch servers, read, and
compared with each other and with what the stack can hold. Keys of modules are copied once on trial.
"""

import math
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from contextlib import ExitStack, closing, contextmanager, suppress
from dataclasses import dataclass
from functools import partial, reduce
from itertools import combinations
from operator import add
from typing import Any

from topologies.data.copy.key_filter import ALL_KEYS, KeyFilter
from topologies.data.copy.loading import load_snapshots
from topologies.data.copy.module_state import copy_search, read_search, require_search_fits
from topologies.data.copy.opaque_keys import require_faithful_copies
from topologies.data.copy.side_by_side import each, ignore
from topologies.data.copy.snapshot_requirements import (
    library_conflict,
    loaded_keys,
    memory_by_target,
    read_libraries,
    server_fields,
    shared_key,
    used_databases,
    used_slots,
)
from topologies.data.copy.stream import CopyNotes, CopyPosition, CopyProgress, stream
from topologies.data.copy.target_readiness import require_disk, require_writable
from topologies.data.copy.target_shards import TargetConnection, TargetShards, connect, disconnect, find_targets
from topologies.data.digest import Comparison, Digest, boundaries_from, compare_copies, compare_until_certain, of_data
from topologies.data.scratch_content import Content
from topologies.data.scratch_log import name_of, too_many_databases
from topologies.data.scratch_server import DUMP_SECONDS, ScratchConnection, ScratchServer
from topologies.data.snapshot_digest import digest_scratch
from topologies.data.stack_digest import digest_stack
from topologies.errors import CheckFailed, HoldsData, InvalidInput, ToolkitError, Undetermined, Unreachable
from topologies.health.observing.data_work import DataWork
from topologies.health.observing.observation import observe_stack
from topologies.servers.capacity import Capacity, more_memory, read_capacity
from topologies.servers.node_connections import Fleet
from topologies.servers.replies import data_memory_bytes, databases_with_keys
from topologies.spec.modules.known import loaded_modules, unchecked
from topologies.spec.modules.search import Definitions, index_names
from topologies.stack.inventory import Access
from topologies.util.plural import plural
from topologies.util.progress import Report
from topologies.util.waiting import Deadline

FAILOVER_SECONDS = 60.0
"""How long a stack may take until all keys have a primary again."""
POLL_SECONDS = 0.5
REPLICA_SECONDS = 120.0
DELETE_STEP = """
local step = redis.call('SCAN', ARGV[1], 'COUNT', 2000)
for _, key in ipairs(step[2]) do redis.call('UNLINK', key) end
return step[1]
"""


@dataclass(frozen=True)
class CopyResult:
    """What was copied. The seconds count from the beginning: snapshots loaded and read, keys copied, replicas in sync, digests
    compared. `expired` keys were in the snapshots, and past their expiry when it was their turn."""

    keys: int
    bytes: int
    loaded_seconds: float
    streamed_seconds: float
    redundant_seconds: float
    verified_seconds: float
    comparison: Comparison
    resumed: bool
    expired: int = 0

    @property
    def key_count(self) -> int:
        return self.keys


@dataclass(frozen=True)
class LoadedSnapshot:
    """A snapshot in its scratch server. `is_begun`: an earlier run has copied keys from it."""

    scratch: ScratchServer
    digest: Digest
    is_begun: bool


def copy_into_stack(
    access: Access,
    snapshots: Sequence[Content],
    replace: bool,
    resume: bool = False,
    watch: CopyProgress = ignore,
    say: Report = ignore,
    begin: Callable[[Callable[[], None]], None] = lambda last_look: last_look(),
    key_filter: KeyFilter = ALL_KEYS,
) -> CopyResult:
    """Make the stack hold exactly what `key_filter` chooses of the snapshots. Applications must be locked out meanwhile.

    `begin` is called before the first change. It locks applications out, and then calls its argument, which raises HoldsData when
    they have written something until then. With `resume`, a copy of the same snapshots that was killed goes on where it stopped:
    only for a stack to which nobody has written since. Raises HoldsData when the stack has data and `replace` is False,
    InvalidInput when a snapshot cannot be loaded, CheckFailed when it does not fit or the stack holds something else in the end,
    Undetermined when others have written to it.
    """
    began = time.monotonic()
    shards = find_targets(access)
    with ExitStack() as stack:
        loaded = _load(stack, access, snapshots, key_filter, say)
        _require_distinct_keys(snapshots, [one.scratch for one in loaded])
        require_room(access.accepting_eviction(replace), shards, [one.scratch for one in loaded])
        require_faithful_copies(access.inventory, [one.scratch for one in loaded if one.digest.opaque])
        definitions = each(loaded, lambda one, _: read_search(one.scratch))
        all_keys = sum(one.scratch.ask_once(loaded_keys) for one in loaded)
        expected = reduce(add, (one.digest for one in loaded))
        if expected.all.keys * 2 < all_keys:
            say(f"warning: {all_keys - expected.all.keys:,} of the {all_keys:,} keys have expired, and will not be copied")
        resumed = resume and any(one.is_begun for one in loaded)
        if not resumed and not replace:
            require_empty(access, shards)
        begin(lambda: None if resumed or replace else require_empty(access, shards))
        if not resumed:
            say(f"emptying stack {access.inventory.stack}")
            empty(access, shards)
            for one in loaded:
                one.scratch.ask_once(lambda session: CopyNotes(session).write("position", {}))
        loaded_seconds = time.monotonic() - began
        _copy_libraries(access, shards, loaded)
        for note in _copy_module_state(access, shards, definitions):
            say(note)
        say("going on where an earlier run stopped" if resumed else "copying keys")
        positions = each(loaded, lambda one, told: _copy(access, one, told, say), watch)
        streamed_seconds = time.monotonic() - began
        say("waiting for replicas")
        _await_replicas(access)
        redundant_seconds = time.monotonic() - began
        say("comparing digests")
        comparison = compare_until_certain(
            expected, lambda: digest_stack(access, expected.boundaries_ms, gently=False).total, compare_copies
        )
    _require_equal(access, comparison)
    # SCAN can return a key twice while a table shrinks, as it does after a filter.
    keys = min(sum(one.keys for one in positions), expected.all.keys)
    size = sum(one.bytes for one in positions)
    return CopyResult(
        keys, size, loaded_seconds, streamed_seconds, redundant_seconds, time.monotonic() - began, comparison, resumed,
        expired=max(0, all_keys - keys),
    )  # fmt: skip


def _require_equal(access: Access, comparison: Comparison) -> None:
    differences = "; ".join(comparison.differences)
    if differences and not comparison.certain:
        raise Undetermined(f"stack {access.inventory.stack} was written to meanwhile, so nothing is proven: {differences}")
    if differences:
        raise CheckFailed(f"the snapshots and stack {access.inventory.stack} hold different data: {differences}")


# ---- the snapshots ----------------------------------------------------------------------------------------------------------


def _load(
    stack: ExitStack, access: Access, snapshots: Sequence[Content], key_filter: KeyFilter, say: Report
) -> list[LoadedSnapshot]:
    """Load all snapshots and read their digests."""
    loaded = load_snapshots(stack, access.inventory, snapshots, say, purpose="replay", key_filter=key_filter)
    scratches = [snapshot.scratch for snapshot in loaded]
    notes: list[tuple[Any, Any]] = [
        scratch.ask_once(partial(_read_notes, snapshot)) for snapshot, scratch in zip(snapshots, scratches, strict=True)
    ]
    known = [of_data(digest) if digest else None for digest, _ in notes]
    boundaries = next((one.boundaries_ms for one in known if one), boundaries_from(time.time_ns() // 1_000_000))

    def read(found: tuple[ScratchServer, Digest | None, Any], progress: CopyProgress) -> LoadedSnapshot:
        scratch, digest, position = found
        if digest is None or digest.boundaries_ms != boundaries:
            digest = digest_scratch(scratch, boundaries, lambda _: progress(0, 0))
            data = digest.to_data()
            scratch.ask_once(lambda session: CopyNotes(session).write("digest", data))
        return LoadedSnapshot(scratch, digest, position is not None)

    return each([(scratch, one, note[1]) for scratch, one, note in zip(scratches, known, notes, strict=True)], read)


def _read_notes(snapshot: Content, session: ScratchConnection) -> tuple[Any, Any]:
    """The digest and the position. The digest is the first note, so keys that are there before it are the snapshot's own."""
    notes = CopyNotes(session)
    digest = notes.read("digest")
    if digest is None and session.ask_all([("SELECT", session.notes_database), ("DBSIZE",)])[1]:
        raise too_many_databases(snapshot)
    return digest, notes.read("position")


def _require_distinct_keys(snapshots: Sequence[Content], scratches: Sequence[ScratchServer]) -> None:
    """Raises InvalidInput when two snapshots have the same key. Those of a cluster's shards share no slot, which is proof."""
    if len(scratches) < 2:
        return
    slots = each(scratches, lambda scratch, _: scratch.ask_once(used_slots))
    for first, second in combinations(range(len(scratches)), 2):
        if not (common := slots[first] & slots[second]):
            continue
        with closing(scratches[first].connect()) as session, closing(scratches[second].connect()) as other:
            shared = shared_key(session, other, common)
        if shared:
            database, key = shared
            raise InvalidInput(
                f"{name_of(snapshots[first])} and {name_of(snapshots[second])} both have the key {repr(key[:100])[1:]} in "
                f"database {database}, and a stack can hold only one. Nothing was changed; use the data of one node of each shard"
            )


# ---- what the stack can hold ------------------------------------------------------------------------------------------------


def require_room(access: Access, shards: TargetShards, sources: Sequence[ScratchServer]) -> None:
    """Raises InvalidInput when the stack has too few databases or cannot hold all function libraries, CheckFailed when it has
    too little memory or disk, cannot hold the Search indexes, or refuses writes."""
    with Fleet(access, [access.inventory.node(name) for name in shards.primaries]) as fleet:
        answers = fleet.each(lambda link: read_capacity(link, access.inventory))
    capacities = {name: answer for name, answer in answers.items() if isinstance(answer, Capacity)}
    if failed := next((answer for answer in answers.values() if isinstance(answer, ToolkitError)), None):
        raise failed
    used = set[int]().union(*(one.ask_once(used_databases) for one in sources))
    fewest = min(one.databases for one in capacities.values())
    if missing := sorted(number for number in used if number >= fewest):
        parameter = "cluster-databases" if access.inventory.topology == "cluster" else "databases"
        raise InvalidInput(
            f"the snapshots have keys in database {', '.join(map(str, missing))}, and stack {access.inventory.stack} has "
            f"only {fewest}. Nothing was changed; set the parameter {parameter} of the target, where its engine has it"
        )
    if problem := library_conflict(library for one in sources for library in one.ask_once(read_libraries)):
        raise InvalidInput(f"{problem}, which no stack of another shape can hold together. Nothing was changed")
    with _connected(access, shards) as targets:
        require_search_fits(access.inventory, targets, sources)
    _require_space(access, shards, capacities, sources)
    require_writable(access, shards)


def _require_space(
    access: Access, shards: TargetShards, capacities: Mapping[str, Capacity], sources: Sequence[ScratchServer]
) -> None:
    """Keys are measured one by one only when a primary could not hold all of them."""

    def require(needed: Mapping[str, float]) -> None:
        for name, size in needed.items():
            if problem := capacities[name].memory_problem(size):
                raise CheckFailed(
                    f"{name} {problem}. Nothing was changed; give the target more shards or more memory",
                    more_memory(access.inventory.stack, size),
                )
        require_disk(access, needed)

    everything = sum(data_memory_bytes(one.ask_once(server_fields)) for one in sources)
    with suppress(CheckFailed):
        require(dict.fromkeys(capacities, everything))
        return
    found = each(sources, lambda one, _: one.ask_once(lambda session: memory_by_target(session, shards)))
    require({name: sum(sizes.get(name, 0) for sizes in found) for name in capacities})


def require_empty(access: Access, shards: TargetShards) -> None:
    """Raises HoldsData for a stack with keys or functions."""
    infos = _ask_targets(access, shards, lambda target: target.info("default")).values()
    counts = [value for info in infos for name, value in info.items() if name.startswith("db") and name[2:].isdigit()]
    keys = sum(int(value.partition("keys=")[2].partition(",")[0]) for value in counts)
    libraries = sum(int(info.get("number_of_libraries", "0")) for info in infos)
    if keys or libraries:
        held = plural(keys, "key") + (" and functions" if libraries else "")
        raise HoldsData(f"stack {access.inventory.stack} holds {held}. Nothing was changed; --accept-loss gives them up")


def empty(access: Access, shards: TargetShards) -> None:
    """Delete all keys and functions of the stack. Its Search indexes stay."""
    _ask_targets(access, shards, _empty_primary)


def _empty_primary(target: TargetConnection) -> None:
    target.ask("FUNCTION", "FLUSH")
    if not index_names(target.ask):
        target.ask("FLUSHALL", "ASYNC")
        return
    for database in databases_with_keys(target.info("keyspace")):  # FLUSHALL would drop the indexes
        target.ask("SELECT", database)
        cursor: Any = None
        while cursor != b"0":
            cursor = target.ask("EVAL", DELETE_STEP, 0, cursor or 0)


# ---- copying ----------------------------------------------------------------------------------------------------------------


def _copy_libraries(access: Access, shards: TargetShards, loaded: Sequence[LoadedSnapshot]) -> None:
    """Function libraries belong to every shard."""
    for one in loaded:
        if one.digest.libraries:
            dump: Any = one.scratch.ask_once(lambda session: session.ask("FUNCTION", "DUMP"))
            _ask_targets(access, shards, lambda target, dump=dump: target.ask("FUNCTION", "RESTORE", dump, "REPLACE"))  # type: ignore[misc]


def _copy_module_state(access: Access, shards: TargetShards, definitions: Sequence[Definitions]) -> list[str]:
    """Before the keys, which are then indexed as they come. Returns what the user must know."""
    with _connected(access, shards) as targets:
        notes = dict.fromkeys(note for one in definitions for note in copy_search(one, targets))
        return [*notes, *unchecked(loaded_modules(targets[shards.primaries[0]].ask))]


def _ask_targets[T](access: Access, shards: TargetShards, question: Callable[[TargetConnection], T]) -> dict[str, T]:
    with _connected(access, shards) as targets:
        return {name: question(target) for name, target in targets.items()}


@contextmanager
def _connected(access: Access, shards: TargetShards) -> Iterator[dict[str, TargetConnection]]:
    targets = connect(access, shards)
    try:
        yield targets
    finally:
        disconnect(targets)


def _copy(access: Access, snapshot: LoadedSnapshot, watch: CopyProgress, say: Report) -> CopyPosition:
    """Copy the keys of one snapshot; after a failover of a target, go on with its new primary.

    Only keys that the targets have confirmed count as progress: a target may refuse the same keys forever.
    """
    outage: Deadline | None = None

    def confirmed() -> None:
        nonlocal outage
        outage = None

    with closing(snapshot.scratch.connect(DUMP_SECONDS)) as session:
        while True:
            try:
                shards = find_targets(access)
                targets = connect(access, shards, unlimited=True)
                try:
                    return stream(session, targets, shards, watch, confirmed)
                finally:
                    disconnect(targets)
            except Unreachable as error:
                if outage is None:
                    say(f"looking for the present primaries: {error!s}")
                    outage = Deadline("the primaries of the target", FAILOVER_SECONDS, POLL_SECONDS)
                if not outage.pause(error):
                    raise


def _await_replicas(access: Access) -> None:
    """Wait until every replica has acknowledged what its primary had when this was called."""
    wanted: dict[str, int] = {}
    deadline = Deadline("the replicas to have all data", REPLICA_SECONDS, POLL_SECONDS)
    work, least_missing = DataWork(), math.inf
    while True:
        observation = observe_stack(access)
        primaries = {node.name: link for node in observation.answering if node.is_primary and (link := node.replication)}
        missing = {}
        for name, primary in primaries.items():
            offset = wanted.setdefault(name, primary.offset)
            for replica in primary.replicas:
                if replica.state != "online" or replica.offset < offset:
                    missing[f"{replica.address} of {name}"] = offset - replica.offset
        if primaries and not missing:
            return
        if work.advances(observation) or 0 < sum(missing.values()) < least_missing:
            least_missing = sum(missing.values()) or least_missing
            deadline.restart()
        if not deadline.pause(", ".join(missing) or "no primary answers"):
            raise CheckFailed(deadline.timeout_message)
