"""Keeps both values of a key that two primaries hold. Clients go on with one, and the other gets another name.

After a failover, a source can have a key that has moved already: its successor had not received the deletion, or could not be
told to refuse writes (`source_replicas.py`). `repair` finds such keys outside of moves.
"""

import functools
import time
from collections.abc import Iterable, Iterator, Sequence
from contextlib import closing
from itertools import count

from redis.crc import key_slot

from topologies.errors import Undetermined
from topologies.health.observing.slots import ClusterSlots
from topologies.operations.reshard.keys_in_flight import SHOWN_KEYS
from topologies.operations.reshard.lease import KEY
from topologies.operations.reshard.slot_link import SlotLink
from topologies.operations.reshard.slot_plan import Move
from topologies.servers.key_connection import KeyLink
from topologies.servers.resp import restore_command
from topologies.servers.server_connection import worked
from topologies.servers.slot_keys import count_keys, used_databases
from topologies.servers.timeouts import LARGE_KEY_TIMEOUTS
from topologies.stack.inventory import Access
from topologies.util.plural import plural
from topologies.util.progress import Report

PREFIX = "redis-topologies:replaced:"


class ReplacedKeys:
    """The keys of one run that had two values."""

    def __init__(self, access: Access, report: Report) -> None:
        self._access = access
        self._report = report
        self._unchecked: set[int] = set()
        self._kept: list[bytes] = []

    def suspect(self, slots: Iterable[int]) -> None:
        """Have `keep` examine slots whose source had lost its mark, and has got it back."""
        self._unchecked.update(slots)

    def keep(self, cluster: ClusterSlots, half_moved: Sequence[Move]) -> None:
        """Mark half-moved slots whose source has lost its mark, and copy the keys of the target that the move will replace."""
        marks = set(cluster.open_marks)
        self._unchecked.update(slot for move in half_moved for slot in move.slots if (move.source, slot) not in marks)
        for move in half_moved:
            if slots := sorted(self._unchecked.intersection(move.slots)):
                with self._link(move.source) as source, self._link(move.target) as target:
                    target.set_slots(slots, "IMPORTING", cluster.node_id(move.source))
                    source.set_slots(slots, "MIGRATING", cluster.node_id(move.target))
                    for database, key in _on_both_sides(source, target, slots):
                        self._keep_if_different(source, target, database, key)
                self._unchecked.difference_update(slots)

    def require_none(self) -> None:
        """Raise Undetermined when a key had two values: only the application can tell which one is right."""
        if self._kept:
            raise Undetermined(
                f"all slots are in place, but {plural(len(self._kept), 'key')} had two values after the source failed. "
                f"Clients go on with the source's. The target's is {describe_kept(self._kept)}"
            )

    def _link(self, name: str) -> closing[SlotLink]:
        return closing(SlotLink(self._access, self._access.inventory.node(name), LARGE_KEY_TIMEOUTS))

    def _keep_if_different(self, source: KeyLink, target: KeyLink, database: int, key: bytes) -> None:
        replies = target.raw([("ASKING",), ("DUMP", key), ("ASKING",), ("PEXPIRETIME", key)], database)
        dump, expires_ms = map(worked, replies[1::2])
        if dump is None or dump == source.raw([("DUMP", key)], database)[0]:
            return
        name = other_name(key)
        worked(target.raw([("ASKING",), restore_command(name, dump, expires_ms)], database)[1])
        self._kept.append(name)
        self._report(f"{_shown(key)} has two values since the source failed; the target's is kept as {_shown(name)}")


def other_name(key: bytes) -> bytes:
    """A new name in the slot of a key, for its second value."""
    return b"%s{%d}:%d:%s" % (PREFIX.encode(), _tag_of(key_slot(key)), time.time() * 1000, key)


def describe_kept(names: Sequence[bytes]) -> str:
    """Where second values are, and what to do with them."""
    shown = ", ".join(map(_shown, names[:SHOWN_KEYS]))
    more = f" and {len(names) - SHOWN_KEYS:,} more" if len(names) > SHOWN_KEYS else ""
    return f"kept in {shown}{more}. Merge what you need, then delete the keys that begin with {PREFIX}"


def _on_both_sides(source: KeyLink, target: KeyLink, slots: Sequence[int]) -> Iterator[tuple[int, bytes]]:
    """Database and name of the keys that the target has, and the source too. It answers ASK for the others."""
    counts = count_keys(target, slots)
    for database in used_databases(target):
        for slot, most in counts.items():
            keys: list[bytes] = worked(target.raw([("CLUSTER", "GETKEYSINSLOT", slot, most)], database)[0])
            found = source.raw([("EXISTS", key) for key in keys], database)
            yield from ((database, key) for key, exists in zip(keys, found, strict=True) if exists == 1 and key != KEY.encode())


@functools.cache
def _tag_of(slot: int) -> int:
    return next(tag for tag in count() if key_slot(b"%d" % tag) == slot)


def _shown(key: bytes) -> str:
    return repr(key[:200].decode(errors="replace"))
