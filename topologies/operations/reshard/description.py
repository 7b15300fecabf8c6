"""A plan of slot moves in plain words, for scripts and for the preview of `pulumi up`. Pure."""

from collections.abc import Iterator

from topologies.operations.reshard import large_keys
from topologies.operations.reshard.cost import arriving_bytes
from topologies.operations.reshard.move_slots import MoveResult
from topologies.operations.reshard.proposal import Proposal
from topologies.operations.reshard.slot_plan import total
from topologies.util.byte_sizes import format_bytes
from topologies.util.plural import plural

METHODS = {
    "keys": "key by key (MIGRATE)",
    "valkey": "whole slots at once (CLUSTER MIGRATESLOTS)",
    "redis": "whole slots at once (CLUSTER MIGRATION)",
}


def headline(proposal: Proposal) -> str:
    """What moves in all, how, and for about how long."""
    return (
        f"{proposal.goal}: {plural(proposal.slots, 'slot')} with {plural(proposal.total.keys, 'key')}, about "
        f"{format_bytes(proposal.total.bytes)}, move {METHODS[proposal.method]}; about {max(1, round(proposal.seconds))} s"
    )


def outcome(result: MoveResult) -> str:
    """What a move has done, by the keys that were counted at its targets."""
    changed = f" ({result.keys_before:,} before the move)" if result.keys_before != result.keys else ""
    return (
        f"moved {plural(result.slots, 'slot')} with {plural(result.keys, 'key')}, counted at their targets{changed}, "
        f"about {format_bytes(result.bytes)}, in {result.seconds:.1f} s"
    )


def move_lines(proposal: Proposal) -> Iterator[str]:
    """How much moves from where to where."""
    for move in proposal.moves:
        size = total([move], proposal.sizes)
        counts = f"{plural(len(move.slots), 'slot')}, {plural(size.keys, 'key')}"
        yield f"{move.source} -> {move.target}: {counts}, about {format_bytes(size.bytes)}"


def consequences(proposal: Proposal) -> Iterator[str]:
    """The memory of every node that gets slots, and nodes that answer nobody while a large key moves."""
    for name, arriving in arriving_bytes(proposal.moves, proposal.sizes).items():
        room = proposal.memory[name]
        used = room.used_with(arriving)
        limit = f"{format_bytes(room.most)}, {1 - used / room.most:.0%} free" if room.most else "no limit"
        yield f"{name} will use about {format_bytes(used)} of {limit}"
    for key in proposal.large_keys:
        yield f"{large_keys.describe(key)}, blocks its node for about {large_keys.blocking_seconds(key):.1f} s while it moves"
    if proposal.to_restart and not proposal.problems:
        yield "the nodes restart first, one at a time, so that time series keep their compaction rules"
    yield from proposal.notes
