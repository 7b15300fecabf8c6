"""Sends a command or a Lua script, and waits until replicas have the write when the caller asks for that.

Redis acknowledges a write before its replicas have it, so a failover can lose an acknowledged write. `WAIT` closes that gap,
if two traps are avoided:

- WAIT reports on the connection that it is sent on. On another connection than the write (redis-py reconnects silently) it
  returns at once and proves nothing. So the write and its WAIT travel in one pipeline.
- WAIT waits for the last write of its connection. A retried script that finds its work done and writes nothing gives it
  nothing to wait for. So every script that may be retried writes something in any case.
"""

import contextlib
import hashlib
from collections.abc import Iterator
from dataclasses import dataclass
from functools import cached_property
from typing import Any

import redis
from redis.cluster import RedisCluster
from redis.crc import key_slot

Client = Any
"""redis.Redis or redis.cluster.RedisCluster."""
REDIS_ERRORS = (redis.RedisError, redis.exceptions.RedisClusterException)
"""Whatever a request can fail with. redis-py raises the second when no node of a cluster answers; it is no RedisError."""
ENTRIES_PER_REPLY = 1000


@dataclass(frozen=True)
class ReplicaWait:
    """A write counts as done when this many replicas have it. Keep the timeout below that of the client.

    Only a wait for every replica that can be promoted guarantees that a failover loses nothing.
    """

    replicas: int
    timeout_ms: int = 300


class NotReplicated(redis.RedisError):
    """The primary has the write, but too few replicas confirmed it in time: a failover may still lose it."""

    def __init__(self, confirmed: int, wait: ReplicaWait) -> None:
        super().__init__(f"{confirmed} of {wait.replicas} replicas confirmed the write within {wait.timeout_ms} ms")


class NoCommonSlot(ValueError):
    """A script or transaction on keys that no single node of a cluster serves."""

    def __init__(self, keys: list[str]) -> None:
        slots = ", ".join(f"{key} is in slot {key_slot(key.encode())}" for key in keys)
        super().__init__(
            f"a cluster changes several keys in one step only if they share a slot: {slots}; give all one {{hash tag}}"
        )


@dataclass(frozen=True)
class Script:
    """A Lua script, which Redis runs as one atomic step."""

    text: str

    @cached_property
    def digest(self) -> str:
        """The name under which a server that ran the script before knows it."""
        return hashlib.sha1(self.text.encode(), usedforsecurity=False).hexdigest()


def execute(client: Client, key: str, *command: Any, wait: ReplicaWait | None = None) -> Any:
    """The reply to a command that writes `key`. Raises redis.RedisError, NotReplicated among them."""
    node = client
    try:
        if wait is None:
            return client.execute_command(*command)
        if isinstance(client, RedisCluster):
            node = client.get_redis_connection(client.get_node_from_key(key))  # type: ignore[no-untyped-call]
    except redis.exceptions.RedisClusterException as error:
        if isinstance(error, redis.exceptions.SlotNotCoveredError):
            _refresh_slots(client)
        raise redis.ConnectionError(str(error)) from None
    pipeline = node.pipeline(transaction=False)
    pipeline.execute_command(*command)
    pipeline.execute_command("WAIT", wait.replicas, wait.timeout_ms)
    try:
        reply, confirmed = pipeline.execute(raise_on_error=False)
    except redis.ConnectionError:
        _refresh_slots(client)
        raise
    if isinstance(reply, Exception):
        if isinstance(reply, redis.exceptions.MovedError | redis.exceptions.AskError | redis.exceptions.ClusterDownError):
            _refresh_slots(client)
        raise reply
    if isinstance(confirmed, Exception):
        raise confirmed
    if confirmed < wait.replicas:
        raise NotReplicated(confirmed, wait)
    return reply


def _refresh_slots(client: Client) -> None:
    """Asks a cluster again which node serves which slot. redis-py does not do so for pipelines, nor for an unowned slot."""
    if isinstance(client, RedisCluster):
        with contextlib.suppress(redis.exceptions.RedisClusterException):
            client.nodes_manager.initialize()


def run_script(client: Client, script: Script, keys: list[str], *arguments: Any, wait: ReplicaWait | None = None) -> Any:
    """What the script returns. Raises redis.RedisError, and NoCommonSlot before anything is sent."""
    if len(keys) > 1 and isinstance(client, RedisCluster) and len({key_slot(key.encode()) for key in keys}) > 1:
        raise NoCommonSlot(keys)
    parameters = (len(keys), *keys, *arguments)
    try:
        return execute(client, keys[0], "EVALSHA", script.digest, *parameters, wait=wait)
    except redis.exceptions.NoScriptError:  # a new primary, or one that restarted
        return execute(client, keys[0], "EVAL", script.text, *parameters, wait=wait)


def stream_entries(
    client: Client, key: str, first: str | int = "-", last: str | int = "+", page_size: int = ENTRIES_PER_REPLY
) -> Iterator[tuple[str, dict[str, str]]]:
    """Ids and fields of a stream's entries, read in pages: one reply with millions of entries would block the server."""
    while True:
        page = client.execute_command("XRANGE", key, first, last, "COUNT", page_size)
        for entry_id, fields in page:
            yield as_text(entry_id), {as_text(name): as_text(value) for name, value in dict(fields).items()}
        if len(page) < page_size:
            return
        first = f"({as_text(page[-1][0])}"


def as_text(value: Any) -> str:
    """A reply as text, whether the client decodes replies or not."""
    return value.decode() if isinstance(value, bytes) else str(value)
