"""Which slots move where. Pure.

As few slots as possible move: a shard with too many slots gives away exactly its surplus, a shard with too few gets exactly what
it lacks, and each slot goes to its final place at once. A share that is no whole number is rounded up for shards that have more
slots already, which saves a move each.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from fractions import Fraction
from itertools import groupby
from typing import Literal

from topologies.errors import InvalidInput
from topologies.servers.replies import SLOT_COUNT, Slots, ranges_of
from topologies.servers.slot_keys import Size

Measure = Literal["slots", "keys", "bytes"]
"""What is shared out: slots, or the keys or bytes that are stored in them."""

TOLERANCE = 0.02
"""With keys and bytes, a share may differ from the goal by this part of the average share."""

Owners = Mapping[int, str]
"""The shard, named by its primary, that owns each slot."""


NOTHING = Size()


@dataclass(frozen=True)
class Move:
    """Slots that one shard gives to another."""

    source: str
    target: str
    slots: tuple[int, ...]

    @property
    def ranges(self) -> Slots:
        return ranges_of(self.slots)


def plan_moves(
    owners: Owners, weights: Mapping[str, float], measure: Measure = "slots", sizes: Mapping[int, Size] | None = None
) -> tuple[Move, ...]:
    """The moves that give each shard its share of `measure` according to `weights` (0: it gives everything away).

    `owners` names the owner of every slot; a shard that has none yet stands in `weights` only. Raises InvalidInput when a slot
    has no owner, an owner no weight, or when there is no weight at all.
    """
    _check(owners, weights)
    if measure == "slots":
        return _moves(owners, _by_slots(owners, weights))
    known = sizes or {}
    loads = {slot: (known.get(slot, NOTHING).keys if measure == "keys" else known.get(slot, NOTHING).bytes) for slot in owners}
    return _moves(owners, _by_load(owners, weights, loads))


def moves_to(owners: Owners, placement: Owners) -> tuple[Move, ...]:
    """The moves that lead to a placement; slots that it does not name stay where they are."""
    return _moves(owners, placement)


def _check(owners: Owners, weights: Mapping[str, float]) -> None:
    missing = SLOT_COUNT - len(owners)
    if missing or set(owners) != set(range(SLOT_COUNT)):
        raise InvalidInput(f"{missing} of {SLOT_COUNT} slots have no owner; slots are planned only where every one is served")
    strangers = sorted(set(owners.values()) - set(weights))
    if strangers:
        raise InvalidInput(f"{', '.join(strangers)} own slots but have no weight")
    bad = [f"{shard}={weight:g}" for shard, weight in weights.items() if not 0 <= weight < float("inf")]
    if bad:
        raise InvalidInput(f"weights must be 0 or more: {', '.join(bad)}")
    if not any(weights.values()):
        raise InvalidInput("all weights are 0, so no shard could hold the data; give at least one a weight above 0")


def _shares(weights: Mapping[str, float], total: int) -> dict[str, Fraction]:
    whole = sum((Fraction(weight) for weight in weights.values()), Fraction(0))
    return {shard: Fraction(weight) * total / whole for shard, weight in weights.items()}


def _counts(owners: Owners, weights: Mapping[str, float]) -> dict[str, int]:
    counts = dict.fromkeys(weights, 0)
    for shard in owners.values():
        counts[shard] += 1
    return counts


def _by_slots(owners: Owners, weights: Mapping[str, float]) -> dict[int, str]:
    """Where surplus slots go: the last slots of each shard that has too many, neighbours together."""
    have = _counts(owners, weights)
    shares = _shares(weights, SLOT_COUNT)
    wanted = {shard: int(share) for shard, share in shares.items()}
    # The slots left by rounding down go to shards that have them already, then to those with the largest remainder.
    fractional = [shard for shard in weights if shares[shard] > wanted[shard]]
    fractional.sort(key=lambda shard: (have[shard] <= wanted[shard], wanted[shard] - shares[shard]))
    for shard in fractional[: SLOT_COUNT - sum(wanted.values())]:
        wanted[shard] += 1
    surplus: list[int] = []
    for shard in weights:
        extra = have[shard] - wanted[shard]
        if extra > 0:
            surplus += sorted(slot for slot, owner in owners.items() if owner == shard)[-extra:]
    placement: dict[int, str] = {}
    free = iter(surplus)
    for shard in weights:
        for _ in range(wanted[shard] - have[shard]):
            placement[next(free)] = shard
    return placement


def _by_load(owners: Owners, weights: Mapping[str, float], loads: Mapping[int, int]) -> dict[int, str]:
    """Move the largest slots first, each to the shard that lacks most.

    A shard above its share gives away its largest slots that are not larger than the surplus, until it is within the tolerance.
    This is a heuristic, because the exact problem is bin packing.
    """
    shares = _shares(weights, sum(loads.values()))
    tolerance = TOLERANCE * sum(loads.values()) / max(1, sum(weight > 0 for weight in weights.values()))
    load = {shard: Fraction(0) for shard in weights}
    for slot, shard in owners.items():
        load[shard] += loads[slot]
    placement: dict[int, str] = {}
    receivers = [shard for shard in weights if weights[shard] > 0]

    def give(slot: int, source: str) -> None:
        target = min((r for r in receivers if r != source), key=lambda r: load[r] - shares[r])
        placement[slot] = target
        load[source] -= loads[slot]
        load[target] += loads[slot]

    for shard in (s for s in weights if weights[s] == 0):
        for slot in sorted((s for s, owner in owners.items() if owner == shard), key=lambda s: -loads[s]):
            give(slot, shard)
    if len(receivers) > 1:
        for shard in receivers:
            for slot in sorted((s for s, owner in owners.items() if owner == shard), key=lambda s: -loads[s]):
                over = load[shard] - shares[shard]
                if over <= tolerance or not loads[slot]:
                    break
                room = max(shares[r] - load[r] for r in receivers if r != shard)
                if loads[slot] <= over + tolerance and loads[slot] <= room + tolerance:
                    give(slot, shard)
    return placement


def _moves(owners: Owners, placement: Owners) -> tuple[Move, ...]:
    changed = sorted((owners[slot], target, slot) for slot, target in placement.items() if owners[slot] != target)
    return tuple(
        Move(source, target, tuple(slot for *_, slot in group))
        for (source, target), group in groupby(changed, key=lambda entry: entry[:2])
    )


def total(moves: Iterable[Move], sizes: Mapping[int, Size]) -> Size:
    """What all moves carry together."""
    return sum((sizes.get(slot, NOTHING) for move in moves for slot in move.slots), NOTHING)
