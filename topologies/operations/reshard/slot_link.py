"""A link to a primary that can send CLUSTER SETSLOT for many slots at once.

Redis takes these commands as one pipeline. Valkey answers each only when its replicas have it, and every node of the shard
rewrites its cluster file in between. Commands that arrive on several connections share that wait and that write.
"""

from collections.abc import Sequence
from contextlib import ExitStack

from topologies.servers.key_connection import KeyLink
from topologies.servers.node_connections import Command
from topologies.servers.server_connection import worked
from topologies.servers.timeouts import Timeouts
from topologies.stack.inventory import Access, NodeEntry

VALKEY_CONNECTIONS = 16


class SlotLink(KeyLink):
    """Its further connections open when they are first used."""

    def __init__(self, access: Access, node: NodeEntry, timeouts: Timeouts) -> None:
        super().__init__(access, node, timeouts=timeouts)
        further = VALKEY_CONNECTIONS - 1 if access.inventory.engine.name == "valkey" else 0
        self._further = [KeyLink(access, node, timeouts=timeouts) for _ in range(further)]

    def set_slots(self, slots: Sequence[int], state: str, node_id: str) -> None:
        """CLUSTER SETSLOT for each slot, in any order; raises the server's first refusal."""
        commands: list[Command] = [("CLUSTER", "SETSLOT", slot, state, node_id) for slot in slots]
        links = [self, *self._further][: len(commands)]
        for link in links:
            link.ensure_ours()
        with ExitStack() as stack:
            parts = [stack.enter_context(link.trying(commands[first :: len(links)])) for first, link in enumerate(links)]
        for replies in parts:
            for reply in replies:
                worked(reply)

    def close(self) -> None:
        super().close()
        for link in self._further:
            link.close()
