"""Keeps a copy of moved keys until the replicas of their target have them.

MIGRATE deletes keys at the source as soon as the target has answered, and the target replicates them only afterwards. If the
target dies in between, its successor lacks these keys, however old they are. So the mover reads each burst of keys just before
it moves, and gives the successor those that never reached it.
"""

import struct
from collections.abc import Iterator, Sequence
from contextlib import closing
from dataclasses import dataclass
from typing import Any

from topologies.errors import ToolkitError, Unreachable
from topologies.health.observing.observation import MIN_REPLICAS
from topologies.health.observing.slots import ClusterSlots
from topologies.remedies import Advice, Message, Remedy, advised
from topologies.servers.key_connection import KeyLink, RawCommand
from topologies.servers.resp import restore_command
from topologies.servers.server_connection import Refused, worked
from topologies.servers.slot_keys import KeyBatch
from topologies.stack.inventory import Access
from topologies.util.waiting import Deadline

COPIED_BYTES = 1_000_000
"""A larger key is not copied, because reading it would block its node a second time. Only its name is kept."""
REPLICA_SECONDS = 5.0
POLL_SECONDS = 0.0005
SHOWN_KEYS = 5
HEADER = struct.Struct(">dI")
READ = """
local parts = {}
for _, key in ipairs(ARGV) do
  local dump, expiry = redis.pcall('DUMP', key), 0
  if type(dump) == 'string' then expiry = redis.call('PEXPIRETIME', key) else dump = '' end
  parts[#parts + 1] = struct.pack('>dI4', expiry, #dump) .. dump
end
return table.concat(parts)
"""
"""Returns one string, which is parsed only after a failure: for each key a HEADER with its expiry and length, and its DUMP."""


@dataclass(frozen=True)
class KeyCopy:
    """A key as it left its source. `expires_ms` is Unix time, 0 for never; `dump` is None for a key that was too large."""

    slot: int
    database: int
    name: bytes
    expires_ms: int = 0
    dump: bytes | None = None


@dataclass(frozen=True)
class InFlight:
    """Keys that have left their source, and that a successor of `target` may lack.

    `replication_id` is the one that the target had when it received them. It changes with a restart or a failover.
    """

    target: str
    replication_id: str
    keys: tuple[KeyCopy, ...]


def read_command(burst: Sequence[KeyBatch]) -> RawCommand:
    """The command that copies the keys of a burst; `copies_in` parses its reply."""
    return ("EVAL", READ, 0, *(key for batch in burst if batch.size_bytes < COPIED_BYTES for key in batch.keys))


def copies_in(burst: Sequence[KeyBatch], reply: bytes) -> Iterator[KeyCopy]:
    """Parse the reply to `read_command`, leaving out keys that no longer existed. Pure."""
    position = 0
    for batch in burst:
        for name in batch.keys:
            if batch.size_bytes >= COPIED_BYTES:
                yield KeyCopy(batch.slot, batch.database, name)
                continue
            expiry, length = HEADER.unpack_from(reply, position)
            position += HEADER.size + length
            if length:
                yield KeyCopy(batch.slot, batch.database, name, max(0, int(expiry)), reply[position - length : position])


def gone_from(source: KeyLink, copies: Sequence[KeyCopy]) -> tuple[KeyCopy, ...]:
    """The keys of one burst that the source no longer has. It answers ASK for them."""
    found = source.raw([("EXISTS", key.name) for key in copies], copies[0].database) if copies else []
    return tuple(key for key, exists in zip(copies, found, strict=True) if exists != 1)


def await_replicated(target: KeyLink, replicas: Sequence[KeyLink]) -> list[str]:
    """Wait until the replicas have all that the target holds now; returns the names of those that do not follow it.

    Raises Unreachable when the target has died or is no longer primary.
    """
    if not replicas:
        return []
    offset = _primary_offset(target)
    absent = [replica.node.name for replica in replicas if not _reaches(replica, offset)]
    if absent:
        _primary_offset(target)  # its death may be the reason
    return absent


def _primary_offset(link: KeyLink) -> int:
    role: Any = link.ask("ROLE")
    if role[0] != b"master":
        raise Unreachable(f"{link.node.name} is no longer primary")
    return int(role[1])


def _reaches(replica: KeyLink, offset: int) -> bool:
    deadline = Deadline(f"{replica.node.name} to receive the moved keys", REPLICA_SECONDS, POLL_SECONDS)
    while True:
        try:
            role: Any = replica.ask("ROLE")
        except ToolkitError:
            return False
        if role[0] != b"slave" or role[3] != b"connected":
            return False
        if role[4] >= offset:
            return True
        if not deadline.pause():
            return False


def deliver(access: Access, cluster: ClusterSlots, flight: InFlight) -> tuple[int, tuple[KeyCopy, ...]]:
    """Give the successor of a failed target the keys that it lacks; returns their number, and the keys that remain missing.

    A key that the successor has is left alone, because it may be newer.
    """
    successor = cluster.current_primary_for(flight.target)
    if replication_id_of(cluster, successor) == flight.replication_id:
        return 0, ()  # it has not failed, so a key that it lacks was deleted by an application
    with closing(KeyLink(access, access.inventory.node(successor))) as link:
        link.ensure_ours()
        for slot in {key.slot for key in flight.keys}:
            if (owner := cluster.owners[slot]) != successor:
                link.ask("CLUSTER", "SETSLOT", slot, "IMPORTING", cluster.node_id(owner))
        replies = _restore(link, flight.keys)
    missing = tuple(key for key, reply in zip(flight.keys, replies, strict=True) if reply == 0 or _is_failure(reply))
    return replies.count(b"OK"), missing


def replication_id_of(cluster: ClusterSlots, name: str) -> str:
    """The replication id of a node that answers."""
    link = cluster.observation.of(name).replication
    return link.replication_id if link else ""


def recover_from_files(stack: str) -> tuple[Advice, ...]:
    """The way to keys that only the files of a failed target have."""
    return Remedy.UP(stack, when="to start it and keep these files"), Remedy.STATUS(
        stack, when="to learn how to get keys back from them"
    )


def describe_missing(flight: InFlight, stack: str) -> Message:
    names = ", ".join(repr(key.name[:80].decode(errors="replace")) for key in flight.keys[:SHOWN_KEYS])
    more = f" and {len(flight.keys) - SHOWN_KEYS:,} more" if len(flight.keys) > SHOWN_KEYS else ""
    return advised(
        f"{flight.target} failed while it received the keys {names}{more}, which may exist only in its files now",
        *recover_from_files(stack),
    )


def _restore(link: KeyLink, keys: Sequence[KeyCopy]) -> list[Any]:
    """One reply for each key: that of RESTORE, or of EXISTS if there is no copy.

    A successor often has no replica yet. It must take these keys all the same, so its need for replicas is lifted meanwhile.
    """
    commands: list[RawCommand] = []
    for key in keys:
        restore = ("EXISTS", key.name) if key.dump is None else restore_command(key.name, key.dump, key.expires_ms)
        commands += [("ASKING",), restore]
    _, needed = worked(link.raw([("CONFIG", "GET", MIN_REPLICAS)])[0])
    lift, reset = ("CONFIG", "SET", MIN_REPLICAS, 0), ("CONFIG", "SET", MIN_REPLICAS, needed)
    _, *replies, was_reset = link.raw([lift, *commands, reset], keys[0].database)
    worked(was_reset)
    return replies[1::2]


def _is_failure(reply: object) -> bool:
    return isinstance(reply, Refused) and not str(reply).startswith("BUSYKEY")
