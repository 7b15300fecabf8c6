"""The keys of a backup that have expired since it was made: an estimate before a restore, and their number after it."""

from collections.abc import Iterable
from typing import Any

from topologies.backup.repository.manifest import EXPIRY_STEPS, Manifest, ShardRecord
from topologies.data.digest import NEVER, holds_fields, letter_of, of_data
from topologies.servers.node_connections import node_client
from topologies.stack.inventory import Access, NodeEntry

SCAN_COUNT = 1000


def expiry_warning(manifest: Manifest, shards: Iterable[ShardRecord], now: float) -> str:
    """A warning if most keys of these shards have expired; otherwise empty. Pure."""
    keys = expired = 0
    for shard in shards:
        keys += shard.keys
        expired += _estimate_expired(manifest, shard, now)
    if expired * 2 <= keys:
        return ""
    return f"warning: about {expired:,} of the {keys:,} keys in backup {manifest.id} have expired, and will not be restored"


def _estimate_expired(manifest: Manifest, shard: ShardRecord, now: float) -> int:
    if shard.expiries is not None:
        return shard.keys * sum(expiry <= now for expiry in shard.expiries) // EXPIRY_STEPS
    if manifest.digest is None:  # a backup of a release up to 0.9, of which nothing is known before it is loaded
        return 0
    digest = of_data(manifest.digest["shards"][str(shard.shard)])
    current = letter_of(int(now * 1000), digest.boundaries_ms)
    left = 0
    for letter, part in digest.parts.items():
        if letter == NEVER or (letter >= current and not holds_fields(letter)):
            left += part.keys
    return max(0, shard.keys - left)


def count_expired(access: Access, node: NodeEntry) -> int:
    """How many keys have expired on a primary since its start, or while it loaded its file."""
    with node_client(access, node, single_connection_client=True) as client:
        return expire_keys(client)


def expire_keys(client: Any) -> int:
    """Make a primary delete its expired keys, and return how many it has deleted since its start. Changes the client's database.

    A server that loads an append-only file keeps expired keys, and counts them, until it looks at them. SCAN makes it look.
    """
    for name, counts in client.info("keyspace").items():
        if not counts["expires"]:
            continue
        client.select(int(name.removeprefix("db")))
        for _ in client.scan_iter(count=SCAN_COUNT):
            pass
    return int(client.info("stats")["expired_keys"]) + int(client.info("persistence")["rdb_last_load_keys_expired"])
