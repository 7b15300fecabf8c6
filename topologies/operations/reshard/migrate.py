"""The MIGRATE command, which moves keys from one server to another while the first one answers nobody."""

import math
from collections import deque
from dataclasses import replace

from topologies.servers.key_connection import RawCommand
from topologies.servers.slot_keys import KeyBatch
from topologies.stack.inventory import Access, NodeEntry

BYTES_PER_SECOND = 40e6
"""What MIGRATE carries of small keys, in bytes of memory."""
SLOWEST_BYTES_PER_SECOND = 10e6
"""The same for a large key on a busy machine; the target stays silent until it has stored the key."""
SILENCE_MS = 100
"""Longest silence of the target that a source waits for in each MIGRATE, answering nobody.

Every MIGRATE to a dead target waits so long, and a source that waits too long is taken for dead itself: hence the bound on
commands that are sent at once (`KeyMover`).
"""
COMMAND_SECONDS = 100e-6
KEY_SECONDS = 12e-6
"""Most of it is the source reading the target's answers, with one system call for each byte."""
LEAST_KEYS = 48
"""A batch is not cut into smaller parts, so that a move advances on a slow machine or network too."""


def estimated_seconds(batch: KeyBatch) -> float:
    """How long the source answers nobody: a first guess, corrected by experience (`throttle.py`)."""
    return COMMAND_SECONDS + KEY_SECONDS * len(batch.keys) + batch.size_bytes / BYTES_PER_SECOND


def take_burst(waiting: deque[KeyBatch], seconds: float, most_commands: int) -> list[KeyBatch]:
    """Take keys of one database that block the source for about `seconds`; at least some, however long they take."""
    burst = [_take_batch(waiting, seconds)]
    while waiting and len(burst) < most_commands and waiting[0].database == burst[0].database:
        seconds -= estimated_seconds(burst[-1])
        if estimated_seconds(waiting[0]) > seconds:
            break
        burst.append(waiting.popleft())
    return burst


def _take_batch(waiting: deque[KeyBatch], seconds: float) -> KeyBatch:
    """The first batch, or the first of the equal parts into which it must be cut to take `seconds`."""
    batch = waiting.popleft()
    parts = min(math.ceil(estimated_seconds(batch) / seconds), len(batch.keys) // LEAST_KEYS)
    if parts <= 1 or batch.is_whole:
        return batch
    count, size = len(batch.keys) // parts, batch.size_bytes // parts
    waiting.appendleft(replace(batch, keys=batch.keys[count:], size_bytes=batch.size_bytes - size))
    return replace(batch, keys=batch.keys[:count], size_bytes=size)


def migrate_command(access: Access, target: NodeEntry, batch: KeyBatch, replace: bool = True, copy: bool = False) -> RawCommand:
    """MIGRATE of a batch, to be sent in the batch's database.

    Without `replace`, keys that the target has stay on both sides. With `copy`, the source keeps all keys.
    """
    milliseconds = SILENCE_MS + int(batch.size_bytes / SLOWEST_BYTES_PER_SECOND * 1000)
    login: RawCommand = ("AUTH2", "admin", access.credentials.password("admin"))
    options: RawCommand = ("REPLACE",) if replace else ()
    if copy:
        options += ("COPY",)
    port = access.inventory.migrate_port(target)
    return ("MIGRATE", target.address, port, "", batch.database, milliseconds, *options, *login, "KEYS", *batch.keys)
