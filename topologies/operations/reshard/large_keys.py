"""Large keys, which have to be known before the first slot moves. Pure.

MIGRATE moves a key as a whole, and its node answers nobody meanwhile. A node that is silent for longer than the node timeout is
replaced by its replica, in the middle of the move. So the timeout is raised while large keys move, and a plan with a key that
would block its node for too long is refused.
"""

from collections.abc import Iterable

from topologies.servers.slot_keys import LargeKey
from topologies.util.byte_sizes import format_bytes

STRING_BYTES_PER_SECOND = 100e6
OTHER_BYTES_PER_SECOND = 20e6
"""What MIGRATE carries on an idle machine, in bytes of memory (measured: strings 70 to 290 MB/s, hashes 19 to 28, sets 41 to 45,
sorted sets 82 to 86)."""
MOST_SECONDS = 5.0
MARGIN = 10
"""A busy machine takes up to so many times as long (measured)."""


def blocking_seconds(key: LargeKey) -> float:
    """How long the node of a key answers nobody while the key moves."""
    return key.size_bytes / (STRING_BYTES_PER_SECOND if key.type == "string" else OTHER_BYTES_PER_SECOND)


def large_from_bytes(node_timeout_seconds: float, longest_request: int | None) -> int:
    """The size from which a key needs preparation: a longer node timeout, or a target that takes longer requests."""
    slow = int(node_timeout_seconds / MARGIN * OTHER_BYTES_PER_SECOND)
    return min(slow, longest_request // 4) if longest_request else slow


def needed_node_timeout(keys: Iterable[LargeKey]) -> float:
    """The node timeout, in seconds, with which no node is taken for dead while it moves one of the keys."""
    return MARGIN * max(map(blocking_seconds, keys), default=0.0)


def describe(key: LargeKey) -> str:
    """The key in a few words."""
    name = key.name[:80].decode(errors="replace")
    database = f" of database {key.database}" if key.database else ""
    return f"{key.type} {name!r}{database} on {key.node}, {format_bytes(key.size_bytes)}"


def problems(keys: Iterable[LargeKey]) -> tuple[str, ...]:
    """Keys that cannot be moved, with the reason and the way out."""
    return tuple(
        f"{describe(key)}, would block {key.node} for about {seconds:.0f} s, and {MOST_SECONDS:.0f} s are the limit; split or "
        f"remove the key, or keep slot {key.slot} where it is"
        for key in keys
        if (seconds := blocking_seconds(key)) > MOST_SECONDS
    )
