"""Whether the targets of a move take writes now.

This only spares a move that would stop at once. Keys are safe without it, because a target can begin to refuse at any time.
"""

from collections.abc import Iterable

from topologies.operations.reshard.slot_plan import Move
from topologies.remedies import Message, Remedy, advised
from topologies.servers.node_connections import WRITE_NOTHING, Fleet
from topologies.servers.server_connection import Refused


def refusing_targets(fleet: Fleet, moves: Iterable[Move], stack: str) -> tuple[Message, ...]:
    """One sentence for each target that refuses writes, with the way out. Raises Unreachable."""
    answers = {name: fleet.links[name].try_all([WRITE_NOTHING])[0] for name in sorted({m.target for m in moves})}
    return tuple(
        advised(
            f"{name} refuses writes ({str(answer).rstrip('.')})",
            Remedy.UP(stack, when="to bring its replicas back")
            if str(answer).startswith("NOREPLICAS")
            else Remedy.STATUS(stack, when="to see why"),
        )
        for name, answer in answers.items()
        if isinstance(answer, Refused)
    )
