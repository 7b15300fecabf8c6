"""The application that never stops: three clients that write during every accident and command."""

import contextlib
import json
import math
import threading
import time
from collections import Counter
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from itertools import count, cycle

from redis import RedisError
from redis.crc import key_slot

from tests.explore import values
from tests.explore.clients import Connection, client_with, default_client
from tests.explore.history import Audited
from topologies.drills.events import Operation, Record, decode
from topologies.drills.judge.verdict import SECOND
from topologies.drills.load.heartbeat import Heartbeat
from topologies.util.waiting import retry

TAGS = [next(tag for tag in count() if key_slot(b"%d" % tag) // 1366 == part) for part in range(12)]
"""One in each twelfth of the slots, so that every move of slots carries some."""
WATCHED = TAGS[1]
"""It stays in the first shard, which the accidents hit."""
PAUSE_SECONDS = 0.04
READ_SECONDS = 10
"""An endpoint learns of a new primary a moment after a client that asks the sentinels. The writers' pauses are judged anyway."""


@dataclass(frozen=True)
class Habit:
    """How a client behaves. A new one takes its place after `life_seconds`."""

    name: str
    connect: Callable[[Connection], object]
    tags: Sequence[int] = (WATCHED,)
    life_seconds: float = math.inf
    pause_after_error: float = 0.5


HABITS = (
    Habit("default", default_client, TAGS),
    Habit("patient", lambda connection: client_with(connection, 1, None)),  # no command timeout, as in ioredis
    Habit("hasty", lambda connection: client_with(connection, 0.3, 0.3), life_seconds=3, pause_after_error=0.1),
)


def prefix_of(client: int, tag: int) -> str:
    return f"{HABITS[client].name}:{{{tag}}}:"


class Traffic:
    """The lane of an operation is its hash tag."""

    def __init__(self) -> None:
        self.records: list[Record] = []
        self._connection: Connection = {}
        self._settings: dict[int, Connection] = {}
        self._clients: dict[int, object] = {}
        self._ended = threading.Event()
        self._origin = time.monotonic_ns()

    def now(self) -> int:
        """The clock of the history."""
        return time.monotonic_ns() - self._origin

    def connect(self, connection: Connection, is_urgent: bool) -> None:
        """Start the application, or restart it with new settings. Unless those are urgent, the last client keeps its own."""
        is_first, self._connection = not self._connection, connection
        self._settings |= dict.fromkeys(range(len(HABITS) - (not is_urgent)), connection)
        if is_first:
            Heartbeat("application", self._origin, self._ended, lambda line: self.records.append(decode(line))).start()
            for client in range(len(HABITS)):
                threading.Thread(target=self._write, args=(client,), daemon=True).start()

    def close(self) -> None:
        self._ended.set()
        for client in list(self._clients):
            self._disconnect(client)

    def _disconnect(self, client: int) -> None:
        if old := self._clients.pop(client, None):
            with contextlib.suppress(Exception):  # its own thread may be using it
                old.disconnect_connection_pools() if hasattr(old, "nodes_manager") else old.connection_pool.disconnect()

    def _write(self, client: int) -> None:
        habit, numbers, connection, born, error = HABITS[client], Counter(), None, 0, None
        for op, tag in enumerate(cycle(habit.tags)):
            if self._ended.wait(habit.pause_after_error if error else PAUSE_SECONDS):
                return
            numbers[tag] += 1
            command, key, *words = values.write_of(numbers[tag])
            start, error, prefix = self.now(), None, prefix_of(client, tag)
            try:
                if connection is not self._settings[client] or start - born > habit.life_seconds * SECOND:
                    self._disconnect(client)
                    wanted, connection = self._settings[client], None
                    self._clients[client], connection, born = habit.connect(wanted), wanted, start
                self._clients[client].eval(values.WRITE, 2, prefix + values.JOURNAL, prefix + key, numbers[tag], command, *words)
            except Exception as failure:  # redis-py raises more than its own errors, and an application goes on after all of them
                error = f"{type(failure).__name__}: {failure}"[:200]
            outcome = "info" if error else "ok"
            self.records.append(Operation("write", client, op, tag, numbers[tag], None, start, self.now(), 0, outcome, error))

    def _since(self, moment: int) -> list[Operation]:
        return [record for record in list(self.records) if isinstance(record, Operation) and record.start > moment]

    def is_served(self, since: int) -> bool:
        """Whether the first shard has acknowledged a write that began after this moment."""
        return not self._connection or any(write.outcome == "ok" and write.lane == WATCHED for write in self._since(since))

    def complaint(self, since: int) -> str:
        """The last error of the client with default settings, unless it has written to all its lanes after this moment."""
        writes = [write for write in self._since(since) if write.client == 0]
        if not self._connection or {write.lane for write in writes if write.outcome == "ok"} == set(TAGS):
            return ""
        return next((write.error for write in reversed(writes) if write.error), "no answer")

    def audit(self, reads: bool) -> Audited:
        """All that has happened so far, and with `reads` what each lane holds now."""
        records, lanes = tuple(self.records), {}
        if reads and self._connection:
            lanes = retry("the application's data", self._read_lanes, READ_SECONDS, on=RedisError)
        return Audited(records, lanes, WATCHED, tuple(habit.name for habit in HABITS))

    def _read_lanes(self) -> dict:
        lanes = {}
        with contextlib.closing(client_with(self._connection, 5, 5)) as reader:
            for client, tag in ((client, tag) for client, habit in enumerate(HABITS) for tag in habit.tags):
                prefix = prefix_of(client, tag)
                lanes[client, tag] = values.parsed(json.loads(reader.eval(values.READ, 1, prefix + values.JOURNAL, prefix)))
        return lanes
