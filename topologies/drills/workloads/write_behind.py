"""Instances write rows that reach the database later. Writers and flushers crash.

Events:
    write  subject: row
    final  subject: row; it is in the database at the end
    left   value: changes that were still in the buffer at the end
"""

from collections import Counter
from typing import Any

from topologies.drills.workloads.judgement import EXAMPLES, Facts, Finding, at, lost, unknown
from topologies.drills.workloads.player import Crashed, Instance, Player, WorkloadSettings
from topologies.drills.workloads.workload import Workload
from topologies.recipes.request import Client
from topologies.recipes.write_behind import Apply, WriteBehind
from topologies.util.plural import plural
from topologies.util.waiting import Deadline

BUFFERS = 3
VISIBILITY_SECONDS = 1.0
CRASH_CYCLE, CRASH_AT = 30, 5
NAIVE_FLUSH_CYCLE = 8
EMPTY_SECONDS = 20.0


class WriteBehindPlayer(Player):
    def __init__(self, name: str, settings: WorkloadSettings) -> None:
        super().__init__(name, settings)
        self.flushed: Counter[int] = Counter()

    def prepare(self, _client: Client) -> None:
        self.database().create()

    def buffers(self, client: Client) -> list[WriteBehind]:
        return [WriteBehind(client, name, self.wait, VISIBILITY_SECONDS, self.prefix) for name in self.tags[:BUFFERS]]

    def start_instance(self, instance: Instance) -> Any:
        return self.buffers(instance.client), self.database()

    def step(self, instance: Instance) -> None:
        buffers, database = instance.state
        buffer = buffers[instance.steps % BUFFERS]
        if instance.number % 2:
            self.flush(instance, buffer, database.apply)
        else:
            self.write(instance, buffer)

    def write(self, instance: Instance, buffer: Any) -> None:
        row = f"{instance.number}-{instance.steps}"
        instance.until_acknowledged("write", row, lambda: buffer.write(row, 1, instance.name))
        if instance.steps % CRASH_CYCLE == CRASH_AT:
            raise Crashed

    def flush(self, instance: Instance, buffer: WriteBehind, apply: Apply) -> None:
        worker = f"{instance.name}-{instance.restarts}"
        while buffer.flush_one(worker, apply) and not instance.stopped.is_set():
            self.flushed[instance.number] += 1
            if self.flushed[instance.number] % CRASH_CYCLE == CRASH_AT:
                raise Crashed

    def read_back(self, instance: Instance) -> None:
        """Flushes the rest and records what the database has."""
        database = self.database()
        for buffer in self.buffers(instance.client):
            deadline = Deadline("an empty buffer", EMPTY_SECONDS)
            while buffer.size() and deadline.left:
                if not buffer.flush_one(instance.name, database.apply):
                    deadline.pause()
            if left := buffer.size():
                instance.record("left", "", self.now(), left)
        for row in database.all_keys():
            instance.record("final", row, self.now())

    def clean_up(self, client: Client) -> int:
        self.database().drop()
        return super().clean_up(client)


def judge(facts: Facts) -> Finding:
    """Did every acknowledged row reach the database?"""
    written = {event.subject: event for event in facts.acknowledged("write")}
    stored = {event.subject for event in facts.of("final")}
    gone = [event for row, event in written.items() if row not in stored]
    left = sum(event.value for event in facts.of("left"))
    text = f"{len(gone):,} of {plural(len(written), 'acknowledged row')} never reached the database"
    if not written:
        outcome = unknown("lost", "no row was acknowledged")
    elif left:
        outcome = unknown("lost", f"{plural(left, 'row')} could not be flushed in time")
    else:
        outcome = lost(facts, "lost", [event.end for event in gone], text)
    details = tuple(f"row {event.subject}, acknowledged at {at(event.end)}" for event in gone[:EXAMPLES])
    figures = {"rows": len(written), "lost": len(gone), "left": left}
    return Finding(text, (outcome,), figures, details, tuple(event.end for event in gone))


class NaiveBuffer:
    """A dictionary in the process, flushed now and then. A crash loses rows that were acknowledged."""

    def __init__(self) -> None:
        self._changes: dict[str, tuple[int, str]] = {}

    def write(self, key: str, version: int, value: str) -> None:
        self._changes[key] = (version, value)

    def flush(self, apply: Apply) -> None:
        for key, (version, value) in self._changes.items():
            apply(key, version, value)
        self._changes.clear()


class NaiveWriteBehindPlayer(WriteBehindPlayer):
    def start_instance(self, _instance: Instance) -> Any:
        return NaiveBuffer(), self.database()

    def step(self, instance: Instance) -> None:
        buffer, database = instance.state
        self.write(instance, buffer)
        if instance.steps % NAIVE_FLUSH_CYCLE == 0:
            buffer.flush(database.apply)


WORKLOADS = (
    Workload("write-behind", "Write-behind through a queue", WriteBehindPlayer, judge),
    Workload(
        "write-behind-careless", "Write-behind from the memory of the process", NaiveWriteBehindPlayer, judge,
        naive_version_of="write-behind",
    ),
)  # fmt: skip
