"""Simulates an application: several instances, which crash, restart without their memory, and record what they did.

It runs in the client container, which has Python, redis-py and pydantic.
"""

import math
import random
import re
import threading
import time
from collections import deque
from collections.abc import Callable, Mapping
from dataclasses import asdict, dataclass, field, replace
from pathlib import Path
from typing import Any, ClassVar

import redis

from topologies.drills.events import Event, Outcome, Tally, encode
from topologies.drills.load import connections
from topologies.drills.load.process_settings import ClientSettings
from topologies.drills.load.requests import REFUSALS, error_name
from topologies.drills.workloads.database import Database, SqliteDatabase
from topologies.recipes.request import NotReplicated, ReplicaWait

FIRST_CUT_OFF = 1000
"""Instances on the side that a drill cuts off are numbered from here."""
PATIENT_TIMEOUT_SECONDS = 2.0
RETRY_SECONDS = 0.1
SCAN_COUNT = 500
UNRECOVERED = "unrecovered"
"""The verb of the event that an instance gets if it has not recovered when the load ends."""
RECOVERED_SECONDS = 1.5
"""An instance has recovered once it has worked for so long without an error. Some write only once per second."""


@dataclass(frozen=True)
class WorkloadSettings:
    """What the process that plays the workloads is told.

    `client` says how to reach Redis. The first of the hash `tags` lie in all shards in turn. `wait_replicas` must confirm
    each write (0: none). Both sides of a partition see the folder `shared`. `origin_url` names a PostgreSQL to use instead
    of SQLite files there.
    """

    client: ClientSettings
    workloads: tuple[str, ...]
    prefix: str
    tags: tuple[str, ...]
    seed: int
    shared: str
    wait_replicas: int = 0
    origin_url: str = field(default="", repr=False)

    def to_data(self) -> dict[str, Any]:
        return {**asdict(self), "client": self.client.to_data()}

    @classmethod
    def from_data(cls, data: Mapping[str, Any]) -> "WorkloadSettings":
        tuples = {name: tuple(data[name]) for name in ("workloads", "tags")}
        return cls(**{**data, **tuples, "client": ClientSettings.from_data(data["client"])})


class Crashed(BaseException):
    """The simulated process dies at this point."""


class Player:
    """Plays one workload on one side of the network. A subclass says what an instance does.

    `start_instance`, `step` and `read_back` may raise redis.RedisError: the step is recorded as failed, the others are repeated.
    """

    instances: ClassVar[int] = 4
    cut_off_instances: ClassVar[int] = 2
    steps_per_second: ClassVar[float] = 10.0
    reads_back_on_both_sides: ClassVar[bool] = False

    def __init__(self, name: str, settings: WorkloadSettings) -> None:
        self.name = name
        self.settings = settings
        self.prefix = f"{settings.prefix}:{name}"
        self.tags = settings.tags
        self.wait = ReplicaWait(settings.wait_replicas, settings.client.acks_ms) if settings.wait_replicas else None
        self.shared = Path(settings.shared)
        self.is_cut_off = settings.client.side != "main"
        self.clock_origin = 0
        """The reading of time.monotonic_ns() that counts as 0 in the history."""
        self.recorded = 0
        self.lines: deque[str] = deque()
        """Recorded events, until the process sends them to the drill."""
        self._recording = threading.Lock()

    def prepare(self, client: Any) -> None:
        """Runs once before any instance starts."""

    def start_instance(self, _instance: "Instance") -> Any:
        """What an instance has in memory when it starts, also after a crash. Not None."""
        return ()

    def step(self, instance: "Instance") -> None:
        """One thing that an instance does."""
        raise NotImplementedError

    def read_back(self, instance: "Instance") -> None:
        """Records what is left when the load has stopped. It may run again after an error."""

    def clean_up(self, client: Any) -> int:
        """Removes the keys of this workload; returns how many are left."""
        for key in self._own_keys(client):
            client.unlink(key)
        return len(self._own_keys(client))

    def _own_keys(self, client: Any) -> list[Any]:
        return list(client.scan_iter(match=f"{self.prefix}:*", count=SCAN_COUNT))

    def make_instances(self) -> list["Instance"]:
        numbers = range(FIRST_CUT_OFF, FIRST_CUT_OFF + self.cut_off_instances) if self.is_cut_off else range(self.instances)
        return [Instance(self, number) for number in numbers]

    def now(self) -> int:
        """This moment in the time of the history."""
        return time.monotonic_ns() - self.clock_origin

    def record(
        self, instance: int, verb: str, subject: str, start: int, end: int, value: int = 0, other: int = 0,
        outcome: Outcome = "ok", error: str | None = None,
    ) -> None:  # fmt: skip
        line = encode(Event(self.name, instance, verb, subject, value, other, start, end, outcome, error))
        with self._recording:
            self.recorded += 1
            self.lines.append(line)

    def record_tally(self) -> None:
        """Says that every event is recorded. Without it the judge takes the record as incomplete."""
        self.lines.append(encode(Tally(self.now(), self.name, self.recorded)))

    def renew(self, changes: Mapping[str, Any]) -> None:
        """Use other passwords, certificates or ports for every connection from now on."""
        client = ClientSettings.from_data({**self.settings.client.to_data(), **changes})
        self.settings = replace(self.settings, client=client)

    def connect(self, patient: bool = False, **options: Any) -> Any:
        """A redis-py client with the full interface; `options` are arguments of redis-py. Raises redis.RedisError."""
        settings = self.settings.client
        if patient:
            settings = replace(settings, connect_timeout=PATIENT_TIMEOUT_SECONDS, request_timeout=PATIENT_TIMEOUT_SECONDS)
        return connections.connect_application(settings, **options)

    def database(self) -> Database:
        """The database of this workload, on a connection of its own for each caller."""
        if not self.settings.origin_url:
            return SqliteDatabase(self.shared / f"{self.name}.sqlite")
        from topologies.drills.workloads.postgres_database import PostgresDatabase  # noqa: PLC0415 - its driver is only there if needed

        return PostgresDatabase(self.settings.origin_url, re.sub(r"\W", "_", f"drill_{self.prefix.rpartition(':drill:')[2]}"))


class Instance(threading.Thread):
    """One simulated process of an application. After a crash it starts again, without memory and on a new connection."""

    def __init__(self, player: Player, number: int) -> None:
        super().__init__(name=f"{player.name}-{number}", daemon=True)
        self.player = player
        self.number = number
        self.random = random.Random(f"{player.settings.seed}-{self.name}")  # noqa: S311 - a seed repeats the choices
        self.stopped = threading.Event()
        self.state: Any = None
        """What `start_instance` returned."""
        self.steps = 0
        self.restarts = 0
        self.restart_at = math.inf
        """When it connects again, by time.monotonic(), to use new settings."""
        self.failure: str | None = None
        """A mistake in the workload itself, which makes the drill fail."""
        self._client: Any = None
        self._failed_at = -math.inf
        self._worked_at = -math.inf
        """The ends of the last error and of the last step, by time.monotonic()."""

    @property
    def has_recovered(self) -> bool:
        return self._failed_at == -math.inf or self._worked_at - self._failed_at >= RECOVERED_SECONDS

    @property
    def client(self) -> Any:
        """Connects at the first use. Raises redis.RedisError."""
        if self._client is None:
            self._client = self.player.connect()
        return self._client

    def chance(self, one_in: float) -> bool:
        return self.random.random() * one_in < 1

    def sleep(self, seconds: float) -> None:
        """Waits, but not beyond the end of the load."""
        self.stopped.wait(seconds)

    def record(
        self, verb: str, subject: str, start: int, value: int = 0, other: int = 0, end: int | None = None,
        outcome: Outcome = "ok", error: str | None = None,
    ) -> None:  # fmt: skip
        """Records an event that ended now, or at `end`."""
        end = self.player.now() if end is None else end
        self.player.record(self.number, verb, subject, start, end, value, other, outcome, error)

    def record_error(self, verb: str, subject: str, start: int, error: BaseException, value: int = 0, other: int = 0) -> None:
        """Records an attempt that failed, or whose result nobody knows."""
        self._failed_at = time.monotonic()
        self.record(verb, subject, start, value, other, outcome=outcome_of(error), error=error_name(error))

    def until_acknowledged(self, verb: str, subject: str, action: Callable[[], object], value: int = 0, other: int = 0) -> bool:
        """Repeats an idempotent action until it is acknowledged, and records it from the first attempt; whether it succeeded."""
        start = self.player.now()
        while True:
            try:
                action()
            except redis.RedisError as error:
                self._failed_at = time.monotonic()
                if self.stopped.is_set() or time.monotonic() >= self.restart_at:  # its client may have an old password
                    self.record(verb, subject, start, value, other, outcome="info", error=error_name(error))
                    return False
                self.sleep(RETRY_SECONDS)
            else:
                self.record(verb, subject, start, value, other)
                return True

    def run(self) -> None:
        interval = 1 / self.player.steps_per_second
        self.sleep(self.random.random() * interval)
        while not self.stopped.is_set():
            began = time.monotonic()
            start = self.player.now()
            if began >= self.restart_at:
                self.state, self._client, self.restart_at = None, None, math.inf
            try:
                if self.state is None:
                    self.state = self.player.start_instance(self)
                self.steps += 1
                self.player.step(self)
                self._worked_at = time.monotonic()
            except Crashed:
                self.record("crash", "", start)
                self.state = self._client = None
                self.restarts += 1
            except (redis.RedisError, OSError) as error:
                self.record_error("trouble", "", start, error)
            except Exception as error:
                self.failure = f"{self.name} broke: {type(error).__name__}: {error}"
                return
            self.sleep(began + interval - time.monotonic())


def outcome_of(error: BaseException) -> Outcome:
    """`fail`: certainly not done. `info`: nobody knows, for instance because too few replicas confirmed a write."""
    return "fail" if isinstance(error, REFUSALS) and not isinstance(error, NotReplicated) else "info"
