"""Keys grouped by what their names have in common: `user:17:cart` and `user:18:cart` are `user:*:cart`. Pure."""

import re
from collections import Counter
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass

from topologies.tuning.estimates import Estimate, share
from topologies.tuning.samples import KeySample, ShardKeys
from topologies.util.byte_sizes import MIB

MOST_GROUPS = 30
_PART = re.compile(r"([:/|.{}]+)")
_VARIABLE = re.compile(r"\d|^[0-9a-fA-F]{8,}$")
REST = "(others)"


@dataclass(frozen=True)
class WeightedKey:
    """A key that stands for `weight` keys of its shard: a random one, or a large one, which stands for itself."""

    key: KeySample
    weight: float
    is_random: bool = True

    @property
    def bytes(self) -> float:
        return self.key.size_bytes * self.weight


@dataclass(frozen=True)
class KeyGroup:
    """Keys with the same pattern and type. Shares are of all keys and of all their memory."""

    pattern: str
    type: str
    keys: float
    bytes: float
    share_of_keys: Estimate
    share_of_bytes: Estimate
    without_expiry: Estimate
    members: Sequence[WeightedKey]


def readable(name: bytes) -> str:
    """The name of a key for people; bytes that are no text as `\\xff`."""
    text = name.decode(errors="backslashreplace")
    return "".join(letter if letter.isprintable() else f"\\x{ord(letter):02x}" for letter in text)


def pattern_of(name: bytes) -> str:
    """The name with `*` in place of each part that differs from key to key: numbers, ids, digests."""
    parts = _PART.split(readable(name)[:200])
    return "".join("*" if _VARIABLE.search(part) else part for part in parts)


def weighted(shards: Iterable[ShardKeys]) -> list[WeightedKey]:
    """The sampled keys of all shards, and the largest ones: few random keys are large, and these decide where the memory is."""
    found = []
    for shard in shards:
        largest = {(key.database, key.name): key for key in shard.largest if key.size_bytes >= MIB}
        others = [key for key in shard.sampled if (key.database, key.name) not in largest]
        found += [WeightedKey(key, 1.0, is_random=False) for key in largest.values()]
        found += [WeightedKey(key, max(1.0, (shard.keys - len(largest)) / len(others))) for key in others]
    return found


def _share(
    part: Iterable[WeightedKey], others: Iterable[WeightedKey], is_complete: bool, weight: Callable[[WeightedKey], float]
) -> Estimate:
    """The share of `part`: estimated among random keys, exact for large keys."""
    part, others = tuple(part), tuple(others)
    estimate = share(
        (weight(one) for one in part if one.is_random), (weight(one) for one in others if one.is_random), is_complete
    )
    certain = sum(weight(one) for one in part if not one.is_random)
    rest = sum(weight(one) for one in (*part, *others) if one.is_random)
    total = rest + certain + sum(weight(one) for one in others if not one.is_random)
    return Estimate(*((certain + rest * bound) / (total or 1) for bound in (estimate.value, estimate.low, estimate.high)))


def group_keys(shards: Sequence[ShardKeys]) -> tuple[KeyGroup, ...]:
    """All groups, the largest first; patterns beyond the most common ones count together."""
    keys, is_complete = weighted(shards), all(shard.is_complete for shard in shards)
    labels = [(pattern_of(one.key.name), one.key.type) for one in keys]
    common = {label for label, _ in Counter(labels).most_common(MOST_GROUPS)}
    members: dict[tuple[str, str], list[WeightedKey]] = {}
    for label, one in zip(labels, keys, strict=True):
        members.setdefault(label if label in common else (REST, one.key.type), []).append(one)
    found = []
    for (pattern, kind), own in members.items():
        inside = {id(one) for one in own}
        others = [one for one in keys if id(one) not in inside]
        lasting = [one for one in own if not one.key.expires]
        expiring = [one for one in own if one.key.expires]
        found.append(
            KeyGroup(
                pattern=pattern,
                type=kind,
                keys=sum(one.weight for one in own),
                bytes=sum(one.bytes for one in own),
                share_of_keys=_share(own, others, is_complete, lambda one: one.weight),
                share_of_bytes=_share(own, others, is_complete, lambda one: one.bytes),
                without_expiry=_share(lasting, expiring, is_complete, lambda one: one.weight),
                members=own,
            )
        )
    return tuple(sorted(found, key=lambda group: -group.bytes))
