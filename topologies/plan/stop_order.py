"""The one order in which nodes are restarted or replaced. Pure."""

from collections import Counter
from collections.abc import Collection, Sequence
from typing import Protocol


class _Node(Protocol):
    @property
    def name(self) -> str: ...
    @property
    def shard(self) -> int: ...
    @property
    def is_sentinel(self) -> bool: ...


def stop_order[Node: _Node](nodes: Sequence[Node], primaries: Collection[str], failed: Collection[str] = ()) -> tuple[Node, ...]:
    """Sort nodes, the first to stop first. `primaries` and `failed` are names.

    1. Nodes that have failed, because stopping them costs nothing.
    2. Replicas, then primaries, so that each shard hands over once, to a node that is done. The shards take turns.
    3. Sentinels, which the handovers need.
    """
    turns: Counter[tuple[int, bool]] = Counter()
    ranks = {}
    for node in nodes:
        is_primary = node.name in primaries
        turns[node.shard, is_primary] += 1
        ranks[node.name] = node.name not in failed, node.is_sentinel, is_primary, turns[node.shard, is_primary], node.shard
    return tuple(sorted(nodes, key=lambda node: ranks[node.name]))
