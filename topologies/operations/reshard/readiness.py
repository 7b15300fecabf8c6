"""Whether the targets of a move take writes now, and have memory for more keys.

The first only spares a move that would stop at once. Keys are safe without it, because a target can begin to refuse at any time.
"""

from collections.abc import Iterable

from topologies.errors import CheckFailed
from topologies.operations.reshard.cost import Headroom
from topologies.operations.reshard.slot_plan import Move
from topologies.remedies import Message, Remedy, advised
from topologies.servers.capacity import more_memory
from topologies.servers.node_connections import WRITE_NOTHING, Fleet, Link
from topologies.servers.replies import ALMOST_FULL, info_fields, text
from topologies.servers.server_connection import Refused
from topologies.stack.inventory import Inventory
from topologies.util.byte_sizes import format_bytes


def read_headroom(link: Link) -> Headroom:
    answer = link.ask("INFO", "memory", "replication")
    return Headroom.of(info_fields(answer.decode() if isinstance(answer, bytes) else text(answer)))


def require_memory(target: Link, arriving: int, inventory: Inventory) -> None:
    """Raise CheckFailed if a target is almost full, or would be with so many bytes more. A cache makes room by itself."""
    room = read_headroom(target)
    if room.is_exceeded(arriving, ALMOST_FULL) and not inventory.may_evict:
        wanted = f"{format_bytes(arriving)} more" if arriving else "more keys"
        raise CheckFailed(
            f"{target.node.name} has no free memory for {wanted}: {format_bytes(room.used)} of {format_bytes(room.most)} are "
            "used. No slot was left half moved. Remove data",
            more_memory(inventory.stack, room.used_with(arriving)),
        )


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
