"""Instances count the visitors of a day, each of them many times, and crash.

Events:
    visit    subject: day, value: user
    about    subject: day, value: estimate of the HyperLogLog at the end
    exactly  subject: day, value: bits in the bitmap at the end
"""

from collections import defaultdict
from typing import Any

from topologies.drills.workloads.judgement import Facts, Finding, limit, lost, nearest_to_faults, unknown
from topologies.drills.workloads.player import Crashed, Instance, Player
from topologies.drills.workloads.workload import Workload
from topologies.recipes.request import Client
from topologies.recipes.unique_visitors import STANDARD_ERROR, UniqueVisitors
from topologies.util.plural import plural

DAYS = 3
USERS = 400
CRASH_CYCLE = 40


class VisitorsPlayer(Player):
    steps_per_second = 15

    def visitors(self, client: Client, day: str) -> Any:
        return UniqueVisitors(client, day, self.wait, self.prefix)

    def start_instance(self, instance: Instance) -> Any:
        return [self.visitors(instance.client, day) for day in self.tags[:DAYS]]

    def step(self, instance: Instance) -> None:
        number = instance.steps % DAYS
        visitors, user = instance.state[number], instance.random.randrange(USERS)
        instance.until_acknowledged("visit", self.tags[number], lambda: visitors.add(user), user)
        if instance.steps % CRASH_CYCLE == 0:
            raise Crashed

    def read_back(self, instance: Instance) -> None:
        for day in self.tags[:DAYS]:
            visitors = self.visitors(instance.client, day)
            instance.record("about", day, self.now(), visitors.estimate())
            instance.record("exactly", day, self.now(), visitors.count())


def judge(facts: Facts) -> Finding:
    """Does the bitmap have every acknowledged visitor and nobody else, and is the estimate close?"""
    acknowledged: dict[str, dict[int, int]] = defaultdict(dict)
    tried: dict[str, set[int]] = defaultdict(set)
    for event in facts.of("visit"):
        tried[event.subject].add(event.value)
        if event.outcome == "ok":
            acknowledged[event.subject][event.value] = event.end  # the last acknowledgement: earlier ones may have been lost
    exact = {event.subject: event.value for event in facts.of("exactly")}
    estimate = {event.subject: event.value for event in facts.of("about")}
    users = sum(map(len, acknowledged.values()))
    if not users or set(exact) != set(tried):
        text = "the visitors could not be counted"
        return Finding(text, (unknown("lost", text),))
    missing = {day: max(0, len(visitors) - exact[day]) for day, visitors in acknowledged.items()}
    surplus = sum(max(0, exact[day] - len(tried[day])) for day in tried)
    error = max(abs(estimate[day] - exact[day]) / max(exact[day], 1) for day in tried)
    moments = [one for day, count in missing.items() for one in nearest_to_faults(facts, acknowledged[day].values(), count)]
    text = f"{sum(missing.values()):,} of {plural(users, 'acknowledged visitor')} lost"
    outcomes = (
        lost(facts, "lost", moments, text),
        limit("too many", 0, surplus, f"{plural(surplus, 'visitor')} more than there were"),
        limit("error of HyperLogLog", 3 * STANDARD_ERROR, round(error, 4), f"HyperLogLog is off by {error:.2%}"),
    )
    figures = {"visitors": users, "lost": sum(missing.values()), "too_many": surplus, "hyperloglog_error": round(error, 4)}
    return Finding(f"{text}, {surplus:,} too many, HyperLogLog off by {error:.2%}", outcomes, figures)


class NaiveVisitors:
    """INCR for a user that this process has not seen: each instance counts everybody again, and so does every restart."""

    def __init__(self, client: Client, day: str, prefix: str) -> None:
        self._client = client
        self._key = f"{prefix}:{{{day}}}:count"
        self._seen: set[int] = set()

    def add(self, user: int) -> None:
        if user not in self._seen:
            self._client.incr(self._key)
            self._seen.add(user)

    def estimate(self) -> int:
        return self.count()

    def count(self) -> int:
        return int(self._client.get(self._key) or 0)


class NaiveVisitorsPlayer(VisitorsPlayer):
    def visitors(self, client: Client, day: str) -> Any:
        return NaiveVisitors(client, day, self.prefix)


WORKLOADS = (
    Workload("visits", "Unique visitors in a bitmap and a HyperLogLog", VisitorsPlayer, judge),
    Workload("visits-careless", "Unique visitors by INCR", NaiveVisitorsPlayer, judge, naive_version_of="visits"),
)
