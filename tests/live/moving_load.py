"""Applications that move with their data: writers with a ledger, which turn to another place when theirs refuses writes."""

import threading
import time
from collections.abc import Callable, Sequence
from typing import Any

import redis
from redis.exceptions import RedisClusterException

from tests.live.ledger import Ledger, missing_in
from topologies.errors import ToolkitError

Connect = Callable[[], Any]
"""Opens a client of one place; its writes are never repeated."""
KEPT = 500
"""Latest batches of each writer that stay in its list and its stream."""


class MovingLoad:
    """Writes `rate` new keys a second together, `batch` at a time. Used as a context manager.

    Batches are frequent, so that some are under way at a cut-over, and small, because every later step has to copy and compare
    their keys. The data doubles during a step that handles only `rate` keys a second; a busy machine gets down to about 2,000.

    Each writer also counts its batches, and appends their numbers to a list and a stream, which would show a write that was made
    twice.

    `longest_pause` is the longest time between two batches that were acknowledged, of all writers together.
    """

    def __init__(self, places: Sequence[Connect], prefix: str, rate: int = 400, batch: int = 4, writers: int = 2) -> None:
        self._places, self._prefix, self._batch = places, prefix, batch
        self._wait = batch * writers / rate
        self._stop = threading.Event()
        self._lock = threading.Lock()
        self.ledger = Ledger()
        self.longest_pause = 0.0
        self.counted = dict.fromkeys(range(writers), 0)
        """Acknowledged increments of each writer's counter, and in `uncertain` those without an answer."""
        self.uncertain = dict.fromkeys(range(writers), 0)
        self._last = dict.fromkeys(range(writers), 0)
        """Number of the latest batch that was appended."""
        self._threads = [threading.Thread(target=self._write, args=(number,), daemon=True) for number in range(writers)]

    def __enter__(self) -> "MovingLoad":
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self._stop.set()
        for thread in self._threads:
            thread.join(30)

    def problems(self, client: Any) -> list[str]:
        """What a place lacks, or has twice; the load must have ended there."""
        found = [f"{key} is missing" for key in missing_in(client, self.ledger)]
        for writer, count in self.counted.items():
            counter, numbers, entries = self._keys(writer)
            if not count <= int(client.get(counter) or 0) <= count + self.uncertain[writer]:
                found.append(f"{counter} is {client.get(counter)}: {count} were acknowledged, {self.uncertain[writer]} uncertain")
            listed = [int(number) for number in client.lrange(numbers, 0, -1)]
            if listed != sorted(set(listed)) or self._last[writer] not in listed:
                found.append(f"{numbers} has numbers twice, or lacks {self._last[writer]}: {listed}")
            streamed = [int(fields["number"]) for _, fields in client.xrange(entries)]
            if streamed != sorted(set(streamed)):
                found.append(f"{entries} has numbers twice: {streamed}")
        return found

    def _keys(self, writer: int) -> tuple[str, str, str]:
        return f"{self._prefix}:counter:{writer}", f"{self._prefix}:list:{writer}", f"{self._prefix}:stream:{writer}"

    def _write(self, writer: int) -> None:
        place, number, client = 0, 0, None
        while not self._stop.is_set():
            number += 1
            batch = {f"{self._prefix}:{writer}:{number}:{item}": f"{number}-{item}" for item in range(self._batch)}
            began = time.monotonic()
            try:
                client = client or self._places[place % len(self._places)]()
                pipe = client.pipeline(transaction=False)
                for key, value in batch.items():
                    pipe.set(key, value)
                counter, numbers, entries = self._keys(writer)
                pipe.incr(counter)
                pipe.rpush(numbers, number)
                pipe.ltrim(numbers, -KEPT, -1)
                pipe.xadd(entries, {"number": number}, maxlen=KEPT)
                replies = pipe.execute(raise_on_error=False)
            except redis.RedisError, RedisClusterException, ToolkitError, OSError:
                replies = []
            self._note(writer, number, batch, replies)
            if not replies or any(isinstance(reply, Exception) for reply in replies):
                place, client = place + 1, None
                continue
            self._stop.wait(max(0.0, self._wait - (time.monotonic() - began)))

    def _note(self, writer: int, number: int, batch: dict[str, str], replies: list[Any]) -> None:
        now = time.monotonic()
        with self._lock:
            kept = {key: value for (key, value), reply in zip(batch.items(), replies, strict=False) if reply is True}
            self.ledger.acknowledged |= kept
            self.ledger.unknown += 0 if replies else len(batch)
            counted, appended = replies[len(batch) : len(batch) + 2] or (None, None)
            self.counted[writer] += isinstance(counted, int)
            self._last[writer] = number if isinstance(appended, int) else self._last[writer]
            self.uncertain[writer] += not isinstance(counted, int | redis.ResponseError)
            if kept:
                if self.ledger.last_acknowledged:
                    self.longest_pause = max(self.longest_pause, now - self.ledger.last_acknowledged)
                self.ledger.last_acknowledged = now
