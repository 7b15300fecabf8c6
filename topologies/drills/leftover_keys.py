"""Keys that clients of killed and interrupted drills could not remove. They may also return with a backup that a drill made."""

from collections.abc import Iterator
from typing import Any

from topologies.drills.defaults import KEY_PREFIX
from topologies.errors import ToolkitError, Unreachable
from topologies.health.observing.observation import observe_stack
from topologies.health.observing.shards import live_shards
from topologies.servers.node_connections import Fleet, Link
from topologies.servers.server_connection import Refused
from topologies.stack.inventory import Access

SCAN_COUNT = 1000
SCAN_SECONDS = 3600.0
"""A server with a hundred million keys needs minutes for all steps together."""


def leftover_keys(link: Link) -> Iterator[list[str]]:
    """Names of all keys that clients of drills wrote on one node, in batches."""
    cursor = "0"
    while True:
        reply: Any = link.ask("SCAN", cursor, "MATCH", f"{KEY_PREFIX}:*", "COUNT", SCAN_COUNT)
        cursor, names = str(reply[0]), reply[1]
        if names:
            yield names
        if cursor == "0":
            return


def remove_leftover_keys(access: Access, seconds: float = SCAN_SECONDS) -> dict[str, int | ToolkitError]:
    """Remove them from all primaries; returns for each how many there were, or the error, also for a shard without a primary.

    No drill may be running.
    """

    def remove(link: Link) -> int:
        link.ensure_ours()
        replies = [reply for names in leftover_keys(link) for reply in link.try_all([("UNLINK", name) for name in names])]
        if refused := next((reply for reply in replies if isinstance(reply, Refused)), None):
            raise refused
        return len(replies)

    shards = live_shards(observe_stack(access), access.inventory).values()
    silent = {f"shard {shard.number}": Unreachable("no primary answers") for shard in shards if not shard.primaries}
    primaries = [access.inventory.node(name) for shard in shards for name in shard.primaries]
    with Fleet(access, primaries) as fleet:
        return {**silent, **fleet.each(remove, seconds=seconds)}
