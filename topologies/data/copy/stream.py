"""Copies the keys of one scratch server to the primaries of a stack, in steps that can be repeated.

The scratch server keeps notes of how far it got, so that another process can go on after a kill -9. A step that is repeated
writes the same keys with the same values.
"""

import json
from collections import deque
from collections.abc import Callable, Mapping
from dataclasses import asdict, dataclass
from typing import Any

from topologies.data.copy.key_values import LARGE_BYTES, READ_VALUES, KeyValues
from topologies.data.copy.large_keys import copy_in_parts
from topologies.data.copy.snapshot_requirements import used_databases
from topologies.data.copy.target_shards import TargetConnection, TargetShards
from topologies.data.scratch_server import ScratchConnection
from topologies.servers.server_connection import Refused

READ_BYTES = 1 << 20
SCAN_COUNT = 2000
STEPS_PER_NOTE = 5

CopyProgress = Callable[[int, int], None]
"""Gets the keys and bytes that were copied since the last call; an error that it raises ends the copy."""


@dataclass
class CopyPosition:
    """How far the copy of a scratch server got: `cursor` of SCAN in `database`, and the keys and bytes of all databases."""

    database: int = 0
    cursor: str = "0"
    begun: bool = False
    finished: bool = False
    keys: int = 0
    bytes: int = 0


class CopyNotes:
    """Named values that a scratch server keeps in a database of its own."""

    def __init__(self, session: ScratchConnection) -> None:
        self._session = session

    def read(self, name: str) -> Any:
        """The value, or None."""
        self._session.ask("SELECT", self._session.notes_database)
        found = self._session.ask("GET", name)
        self._session.ask("SELECT", 0)
        return json.loads(found) if found else None

    def write(self, name: str, value: Any) -> None:
        self._session.ask("SELECT", self._session.notes_database)
        self._session.ask("SET", name, json.dumps(value))
        self._session.ask("SELECT", 0)


def stream(
    session: ScratchConnection,
    targets: Mapping[str, TargetConnection],
    shards: TargetShards,
    progress: CopyProgress,
    confirmed: Callable[[], None],
) -> CopyPosition:
    """Copy all keys that were not copied yet. Raises TargetMoved after a failover; call it again with the new primaries.

    `progress` counts keys when they are sent. `confirmed` is called each time the targets have acknowledged a batch.
    """
    notes = CopyNotes(session)
    position = CopyPosition(**(notes.read("position") or {}))
    session.ask(
        "CONFIG", "SET", "rdbcompression", "no"
    )  # DUMP compresses too, which costs more than the bytes that it saves here
    for database in sorted(used_databases(session)):
        if database < position.database or position.finished:
            continue
        if database > position.database:
            position = CopyPosition(database, keys=position.keys, bytes=position.bytes)
        for target in targets.values():
            target.select(database)
        while not (position.begun and position.cursor == "0"):
            session.ask("SELECT", database)
            batch = _Batch(session, targets, shards, progress)
            position.cursor, position.begun = batch.copy(position.cursor), True
            position.keys += batch.keys
            position.bytes += batch.bytes
            notes.write("position", asdict(position))
            confirmed()
    position.finished = True
    notes.write("position", asdict(position))
    return position


class _Batch:
    """The keys that are copied between two notes: `STEPS_PER_NOTE` steps of SCAN.

    The scratch server reads keys while those that it read before are sent to the targets. `_pending` are the requests that it
    has not answered yet, in order: None for a step of SCAN, else a target and its keys to read.
    """

    def __init__(
        self, session: ScratchConnection, targets: Mapping[str, TargetConnection], shards: TargetShards, progress: CopyProgress
    ) -> None:
        self._session, self._targets, self._shards, self._progress = session, targets, shards, progress
        self._pending: deque[tuple[str, list[bytes]] | None] = deque()
        self._large: list[tuple[TargetConnection, bytes, str, int]] = []
        self.keys = self.bytes = 0

    def copy(self, cursor: str) -> str:
        """Copy what SCAN returns from `cursor` on; returns the next cursor when the targets have everything."""
        steps = 0
        try:
            self._request_step(cursor)
            while self._pending:
                request = self._pending[0]
                reply = self._receive(request)
                if request is None:
                    following, found = reply
                    cursor, steps = following.decode(), steps + 1
                    if cursor != "0" and steps < STEPS_PER_NOTE:
                        self._request_step(cursor)
                    for name, keys in self._shards.split(found).items():
                        self._request_values(name, keys)
                else:
                    self._send(*request, reply)
        except BaseException:
            self._session.skip(len(self._pending))  # the connection is used again after a failover of a target
            raise
        for target, key, kind, expiry in self._large:
            target.settle()
            self._count(1, copy_in_parts(self._session, target, key, kind, expiry))
        for target in self._targets.values():
            target.settle()
        return cursor

    def _receive(self, request: tuple[str, list[bytes]] | None) -> Any:
        try:
            return self._session.receive()
        except Refused as error:
            if request is None:
                raise
            raise self._targets[request[0]].refusal(error) from None
        finally:
            self._pending.popleft()

    def _request_step(self, cursor: str) -> None:
        self._session.send("SCAN", cursor, "COUNT", SCAN_COUNT)
        self._pending.append(None)

    def _request_values(self, name: str, keys: list[bytes]) -> None:
        self._session.send("EVAL_RO", READ_VALUES, 0, READ_BYTES, LARGE_BYTES, *keys)
        self._pending.append((name, keys))

    def _send(self, name: str, keys: list[bytes], reply: list[Any]) -> None:
        values = KeyValues.of(keys, reply)
        if rest := keys[len(values.keys) :]:
            self._request_values(name, rest)
        commands = values.write_commands()
        wire = b"".join(commands)
        self._targets[name].push(wire, len(commands))
        self._large += [(self._targets[name], *large) for large in values.large]
        self._count(len(commands), len(wire))

    def _count(self, keys: int, size: int) -> None:
        self.keys += keys
        self.bytes += size
        self._progress(keys, size)
