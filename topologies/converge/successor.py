"""Which replica `up` may promote when the primary's data is gone. Pure."""

from collections.abc import Sequence

from topologies.errors import CheckFailed
from topologies.health.observation import NodeState
from topologies.next_steps import Remedy
from topologies.stack.inventory import Inventory


def choose_successor(candidates: Sequence[NodeState], inventory: Inventory) -> NodeState:
    """Choose the most advanced candidate that has been in sync since its start. In a tie, the first wins.

    Raises CheckFailed when all are stale, unless the spec accepts loss or none has keys. A node without a role that holds the
    only copy is accepted, because it may have been the primary.
    """
    best = max(candidates, key=lambda node: (not node.is_stale, node.replication.offset if node.replication else 0, node.keys))
    is_only_copy = len(candidates) == 1 and best.is_unplaced
    if not best.is_stale or is_only_copy or inventory.declared.change.accept_loss or not any(node.keys for node in candidates):
        return best
    copies = ", ".join(f"{node.name} ({node.keys:,} keys)" for node in candidates)
    stack = inventory.stack
    raise CheckFailed(
        f"stack {stack} lacks a primary, and nobody was promoted: {copies} may be outdated, because none has been in sync since "
        "its start. Bring back the primary's volume",
        Remedy.STATUS(stack, when="to see the ages of the copies"),
        Remedy.TAKEOVER(stack, "--to", best.name, when="if it is lost", gives_up=f"the writes that {best.name} lacks"),
    )
