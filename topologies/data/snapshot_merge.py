"""Writes keys of snapshots into a stack that stays open. What an application writes meanwhile wins."""

from collections import Counter
from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack, closing
from dataclasses import dataclass, field
from itertools import batched

from topologies.data.copy.key_filter import KeyFilter
from topologies.data.copy.key_states import State
from topologies.data.copy.live_writes import LiveWrites
from topologies.data.copy.loading import Loaded, load_snapshots
from topologies.data.copy.merge import Merge, await_replicas
from topologies.data.copy.merge_room import require_free_memory
from topologies.data.copy.opaque_keys import require_faithful_copies
from topologies.data.copy.target_readiness import require_writable
from topologies.data.copy.target_shards import TargetConnection, TargetMoved, connect, disconnect, find_targets
from topologies.data.log_commands import Key
from topologies.data.scratch_content import Content
from topologies.data.scratch_server import DUMP_SECONDS
from topologies.errors import CheckFailed
from topologies.spec.modules import search
from topologies.stack.inventory import Access, Inventory
from topologies.util.plural import plural
from topologies.util.progress import Report

KEYS_PER_ROOM_CHECK = 1000
"""Applications and Search indexes take memory too, so the room is checked again while keys are written."""


@dataclass
class MergeResult:
    """What became of the chosen keys, or would in a dry run.

    `added` and `replaced` keys were compared with the snapshots after they were written. The stack keeps its own value of those
    that are `different`. An application has written or deleted the `overtaken` ones during the merge.
    """

    identical: int = 0
    added: list[Key] = field(default_factory=list)
    replaced: list[Key] = field(default_factory=list)
    different: list[Key] = field(default_factory=list)
    overtaken: list[Key] = field(default_factory=list)
    notes: list[str] = field(default_factory=list)


@dataclass
class _Plan:
    """The keys of one snapshot that the stack lacks, and those that it has with another value or expiry.

    `to_replace` has the states that the stack had when they were compared.
    """

    merge: Merge
    identical: int = 0
    missing: list[Key] = field(default_factory=list)
    different: list[Key] = field(default_factory=list)
    to_replace: dict[Key, State] = field(default_factory=dict)
    overtaken: list[Key] = field(default_factory=list)

    @property
    def to_write(self) -> list[Key]:
        return [*self.missing, *self.to_replace]


def merge_snapshots(
    access: Access,
    snapshots: Sequence[Content],
    key_filter: KeyFilter,
    say: Report,
    *,
    writes: LiveWrites,
    overwrite: bool,
    dry_run: bool,
    confirm: Callable[[int], None],
) -> MergeResult:
    """Add the chosen keys that the stack lacks. With `overwrite`, replace those that differ, once `confirm` has their number.

    Keys among the `writes` are left alone. Raises CheckFailed when the stack cannot take the keys, and Unreachable after a
    failover. Running it again continues, because the keys that were written are identical then.
    """
    inventory = access.inventory
    with ExitStack() as held:
        loaded = load_snapshots(held, inventory, snapshots, say, purpose="merge", key_filter=key_filter, for_merge=True)
        shards = find_targets(access)
        primaries = connect(access, shards)
        held.callback(disconnect, primaries)
        try:
            say(f"comparing the keys with stack {inventory.stack}")
            plans = []
            for snapshot in loaded:
                session = held.enter_context(closing(snapshot.scratch.connect(DUMP_SECONDS)))
                plans.append(_compare(Merge(session, primaries, shards), snapshot, writes, overwrite))
            result = _planned(plans)
            result.notes += _lacking_indexes(loaded, primaries)
            if not (result.added or result.replaced):
                return result
            _require_fitting(inventory, primaries, loaded, plans)
            require_writable(access, shards)
            if dry_run:
                return result
            if result.replaced:
                confirm(len(result.replaced))
            say(f"writing {plural(len(result.added) + len(result.replaced), 'key')}")
            _carry_out(inventory, primaries, plans, result)
            await_replicas(primaries.values())
        except TargetMoved as error:
            raise TargetMoved("the merge is not complete: ", error, ". Run the same command again") from None
    return result


def _compare(merge: Merge, snapshot: Loaded, writes: LiveWrites, overwrite: bool) -> _Plan:
    """Until a key is compared, `writes` protects it. From then on, the condition of its write does."""
    plan = _Plan(merge)
    for keys in snapshot.chosen_keys():
        written = writes.among(keys)
        found = merge.compare(keys)
        states = merge.live_states(found.changed) if overwrite else {}
        # Servers take some reads of modules for writes, such as the TS.INFO of this comparison.
        written |= writes.among(found.keys) - merge.keys_of_modules(found.changed)
        plan.identical += found.identical
        plan.overtaken += [key for key in found.keys if key in written]
        plan.missing += [key for key in found.missing if key not in written]
        for key in found.changed:
            if key in written:
                continue
            if overwrite:
                plan.to_replace[key] = states[key]
            else:
                plan.different.append(key)
    # SCAN can return a key twice.
    plan.missing = list(dict.fromkeys(plan.missing))
    plan.different = list(dict.fromkeys(plan.different))
    return plan


def _planned(plans: Sequence[_Plan]) -> MergeResult:
    result = MergeResult()
    for plan in plans:
        result.identical += plan.identical
        result.added += plan.missing
        result.replaced += plan.to_replace
        result.different += plan.different
        result.overtaken += plan.overtaken
    return result


def _lacking_indexes(loaded: Sequence[Loaded], primaries: Mapping[str, TargetConnection]) -> list[str]:
    """FLUSHALL drops Search indexes with the keys, so a user may expect them back."""
    lacking: set[bytes] = set()
    for snapshot in loaded:
        lacking |= snapshot.scratch.ask_once(lambda session: search.index_names(session.ask))
    for primary in primaries.values():
        lacking -= search.index_names(primary.ask)
    if not lacking:
        return []
    return [f"a merge writes only keys, so create these Search indexes again if you need them: {search.shown(lacking)}"]


def _require_fitting(
    inventory: Inventory, primaries: Mapping[str, TargetConnection], loaded: Sequence[Loaded], plans: Sequence[_Plan]
) -> None:
    growth = Counter[str]()
    for plan in plans:
        growth += plan.merge.growth(plan.to_write)
    try:
        require_free_memory(inventory, primaries, growth)
    except CheckFailed as error:
        raise CheckFailed("nothing was changed, because ", error) from None
    require_faithful_copies(inventory, [snapshot.scratch for snapshot in loaded])


def _carry_out(
    inventory: Inventory, primaries: Mapping[str, TargetConnection], plans: Sequence[_Plan], result: MergeResult
) -> None:
    """Write what `result` plans, and change it to what has happened."""
    proven: set[Key] = set()
    for plan in plans:
        written: list[Key] = []
        for keys in batched(plan.to_write, KEYS_PER_ROOM_CHECK, strict=False):
            try:
                require_free_memory(inventory, primaries, plan.merge.growth(keys))
            except CheckFailed as error:
                raise CheckFailed("the merge is not complete, because ", error) from None
            written += _write(plan, keys)
        for _, series in plan.merge.link_series(written):
            result.notes.append(f"a compaction rule of {search.shown([series])} is missing; create it with TS.CREATERULE")
        proven |= set(written) - set(plan.merge.compare(written).keys)
    result.overtaken += [key for key in (*result.added, *result.replaced) if key not in proven]
    result.added = [key for key in result.added if key in proven]
    result.replaced = [key for key in result.replaced if key in proven]


def _write(plan: _Plan, keys: Sequence[Key]) -> list[Key]:
    """Returns the keys that were written."""
    added = plan.merge.add([key for key in keys if key not in plan.to_replace], may_evict=False)
    replaced = plan.merge.replace({key: plan.to_replace[key] for key in keys if key in plan.to_replace})
    return [*added.done, *replaced.done]
