"""What was seen of a running stack within a short time: a sample of its keys, and what its nodes did meanwhile. Pure values."""

from collections.abc import Mapping
from dataclasses import dataclass, field

from topologies.servers.replies import DataRole

Buckets = Mapping[int, int]
"""A histogram: upper end of each bucket in microseconds, and the number of calls that took at most that long (cumulative)."""


@dataclass(frozen=True)
class Elements:
    """The elements of a collection: how many, and the bytes of the average and of the longest one (of several).

    The field and the value of a hash count as one element for `average_bytes`, and separately for `longest_bytes`.
    """

    count: int
    average_bytes: float
    longest_bytes: int


@dataclass(frozen=True)
class KeySample:
    """One key. `frequency` is the server's logarithmic access counter, which it keeps with an LFU policy only."""

    database: int
    name: bytes
    type: str
    encoding: str
    size_bytes: int
    expires: bool
    frequency: int | None = None
    elements: Elements | None = None


@dataclass(frozen=True)
class ShardKeys:
    """The keys of one shard.

    `sampled` are random keys, or all of them if `is_complete`. `searched` keys were looked at for their size and frequency;
    the largest and the most frequent of them are in `largest` and `frequent`.
    """

    shard: int
    node: str
    keys: int
    sampled: tuple[KeySample, ...] = ()
    is_complete: bool = False
    searched: int = 0
    largest: tuple[KeySample, ...] = ()
    frequent: tuple[KeySample, ...] = ()
    frequencies: Mapping[int, int] = field(default_factory=dict)
    """How many of the searched keys have each value of the access counter."""
    longest: Mapping[str, int] | None = None
    """How long the longest key of each type is at least, in bytes or elements; None where the server does not count that."""
    busy_seconds: float = 0.0
    """Upper limit of the time that the node worked for this sample."""

    @property
    def searched_share(self) -> float:
        """The part of the keys that was searched for large and frequent ones."""
        return 1.0 if self.is_complete or not self.keys else min(1.0, self.searched / self.keys)


@dataclass(frozen=True)
class CommandUse:
    """Calls of one command within the observed time, what they took together, and how long single ones took."""

    calls: int
    seconds: float
    latency: Buckets = field(default_factory=dict)


@dataclass(frozen=True)
class SlowCall:
    """An entry of the slow log. Only the name of the key is kept: values may be secrets."""

    command: str
    key: str
    seconds: float


@dataclass(frozen=True)
class HotSlot:
    """A slot of a cluster, for how long its node worked on it at least, and some of its keys."""

    slot: int
    seconds: float
    keys: tuple[str, ...] = ()


@dataclass(frozen=True)
class KeyWork:
    """A key, and for how long its node ran commands on it."""

    name: bytes
    seconds: float


@dataclass(frozen=True)
class NodeUse:
    """What a data node did within `seconds`. `info` are the fields of INFO at the end, `growth` by how much counters grew."""

    node: str
    shard: int
    role: DataRole
    seconds: float
    commands: Mapping[str, CommandUse]
    info: Mapping[str, str]
    growth: Mapping[str, int]
    slow_calls: tuple[SlowCall, ...] = ()
    hot_slots: tuple[HotSlot, ...] = ()
    busiest_keys: tuple[KeyWork, ...] | None = None
    """None when the server has not tracked keys."""
    modules: Mapping[str, int] = field(default_factory=dict)
    """Versions by name."""

    def number(self, name: str) -> float:
        """A numeric field of INFO; 0 when the server does not have it."""
        return float(self.info.get(name, "0"))

    @property
    def calls(self) -> int:
        return sum(use.calls for use in self.commands.values())

    @property
    def load(self) -> float:
        """The part of the time in which the node ran commands."""
        return sum(use.seconds for use in self.commands.values()) / self.seconds


@dataclass(frozen=True)
class StackSample:
    """All that the advice is based on. `unseen` says which nodes could not be looked at, and why."""

    stack: str
    seconds: float
    shards: tuple[ShardKeys, ...]
    nodes: tuple[NodeUse, ...]
    unseen: Mapping[str, str] = field(default_factory=dict)

    @property
    def primaries(self) -> tuple[NodeUse, ...]:
        return tuple(node for node in self.nodes if node.role == "primary")
