"""An owner adds rows to a Bloom filter and then creates them. Readers ask for these rows, and for others that never existed.

Events:
    row     subject: row; it exists from the end of this event on
    denied  subject: an existing row, value: 1 if the filter denied it
    other   subject: a row that never existed, value: 1 if the filter denied it
    final   subject: row, value: 1 if the filter denied it at the end
    info: Redis did not answer, so the row might exist.
"""

import contextlib
import time
from collections.abc import Iterable
from typing import Any

import redis

from topologies.drills.workloads.judgement import EXAMPLES, SECOND, Facts, Finding, at, limit, unknown
from topologies.drills.workloads.player import Instance, Player, WorkloadSettings
from topologies.drills.workloads.workload import Workload
from topologies.recipes.bloom_filter import BloomFilter
from topologies.recipes.request import Client
from topologies.util.plural import plural

FILTERS = 3
EXPECTED_ROWS = 1_000
ERROR = 0.01
REBUILD_SECONDS = 2.0
"""After a fault an existing row may be denied for this long: by then all rows were added again."""
RECENT_ROWS = 40
ENOUGH_QUESTIONS = 100
"""Fewer say nothing about the error of the filter."""


class BloomPlayer(Player):
    instances = 3
    cut_off_instances = 0
    steps_per_second = 12

    def __init__(self, name: str, settings: WorkloadSettings) -> None:
        super().__init__(name, settings)
        self.rows: list[list[str]] = [[] for _ in range(FILTERS)]
        self.rebuilt_at = [0.0] * FILTERS

    def filter(self, client: Client, name: str) -> BloomFilter:
        return BloomFilter(client, name, EXPECTED_ROWS, ERROR, self.wait, self.prefix)

    def start_instance(self, instance: Instance) -> Any:
        return [self.filter(instance.client, name) for name in self.tags[:FILTERS]]

    def step(self, instance: Instance) -> None:
        number = instance.steps % FILTERS
        if instance.number == 0:
            self.create_row(instance, number)
        elif instance.chance(2) and self.rows[number]:
            self.ask(instance, number, "denied", instance.random.choice(self.rows[number][-RECENT_ROWS:]))
        else:
            self.ask(instance, number, "other", f"never-{instance.number}-{instance.steps}")

    def create_row(self, instance: Instance, number: int) -> None:
        """Adds the row to the filter first; it exists when that is acknowledged."""
        row, start = f"row-{instance.steps}", self.now()
        try:
            if time.monotonic() - self.rebuilt_at[number] > REBUILD_SECONDS / 2:
                instance.state[number].rebuild(self.rows[number])
                self.rebuilt_at[number] = time.monotonic()
            instance.state[number].add(row)
        except redis.RedisError as error:
            instance.record_error("row", row, start, error)
            return
        instance.record("row", row, start)
        self.rows[number].append(row)

    def ask(self, instance: Instance, number: int, verb: str, row: str) -> None:
        bloom, start = instance.state[number], self.now()
        unanswered = bloom.unanswered
        is_denied = not bloom.might_contain(row)
        instance.record(verb, row, start, int(is_denied), outcome="ok" if bloom.unanswered == unanswered else "info")

    def read_back(self, instance: Instance) -> None:
        instance.state = self.start_instance(instance)
        for number, rows in enumerate(self.rows):
            instance.state[number].rebuild(rows)
            for row in rows:
                self.ask(instance, number, "final", row)


def judge(facts: Facts) -> Finding:
    """Was a row denied that exists, and how many questions for rows that never existed got through?"""
    created = {event.subject: event for event in facts.acknowledged("row")}
    questions = [
        event for event in facts.acknowledged("denied") if event.subject in created and event.start > created[event.subject].end
    ]
    denied = [event for event in questions if event.value]
    wrongly = [event for event in denied if facts.waits or not facts.near_disturbance(event.start, REBUILD_SECONDS)]
    finals = [event for event in facts.acknowledged("final") if event.subject in created]
    for_ever = [event for event in finals if event.value]
    others = facts.acknowledged("other")
    passed = sum(not event.value for event in others) / len(others) if others else 0.0
    longest = max((event.start - created[event.subject].end for event in denied), default=0) / SECOND
    sentence = (
        f"{len(denied):,} of {plural(len(questions), 'question')} for existing rows denied"
        + (f", up to {longest:.2f} s after the row was created" if denied else "")
        + f", {len(for_ever):,} of {plural(len(created), 'row')} in the end; "
        f"{passed:.1%} of {plural(len(others), 'question')} for others let through"
    )  # fmt: skip
    if not questions:
        outcomes = [unknown("denied", "nobody could ask for an existing row")]
    else:
        where = "" if facts.waits else f" {REBUILD_SECONDS:g} s or more after a fault"
        outcomes = [limit("denied", 0, len(wrongly), f"{plural(len(wrongly), 'row')} denied{where}")]
        unasked = len(created) - len({event.subject for event in finals})
        if unasked:
            outcomes.append(unknown("denied in the end", f"{plural(unasked, 'row')} could not be looked up in the end"))
        else:
            outcomes.append(limit("denied in the end", 0, len(for_ever), f"{plural(len(for_ever), 'row')} denied in the end"))
        if len(others) >= ENOUGH_QUESTIONS:
            outcomes.append(limit("let through", 3 * ERROR, round(passed, 4), f"{passed:.1%} of what never existed let through"))
    details = tuple(f"row {event.subject} was denied at {at(event.start)}" for event in (*wrongly, *for_ever)[:EXAMPLES])
    figures = {"rows": len(created), "denied": len(denied), "denied_in_the_end": len(for_ever), "let_through": round(passed, 4)}
    return Finding(sentence, tuple(outcomes), figures, details, tuple(event.start for event in denied))


class NaiveBloomFilter(BloomFilter):
    """Each row is added once. If that fails, or a failover forgets it, the row is denied for ever."""

    def add(self, member: str) -> None:
        with contextlib.suppress(redis.RedisError):  # "it is only a filter"
            super().add(member)

    def rebuild(self, members: Iterable[str]) -> None:
        """Nobody does that."""


class NaiveBloomPlayer(BloomPlayer):
    def filter(self, client: Client, name: str) -> BloomFilter:
        return NaiveBloomFilter(client, name, EXPECTED_ROWS, ERROR, prefix=self.prefix)


WORKLOADS = (
    Workload("bloom", "Bloom filter in front of a database", BloomPlayer, judge),
    Workload("bloom-careless", "Bloom filter that is filled once", NaiveBloomPlayer, judge, naive_version_of="bloom"),
)
