"""The one ranking of the copies of a shard's data. Pure.

The nodes' scripts choose by the same rules; tests/unit/health/diagnosing/test_copies.py holds both to one table of cases.
"""

import math
from collections.abc import Iterable
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta

from topologies.health.observing.observation import NodeState
from topologies.util.plural import plural

ESTIMATE_BYTES = 1024
"""An offset that is derived from a volume's records may be too high by this much."""


@dataclass(frozen=True)
class Copy:
    """A node's data: `offset` bytes of the replication `history`, which were current `age` seconds ago.

    `is_preferred` lets its history win over newer ones. A copy that is not `is_whole` has less than its offset says.
    """

    node: NodeState
    history: str
    offset: int
    age: float
    is_preferred: bool = False
    is_whole: bool = True


def ranked(copies: Iterable[Copy]) -> list[NodeState]:
    """The newest copy first, and nodes without data last. In a tie, the order stays.

    Offsets compare only within one history, and of two histories the one that was current last wins. Keys are counted only
    when nothing else is known: a newer copy may have fewer.
    """
    found = list(copies)

    def rank(copy: Copy) -> tuple[object, ...]:
        history = max((other.is_preferred, -other.age) for other in found if other.history == copy.history)
        return copy.node.holds_data, history, copy.is_whole, copy.offset, not copy.node.is_stale, copy.node.keys

    return [copy.node for copy in sorted(found, key=rank, reverse=True)]


def newest_first(nodes: Iterable[NodeState]) -> list[NodeState]:
    """Rank the nodes of a shard. Stale ones can be compared only after `with_ages`."""
    return ranked(map(_copy_of, nodes))


def _copy_of(node: NodeState) -> Copy:
    link, volume = node.replication, node.volume
    if link and not node.is_stale:
        return Copy(node, link.replication_id, link.offset, link.link_down_seconds)
    age = volume.age_seconds if volume and volume.age_seconds is not None else math.inf
    if volume and (at := volume.position) and node.info and node.info.persistence.aof_enabled and at.log_bytes:
        grown = node.info.persistence.log_bytes - at.log_bytes  # a server that loads this file starts at offset 0
        return Copy(node, at.history, (at.offset if grown > 0 else at.written) + grown - ESTIMATE_BYTES, age)
    return Copy(node, link.replication_id if link else node.name, link.offset if link else 0, age)  # a snapshot has both


def describe_stale(node: NodeState, now: float) -> str:
    """Say how old the copy of a stale replica is. `now` is Unix time."""
    age = "the age of its copy is unknown"
    if node.volume and (seconds := node.volume.age_seconds) is not None:
        moment = datetime.fromtimestamp(now - seconds, UTC)
        age = f"its copy was last written at {moment:%Y-%m-%d %H:%M:%S} UTC, {timedelta(seconds=seconds)} ago"
    return f"{node.name} ({plural(node.keys, 'key')}) has not been in sync since its start; {age}"
