"""Writes to one primary of the target in steps, each of which also stores a checkpoint of the migration there.

So data and checkpoint never disagree: not after a `kill -9` of this process, nor after a failover that loses the last writes.
"""

import hashlib
import json
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import asdict, dataclass, replace
from pathlib import Path
from typing import Any

import hiredis

from topologies.data.copy.target_shards import PRIMARY_CHANGED, REPLY_BYTES, TargetConnection, TargetMoved, TargetShards
from topologies.data.log_commands import Key
from topologies.errors import CheckFailed, ToolkitError
from topologies.migration.target import Target
from topologies.servers.connect import new_connection
from topologies.servers.resp import packed
from topologies.servers.server_connection import Refused
from topologies.stack.inventory import Access

CHECKPOINT_PREFIX = "redis-topologies:migration"
APPLY = (Path(__file__).parent / "apply.lua").read_text()
APPLY_SHA = hashlib.sha1(APPLY.encode(), usedforsecurity=False).hexdigest()
MEMBERS = 1000


@dataclass(frozen=True)
class Checkpoint:
    """How far one primary of the target is: it has every change of the source up to `offset`, and every key that was copied until
    `step`, after which the copy goes on at `cursor` of `copying` (a database; None when all keys are copied).

    `database` is the one that is selected in the stream of changes at `offset`.
    """

    replication_id: str
    offset: int
    database: int
    step: int = 0
    copying: int | None = 0
    cursor: str = "0"


def checkpoint_names(shards: TargetShards, source: int) -> dict[str, str]:
    """The key, on each primary of the target, that holds the checkpoint about one server of the source."""
    names = {}
    for shard in shards.primaries:
        tags = (str(number) for number in range(1 << 20))
        tag = next(tag for tag in tags if shards.node_of(tag.encode()) == shard)
        names[shard] = f"{CHECKPOINT_PREFIX}:{source}:{{{tag}}}"
    return names


def checkpoint_keys(name: str) -> tuple[str, str]:
    """The keys of a checkpoint: how far a shard is, and the keys that have to be copied again."""
    return name, f"{name}:stale"


class ShardWriter(TargetConnection):
    """A connection to a primary of the target. Changes are collected, and written by `commit`."""

    def __init__(self, target: Target, name: str, checkpoint_name: str) -> None:
        self._tls, self._is_stack = target.tls.get(name), target.is_stack
        super().__init__(target.access, target.access.inventory.node(name), target.user)
        self._checkpoint_name, self._stale_name = checkpoint_keys(checkpoint_name)
        self._replies: Any = hiredis.Reader(replyError=Refused)
        self._expected = 0
        """Replies that have not come yet."""
        self._was_closed = False
        """Changes may have been lost with the connection: only a new writer, which reads the checkpoint, may go on."""
        self._collected: list[bytes] = []
        self._selected = 0
        self.size = 0
        """Bytes that wait for `commit`."""
        self.checkpoint_offset = 0
        """Changes up to here are in the target already."""

    def _new_connections(self, access: Access, decode: bool = False) -> list[Any]:
        if self._tls is None:
            return super()._new_connections(access, decode)
        password, ca = access.credentials.password(self._user), access.inventory.ca
        return [new_connection(self._endpoint(), self._user, password, self._timeouts, decode, ca, self._tls)]

    def read_checkpoint(self) -> Checkpoint | None:
        """The checkpoint of an earlier process; None when there is none."""
        self.ask("SCRIPT", "LOAD", APPLY)
        found: Any = self.ask("GET", self._checkpoint_name)
        return Checkpoint(**json.loads(found)) if found else None

    def read_stale(self) -> set[Key]:
        """The keys that an earlier process still had to copy."""
        return set(map(_key_of, self.ask("SMEMBERS", self._stale_name)))

    def ask(self, *command: Any) -> Any:
        """As `Link.ask`, after `finish`; raises TargetMoved when the node does not serve its keys at the moment."""
        assert not self._expected, "the answer would be that of an earlier command"  # noqa: S101 - a mistake in this program
        try:
            return super().ask(*command)
        except Refused as error:
            problem = self.refusal(error)
            raise (problem if isinstance(problem, TargetMoved) else error) from None

    def ask_packed(self, commands: Sequence[bytes]) -> list[Any]:
        """As `ask`, for many commands that are ready for the wire. Other errors stand among the replies as Refused."""
        assert not self._expected, "the answers would be those of earlier commands"  # noqa: S101 - a mistake in this program
        self._send(b"".join(commands), 0)
        replies = [self._next_reply() for _ in commands]
        for problem in (self.refusal(reply) for reply in replies if type(reply) is Refused):
            if isinstance(problem, TargetMoved):
                raise problem
        return replies

    @property
    def checkpoint_keys(self) -> list[bytes]:
        return [self._checkpoint_name.encode(), self._stale_name.encode()]

    def remove_checkpoints(self) -> None:
        """Delete the checkpoints, in whatever database the connection was left."""
        self.ask("SELECT", 0)
        self.ask("DEL", *self.checkpoint_keys)

    def add(self, database: int, command: bytes) -> None:
        """Collect a change that is ready for the wire."""
        if database != self._selected:
            self._selected = database
            self._collected.append(packed("SELECT", str(database)))
        self._collected.append(command)
        self.size += len(command)

    def add_stale(self, keys: Iterable[Key]) -> None:
        """Note keys that have to be copied again."""
        self._change_stale("SADD", keys)

    def add_fresh(self, keys: Iterable[Key]) -> None:
        """Note that they have been copied."""
        self._change_stale("SREM", keys)

    def commit(self, checkpoint: Checkpoint) -> list[Key]:
        """Write what was collected with the checkpoint, after everything before has succeeded. Returns what `finish` does.

        Raises TargetMoved when the node is not the primary any more, CheckFailed when it refuses something.
        """
        stale = self.finish()
        changes, self._collected, self._selected, self.size = b"".join(self._collected), [], 0, 0
        self._send(
            packed("EVALSHA", APPLY_SHA, "0", self._checkpoint_name, json.dumps(asdict(checkpoint)), self._stale_name, changes), 1
        )
        self.checkpoint_offset = checkpoint.offset
        return stale

    def copy(self, database: int, commands: bytes, count: int) -> None:
        """Write copied keys at once, after what was committed. When that is cut off, they are copied again."""
        self._send(b"".join((packed("SELECT", str(database)), commands, packed("SELECT", "0"))), count + 2)

    def finish(self) -> list[Key]:
        """Wait until everything is written; returns the keys that the target has found to be stale."""
        stale: list[Key] = []
        while self._expected:
            reply = self._next_reply()
            self._expected -= 1
            if isinstance(reply, Refused):
                raise self.refusal(reply)
            if isinstance(reply, list) and len(reply) == 2 and isinstance(reply[0], list):  # as in apply.lua
                stale += map(_key_of, reply[0])
                self._require_primary_with_room(error.decode(errors="replace") for error in reply[1])
        return stale

    def refusal(self, problem: Refused) -> ToolkitError:
        if "maxmemory" in str(problem) and not self._is_stack:
            return CheckFailed(f"{self.node.name} is full: raise its limit with CONFIG SET maxmemory, and run the command again")
        return super().refusal(problem)

    def _require_primary_with_room(self, errors: Iterable[str]) -> None:
        """Raise the errors that copying a key again would meet too."""
        for error in errors:
            if any(part in error for part in (*PRIMARY_CHANGED, "non local key", "maxmemory")):
                raise self.refusal(Refused(error.replace("non local key", "MOVED")))

    def close(self) -> None:
        self._expected, self._was_closed = 0, True
        super().close()

    def _change_stale(self, change: str, keys: Iterable[Key]) -> None:
        members = [b"%d %b" % key for key in keys]
        for start in range(0, len(members), MEMBERS):
            self.add(0, packed(change, self._stale_name, *members[start : start + MEMBERS]))

    def _send(self, commands: bytes, replies: int) -> None:
        if self._was_closed:
            self._lost(ConnectionError("the connection has broken"))
        try:
            with self._socket_lock:
                self._connection._sock.sendall(commands)
        except OSError as error:
            self._lost(error)
        self._expected += replies

    def _next_reply(self) -> Any:
        while (reply := self._replies.gets()) is False:
            try:
                with self._socket_lock:
                    data = self._connection._sock.recv(REPLY_BYTES)
            except OSError as error:
                self._lost(error)
            if not data:
                self._lost(ConnectionError("it closed the connection"))
            self._replies.feed(data)
        return reply


def _key_of(member: bytes) -> Key:
    """Read a member of the set of stale keys."""
    database, _, name = member.partition(b" ")
    return int(database), name


def oldest(checkpoints: Mapping[str, Checkpoint]) -> Checkpoint:
    """From where everything has to be done again that one of the primaries may not have."""
    changes, copies = min(checkpoints.values(), key=lambda one: one.offset), min(checkpoints.values(), key=lambda one: one.step)
    return replace(changes, step=copies.step, copying=copies.copying, cursor=copies.cursor)
