"""A write load that remembers what the servers acknowledged, and the comparison with what they hold later."""

import contextlib
import threading
import time
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from types import TracebackType
from typing import Any, Self

import redis
from redis.backoff import NoBackoff
from redis.exceptions import RedisClusterException
from redis.retry import Retry

from tests.waiting import wait_until
from topologies.drills.steady_state import with_live_shards
from topologies.errors import ToolkitError
from topologies.health.observing.observation import observe_stack
from topologies.servers.application_client import TopologyClient, application_client
from topologies.servers.node_connections import Fleet
from topologies.servers.replies import info_fields, text
from topologies.servers.timeouts import Timeouts
from topologies.spec.failure_policy import REPLICATION_IN_FLIGHT
from topologies.stack.inventory import Access

WRITERS = 4
PAUSE_SECONDS = 0.002
"""Between two writes of one writer: the load is there to be interrupted, not to measure speed."""
BATCH = 500
SURVIVES_KILL = {"persistence.aof.fsync": "no"}
"""A policy under which a killed server loses nothing (`FailurePolicy.lost_when_killed`); the default, `everysec`, may lose 2 s.
`always` promises that too, but makes servers wait for a busy disk."""


@dataclass
class Ledger:
    """Keys whose SET was answered with OK, and how many writes ended without an answer (unknown: they may be there or not)."""

    acknowledged: dict[str, str] = field(default_factory=dict)
    unknown: int = 0
    last_acknowledged: float = 0.0


class Load:
    """Writers on the published ports, each write a key of its own, never repeated; used as a context manager.

    `longest_pause` is the longest time in seconds without an acknowledged write, of all writers together.
    """

    def __init__(self, access: Access, prefix: str, writers: int = WRITERS, pause: float = PAUSE_SECONDS) -> None:
        self._access = access
        self._pause = pause
        self._prefix = prefix
        self._stop = threading.Event()
        self._lock = threading.Lock()
        self._last = 0.0
        self.longest_pause = 0.0
        self._times: dict[str, tuple[float, float]] = {}  # when each write was sent, and when it was acknowledged
        self._crashes: list[tuple[float, float]] = []
        self._parts = [Ledger() for _ in range(writers)]
        self._threads = [
            threading.Thread(target=self._write, args=(number, part), daemon=True) for number, part in enumerate(self._parts)
        ]

    @property
    def ledger(self) -> Ledger:
        """All writers' parts together, without the writes that a crash of a primary may lose."""
        joined = Ledger()
        for part in self._parts:
            joined.acknowledged |= {key: value for key, value in dict(part.acknowledged).items() if self._is_promised(key)}
            joined.unknown += part.unknown
            joined.last_acknowledged = max(joined.last_acknowledged, part.last_acknowledged)
        return joined

    @contextlib.contextmanager
    def crash_of_primary(self) -> Iterator[None]:
        """Kill a primary in this block. Replication is asynchronous, so its last writes are not promised to survive."""
        began = time.monotonic()
        yield
        self._crashes.append((began - REPLICATION_IN_FLIGHT, time.monotonic()))

    def _is_promised(self, key: str) -> bool:
        sent, acknowledged = self._times[key]
        return not any(acknowledged >= start and sent <= end for start, end in self._crashes)

    def follow(self, access: Access) -> None:
        """Use the inventory after an update. On several hosts, new nodes can be reached only through their published ports."""
        self._access = access

    def wait_for(self, count: int, seconds: float = 30) -> None:
        """Wait until `count` writes were acknowledged in all."""

        def missing() -> str:
            acknowledged = sum(len(part.acknowledged) for part in self._parts)
            return "" if acknowledged >= count else f"{acknowledged} of {count}"

        wait_until("acknowledged writes", missing, seconds)

    def _end_pause(self) -> None:
        with self._lock:
            now = time.monotonic()
            self.longest_pause = max(self.longest_pause, now - self._last)
            self._last = now

    def __enter__(self) -> Self:
        self._last = time.monotonic()
        for thread in self._threads:
            thread.start()
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        self._end_pause()  # writes may still be refused
        self._stop.set()
        for thread in self._threads:
            thread.join(timeout=30)

    def _write(self, number: int, part: Ledger) -> None:
        client: TopologyClient | None = None
        count = 0
        while not self._stop.is_set():
            count += 1
            key, value = f"{self._prefix}:{number}:{count}", f"{number}-{count}"
            try:
                client = client or plain_client(self._access)
                sent = time.monotonic()
                if client.set(key, value):
                    self._times[key] = (sent, time.monotonic())
                    part.acknowledged[key] = value
                    part.last_acknowledged = time.monotonic()
                    self._end_pause()
                self._stop.wait(self._pause)
            except redis.RedisError, RedisClusterException, ToolkitError, OSError:
                part.unknown += 1
                with contextlib.suppress(Exception):
                    if client is not None:
                        client.close()
                client = None
                self._stop.wait(0.1)


def plain_client(access: Access) -> TopologyClient:
    """An application's client that never repeats a write."""
    return application_client(access, timeouts=Timeouts(1.0, 2.0), decode_responses=True, retry=Retry(NoBackoff(), 0))


def lost(access: Access, ledger: Ledger) -> list[str]:
    """Acknowledged keys that the stack does not hold any more, or holds with another value; read from the primaries."""
    client: Any = application_client(access, decode_responses=True)
    missing = missing_in(client, ledger)
    client.close()
    return missing


def missing_in(client: Any, ledger: Ledger) -> list[str]:
    """The same for any server or cluster; `client` decodes its replies."""
    found = _run(client, "GET", ledger.acknowledged)
    return [key for key, value in ledger.acknowledged.items() if found[key] != value]


def run_on(access: Access, command: str, keys: Iterable[str]) -> dict[str, Any]:
    """Run a command that takes one key on each of these, on the primaries; returns the replies."""
    client: Any = application_client(access, decode_responses=True)
    found = _run(client, command, keys)
    client.close()
    return found


def _run(client: Any, command: str, keys: Iterable[str]) -> dict[str, Any]:
    keys, replies = list(keys), []
    for start in range(0, len(keys), BATCH):
        pipe = client.pipeline(transaction=False)
        for key in keys[start : start + BATCH]:
            pipe.execute_command(command, key)
        replies += pipe.execute()
    return dict(zip(keys, replies, strict=True))


def fill(access: Access, prefix: str, count: int = 2000) -> Ledger:
    """Write `count` keys, all acknowledged, and return them."""
    client: Any = application_client(access, decode_responses=True)
    ledger = Ledger()
    for start in range(0, count, BATCH):
        part = {f"{prefix}:{number}": f"value-{number}" for number in range(start, min(count, start + BATCH))}
        pipe = client.pipeline(transaction=False) if access.inventory.topology != "cluster" else client.pipeline()
        for key, value in part.items():
            pipe.set(key, value)
        assert all(pipe.execute())
        ledger.acknowledged |= part
    client.close()
    return ledger


def wait_until_durable(access: Access, seconds: float = 30) -> None:
    """Wait until every write so far has reached all replicas that answer, and has left each server's AOF buffer.

    An acknowledgement promises neither. Call this before a kill that must lose nothing.
    """
    observation = observe_stack(access)
    roles = {node.name: node.replication for node in observation.answering if node.replication}
    inventory = with_live_shards(access, observation).inventory  # replicas of a cluster may have moved
    nodes = tuple(inventory.node(name) for name in roles)
    written = {node.shard: roles[node.name].offset for node in nodes if roles[node.name].role == "primary"}

    with Fleet(access, nodes) as fleet:
        for node in nodes:

            def missing(node=node) -> str:
                info = info_fields(text(fleet.links[node.name].ask("INFO", "replication", "persistence")))
                behind, buffered = written[node.shard] - int(info["master_repl_offset"]), int(info.get("aof_buffer_length", 0))
                return f"{behind} bytes behind, {buffered} bytes in the AOF buffer" if behind > 0 or buffered else ""

            wait_until(f"all writes on the disk of {node.name}", missing, seconds)
