"""Moves misplaced keys to the node that owns their slot.

MIGRATE runs without REPLACE: of a key that the owner has too, the owner's copy stays. The misplaced one is deleted only
after the owner has the same value, under that name or another one.

Meanwhile the slot is marked as IMPORTING on the holder, because a server refuses commands on keys of a slot that it neither owns
nor imports. If the repair is interrupted, that mark makes the slot look half moved, and `resume` moves it to the holder: nothing
is lost.

A time series may lose its compaction rules in MIGRATE. So it is copied first, and deleted only after the owner has those rules.
"""

from collections.abc import Callable, Collection, Iterator, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, NoReturn

from topologies.errors import CheckFailed, Unreachable
from topologies.operations.reshard.lease import KEY as JOURNAL
from topologies.operations.reshard.migrate import migrate_command
from topologies.operations.reshard.replaced_keys import other_name
from topologies.repair.problem_types import MisplacedKeys
from topologies.servers.capacity import more_memory
from topologies.servers.key_connection import KeyLink, RawCommand
from topologies.servers.resp import restore_command
from topologies.servers.server_connection import Refused, worked
from topologies.servers.slot_keys import BATCH_BYTES, BATCH_KEYS, KeyBatch, count_keys, used_databases
from topologies.spec.modules import time_series
from topologies.stack.inventory import Access

GROUP_SLOTS = 64
MOST_KEYS = 100_000
"""Keys of one slot that are listed at once."""
ROUNDS = 3
"""Of moving and deleting; more than one is needed only when keys expire or appear in between."""
ALREADY_THERE = "BUSYKEY"
GONE = -2
"""The expiry of a key that does not exist."""


@dataclass(frozen=True)
class MisplacedKeysResult:
    """How many keys moved to their owner, and how many copies were deleted because the owner has the key.

    `unlinked` are the time series into which the owner refused to compact, because its own keys conflict with that rule.
    `second_values` are the names under which the owner keeps the copies that differed from its own.
    """

    moved: int
    deleted: int
    unlinked: tuple[str, ...] = ()
    second_values: tuple[bytes, ...] = ()


@dataclass
class _CopiedFamilies:
    keys: set[tuple[int, bytes]] = field(default_factory=set)
    unlinked: list[bytes] = field(default_factory=list)


def move_misplaced_keys(
    access: Access, misplaced: MisplacedKeys, ids: dict[str, str], renew_lock: Callable[[], None]
) -> MisplacedKeysResult:
    """Move or delete all misplaced keys, in every database; `renew_lock` is called between groups of slots.

    Raises CheckFailed when the owner has no memory for them, Unreachable with the server's reason for anything else.
    """
    moved = deleted = 0
    unlinked: set[bytes] = set()
    second_values: list[bytes] = []
    holder, owner = (KeyLink(access, access.inventory.node(name)) for name in (misplaced.node, misplaced.owner))
    try:
        holder.ensure_ours()
        owner.ensure_ours()
        has_series = time_series.has_time_series(holder.ask)
        for start in range(0, len(misplaced.slots), GROUP_SLOTS):
            slots = misplaced.slots[start : start + GROUP_SLOTS]
            for reply in holder.raw([("CLUSTER", "SETSLOT", slot, "IMPORTING", ids[misplaced.owner]) for slot in slots]):
                worked(reply)
            try:
                for _ in range(ROUNDS):
                    before = _count(holder, slots)
                    families = _copy_families(access, holder, owner, slots) if has_series else _CopiedFamilies()
                    unlinked.update(families.unlinked)
                    _move(access, holder, owner, slots)
                    left = _count(holder, slots)
                    copies = 0
                    for batch in _batches(holder, slots) if left else ():
                        shared = _shared_with(owner, batch)
                        second_values += _keep_second_values(access, holder, owner, shared, families.keys)
                        copies += _delete(holder, shared)
                    moved += before - left + len(families.keys)
                    deleted += copies - len(families.keys)
                    if left == copies:
                        break
                else:
                    raise Unreachable(f"{misplaced.node} still holds keys of slots that are not its own after {ROUNDS} rounds")
            finally:
                holder.raw([("CLUSTER", "SETSLOT", slot, "STABLE") for slot in slots])
            renew_lock()
    finally:
        holder.close()
        owner.close()
    unlinked_names = tuple(key.decode(errors="backslashreplace") for key in sorted(unlinked))
    return MisplacedKeysResult(moved, deleted, unlinked_names, tuple(second_values))


def _count(holder: KeyLink, slots: Sequence[int]) -> int:
    return sum(count_keys(holder, slots).values())


def _batches(holder: KeyLink, slots: Sequence[int]) -> Iterator[KeyBatch]:
    """The keys in batches of bounded size. No script may read keys of such slots; a command after ASKING may."""
    for database in used_databases(holder):
        listed = holder.raw([("CLUSTER", "GETKEYSINSLOT", slot, MOST_KEYS) for slot in slots], database)
        for slot, reply in zip(slots, listed, strict=True):
            keys: list[bytes] = worked(reply)
            sizes = holder.raw(_after_asking(("MEMORY", "USAGE", key) for key in keys), database)[1::2]
            batch: list[bytes] = []
            batch_bytes = 0
            for key, size in zip(keys, (worked(size) or 0 for size in sizes), strict=True):
                if batch and (len(batch) >= BATCH_KEYS or batch_bytes + size > BATCH_BYTES):
                    yield KeyBatch(slot, database, batch_bytes, tuple(batch))
                    batch, batch_bytes = [], 0
                batch.append(key)
                batch_bytes += size
            if batch:
                yield KeyBatch(slot, database, batch_bytes, tuple(batch))


def _after_asking(commands: Iterator[RawCommand]) -> list[RawCommand]:
    return [word for command in commands for word in (("ASKING",), command)]


def _copy_families(access: Access, holder: KeyLink, owner: KeyLink, slots: Sequence[int]) -> _CopiedFamilies:
    """Give the owner the time series that have compaction rules, their destinations, and the rules that it lacks."""
    copied = _CopiedFamilies()
    for batch in _batches(holder, slots):
        infos = holder.raw(_after_asking(("TS.INFO", key) for key in batch.keys), batch.database)[1::2]
        for source, info in zip(batch.keys, infos, strict=True):
            if isinstance(info, Refused):  # no time series
                continue
            if rules := time_series.Links.of(info).rules:
                family = replace(batch, keys=(source, *(rule[0] for rule in rules)))
                new = _copy_missing(access, holder, owner, family)
                copied.keys.update((batch.database, key) for key in new)
                copied.unlinked += time_series.link(owner.ask, source, rules, is_copy=source in new)
    return copied


def _copy_missing(access: Access, holder: KeyLink, owner: KeyLink, batch: KeyBatch) -> Sequence[bytes]:
    """Copy the keys that only the holder has, and return them."""
    sizes = holder.raw(_after_asking(("MEMORY", "USAGE", key) for key in batch.keys), batch.database)[1::2]
    found = owner.raw([("EXISTS", key) for key in batch.keys], batch.database)
    missing = {
        key: size for key, size, exists in zip(batch.keys, sizes, found, strict=True) if worked(size) and not worked(exists)
    }
    if missing:
        _migrate(access, holder, owner, replace(batch, keys=tuple(missing), size_bytes=sum(missing.values())), copy=True)
    return tuple(missing)


def _move(access: Access, holder: KeyLink, owner: KeyLink, slots: Sequence[int]) -> None:
    for batch in _batches(holder, slots):
        _migrate(access, holder, owner, batch)


def _migrate(access: Access, holder: KeyLink, owner: KeyLink, batch: KeyBatch, copy: bool = False) -> None:
    reply: Any = holder.raw([migrate_command(access, owner.node, batch, replace=False, copy=copy)], batch.database)[0]
    if isinstance(reply, Refused) and ALREADY_THERE not in str(reply):
        _raise_refusal(access, holder, owner, reply)


def _raise_refusal(access: Access, holder: KeyLink, owner: KeyLink, reply: Refused) -> NoReturn:
    if "OOM" in str(reply) or "maxmemory" in str(reply):
        room = more_memory(access.inventory.stack, access.inventory.declared.memory.maxmemory)
        raise CheckFailed(f"{owner.node.name} has no memory for keys that belong to it", room)
    raise Unreachable(f"{holder.node.name} could not move keys to {owner.node.name}: {reply}")


def _shared_with(owner: KeyLink, batch: KeyBatch) -> KeyBatch:
    """The keys of a batch that their owner has too, in the same database."""
    found: list[Any] = owner.raw([("EXISTS", key) for key in batch.keys], batch.database)
    return replace(batch, keys=tuple(key for key, exists in zip(batch.keys, found, strict=True) if worked(exists)))


def _keep_second_values(
    access: Access, holder: KeyLink, owner: KeyLink, shared: KeyBatch, just_copied: Collection[tuple[int, bytes]]
) -> list[bytes]:
    """Give the owner the holder's values that differ from its own, under other names; returns those names."""
    database = shared.database
    keys = [key for key in shared.keys if key != JOURNAL.encode() and (database, key) not in just_copied]
    dumps = holder.raw(_after_asking(("DUMP", key) for key in keys), database)[1::2]
    expiries = holder.raw(_after_asking(("PEXPIRETIME", key) for key in keys), database)[1::2]
    own_dumps = owner.raw([("DUMP", key) for key in keys], database)
    restores = {}
    for key, dump, expires_ms, own_dump in zip(keys, dumps, expiries, own_dumps, strict=True):
        if worked(dump) not in (None, worked(own_dump)) and worked(expires_ms) != GONE:
            name = other_name(key)
            restores[name] = restore_command(name, dump, expires_ms)
    for reply in owner.raw(list(restores.values()), database):
        if isinstance(reply, Refused):
            _raise_refusal(access, holder, owner, reply)
    return list(restores)


def _delete(holder: KeyLink, batch: KeyBatch) -> int:
    replies = holder.raw(_after_asking(("UNLINK", key) for key in batch.keys), batch.database)
    return sum(worked(reply) for reply in replies[1::2])
