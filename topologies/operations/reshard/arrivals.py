"""Counts what a move has brought to its targets, instead of trusting the plan or a server's "completed"."""

from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass

from redis.crc import key_slot

from topologies.errors import Undetermined
from topologies.health.observing.slots import ClusterSlots
from topologies.operations.reshard.keys_in_flight import recover_from_files, replication_id_of
from topologies.operations.reshard.lease import KEY
from topologies.operations.reshard.slot_contents import key_counts, slot_sizes
from topologies.operations.reshard.slot_plan import NOTHING, Move
from topologies.servers.slot_keys import Size
from topologies.stack.inventory import Access
from topologies.util.plural import plural

JOURNAL_SLOT = key_slot(KEY.encode())


@dataclass(frozen=True)
class Count:
    """What the moved slots hold afterwards, how many keys they held before, and the targets that failed in between."""

    found: Size
    keys_before: int
    failed_targets: tuple[str, ...]

    def require_complete(self, stack: str) -> None:
        """Raise Undetermined when keys are missing and a target has failed. Otherwise they have expired or were deleted."""
        if self.found.keys < self.keys_before and self.failed_targets:
            raise Undetermined(
                f"all slots are in place, but they hold {plural(self.found.keys, 'key')} where they held {self.keys_before:,}, "
                f"and {', '.join(self.failed_targets)} failed or was replaced while it received them. Unless those keys expired "
                "or were deleted meanwhile, only its files have them",
                *recover_from_files(stack),
            )


class Arrivals:
    """Remembers which slots a run moves, and to which servers."""

    def __init__(self, access: Access) -> None:
        self._access = access
        self._slots: set[int] = set()
        self._replication_ids: dict[str, str] = {}

    def expect(self, cluster: ClusterSlots, moves: Iterable[Move]) -> None:
        for move in moves:
            self._slots.update(move.slots)
            self._replication_ids.setdefault(move.target, replication_id_of(cluster, move.target))

    def sizes(self, cluster: ClusterSlots, slots: Collection[int]) -> dict[int, Size]:
        """What the owners of slots hold in them now, without the key of the journal. The caller holds the journal's lock."""
        sizes = slot_sizes(self._access, cluster, slots)
        if (own := sizes.get(JOURNAL_SLOT)) and own.keys:
            sizes[JOURNAL_SLOT] = Size(own.keys - 1, own.bytes * (own.keys - 1) // own.keys)
        return sizes

    def count(self, cluster: ClusterSlots, before: Mapping[int, Size]) -> Count:
        """Ask the present owners of all expected slots. Their keys are taken to be as large as they were `before`."""
        counts = key_counts(self._access, cluster, self._slots)
        keys = sum(counts.values()) - (1 if JOURNAL_SLOT in counts else 0)
        held = sum((before.get(slot, NOTHING) for slot in self._slots), NOTHING)
        return Count(
            found=Size(keys, held.bytes * keys // max(1, held.keys)),
            keys_before=held.keys,
            failed_targets=tuple(name for name, was in self._replication_ids.items() if replication_id_of(cluster, name) != was),
        )
