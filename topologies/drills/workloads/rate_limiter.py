"""Instances send more requests than the limit allows.

Events:
    admit   subject: name, value: microseconds of the server's clock (with the library `limits`: of the client's)
    refuse  subject: name
    ask     subject: name; Redis did not answer
"""

import math
import time
from bisect import bisect_left
from collections import Counter, defaultdict
from collections.abc import Callable, Sequence
from functools import partial
from typing import Any, ClassVar

import redis

from topologies.drills.workloads.judgement import SECOND, Event, Facts, Finding, at, limit, measured, unknown
from topologies.drills.workloads.player import Crashed, Instance, Player, WorkloadSettings
from topologies.drills.workloads.workload import Workload
from topologies.recipes.rate_limiter import Decision, FixedWindow, RateLimiter, SlidingWindow, TokenBucket
from topologies.recipes.request import Client
from topologies.util.plural import plural

NAMES = 3
LIMIT, WINDOW_SECONDS = 10, 1
WINDOW_MICROSECONDS = WINDOW_SECONDS * 1_000_000
CRASH_CYCLE = 3

LOCKED_OUT_SECONDS = 2 * WINDOW_SECONDS
"""A name that is only refused for so long, and never admitted afterwards, is locked out for ever."""
AFTER_FAULT_SECONDS = 2.0


class LimiterPlayer(Player):
    steps_per_second = 20
    limiter: ClassVar[type[RateLimiter]]

    def start_instance(self, instance: Instance) -> Any:
        return self.limiter(instance.client, LIMIT, WINDOW_SECONDS, self.prefix)

    def step(self, instance: Instance) -> None:
        name = instance.random.choice(self.tags[:NAMES])
        start = self.now()
        try:
            decision = instance.state.hit(name)
        except redis.RedisError as error:
            instance.record_error("ask", name, start, error)
            return
        instance.record("admit" if decision.allowed else "refuse", name, start, decision.at_microseconds)


class FixedWindowPlayer(LimiterPlayer):
    limiter = FixedWindow


class SlidingWindowPlayer(LimiterPlayer):
    limiter = SlidingWindow


class TokenBucketPlayer(LimiterPlayer):
    limiter = TokenBucket


class LimitsLibraryPlayer(LimiterPlayer):
    def __init__(self, name: str, settings: WorkloadSettings) -> None:
        """Imports the library before the load starts, as that takes a second. The container only has it for this workload."""
        super().__init__(name, settings)
        from topologies.recipes.limits_library import LimitsLibrary  # noqa: PLC0415

        self._library = LimitsLibrary

    def start_instance(self, instance: Instance) -> Any:
        return self._library(instance.client, LIMIT, WINDOW_SECONDS, self.prefix)


def judge(facts: Facts, count: "Count", most_allowed: int) -> Finding:
    """Were more requests admitted than the limit, and was a name locked out for ever?

    `count` says how many requests count together with each; `most_allowed` is how many may.
    """
    admitted: dict[str, list[Event]] = defaultdict(list)
    for event in facts.of("admit"):
        admitted[event.subject].append(event)
    counted = [pair for events in admitted.values() for pair in count(events)]

    def is_near_fault(event: Event) -> bool:
        return facts.near_fault(event.start, before=WINDOW_SECONDS, after=AFTER_FAULT_SECONDS)

    normal = [(together, event) for together, event in counted if not is_near_fault(event)]
    in_fault = [together for together, event in counted if is_near_fault(event)]
    most, most_in_fault = max((together for together, _ in normal), default=0), max(in_fault, default=0)
    locked_out = locked_out_names(facts)
    refused = len(facts.of("refuse"))
    sentence = (
        f"{plural(len(counted), 'request')} admitted, {refused:,} refused; at most {most} where {most_allowed} may pass"
        + (f", {most_in_fault} in a fault" if in_fault else "")
        + (f"; {plural(len(locked_out), 'name')} locked out for ever" if locked_out else "")
    )  # fmt: skip
    if not normal:
        outcomes = [unknown("admitted", "nothing was admitted away from the fault")]
    else:
        outcomes = [
            limit("admitted", most_allowed, most, f"at most {most} admitted in {WINDOW_SECONDS} s, without a fault"),
            limit("shut out", 0, len(locked_out), f"{plural(len(locked_out), 'name')} locked out for ever"),
        ]
    if not refused and max(most, most_in_fault) < LIMIT:
        outcomes.append(unknown("refused", "the requests never reached the limit"))
    if in_fault:
        text = f"at most {most_in_fault} admitted in {WINDOW_SECONDS} s, in a fault"
        if facts.loss_budget == "any":
            outcomes.append(measured("admitted in a fault", most_in_fault, text))
        else:  # rate limiters do not wait for replicas, so a failover can forget what was counted
            nothing_is_lost = facts.loss_budget == 0 and not facts.waits
            bound = most_allowed if nothing_is_lost else 2 * most_allowed
            outcomes.append(limit("admitted in a fault", bound, most_in_fault, text))
    too_many = [(together, event) for together, event in normal if together > most_allowed]
    details = tuple(f"{together} admitted together at {at(event.start)}" for together, event in too_many[:10])
    figures = {
        "admitted": len(counted), "refused": refused, "most": most, "most_in_fault": most_in_fault, "shut_out": len(locked_out),
    }  # fmt: skip
    return Finding(sentence, tuple(outcomes), figures, details, tuple(event.start for _, event in too_many))


def locked_out_names(facts: Facts) -> set[str]:
    """A request without an answer may have been admitted, so it ends a series of refusals."""
    locked_out: set[str] = set()
    refused_since: dict[str, int] = {}
    for event in sorted(facts.of("admit", "refuse", "ask"), key=lambda event: event.end):
        name = event.subject
        if event.verb != "refuse":
            refused_since.pop(name, None)
        elif event.start - refused_since.setdefault(name, event.end) >= LOCKED_OUT_SECONDS * SECOND:
            locked_out.add(name)
        if event.verb == "admit":
            locked_out.discard(name)
    return locked_out


Count = Callable[[Sequence[Event]], list[tuple[int, Event]]]


def per_window(admitted: Sequence[Event]) -> list[tuple[int, Event]]:
    """Requests in the same window of the clock."""
    counts = Counter(event.value // WINDOW_MICROSECONDS for event in admitted)
    return [(counts[event.value // WINDOW_MICROSECONDS], event) for event in admitted]


def per_period(admitted: Sequence[Event]) -> list[tuple[int, Event]]:
    """Requests in the period as long as the window that ends with each."""
    moments = sorted(event.value for event in admitted)
    return [
        (bisect_left(moments, event.value + 1) - bisect_left(moments, event.value - WINDOW_MICROSECONDS + 1), event)
        for event in admitted
    ]


def per_period_for_certain(admitted: Sequence[Event]) -> list[tuple[int, Event]]:
    """Requests that were sent and answered in the period that ends with each answer, for limiters that do not return the server's
    time. What lies at the edges is left out, in favour of the limiter."""
    window = WINDOW_SECONDS * SECOND
    return [
        (sum(other.end <= event.end and other.start >= event.end - window for other in admitted), event) for event in admitted
    ]


class NaiveLimiter:
    """GET, compare, INCR, EXPIRE. Others pass between check and count. A crash before EXPIRE locks the name out forever."""

    def __init__(self, client: Any, max_requests: int, window_seconds: float, prefix: str) -> None:
        self._client = client
        self._max_requests, self._window_seconds = max_requests, math.ceil(window_seconds)
        self._prefix = prefix

    def hit(self, name: str) -> Decision:
        key = f"{self._prefix}:{{{name}}}"
        count = int(self._client.get(key) or 0)
        now = time.time_ns() // 1000
        if count >= self._max_requests:
            return Decision(False, now)
        if self._client.incr(key) == 1:
            self._client.expire(key, self._window_seconds)
        return Decision(True, now)


class NaiveLimiterPlayer(LimiterPlayer):
    def __init__(self, name: str, settings: WorkloadSettings) -> None:
        super().__init__(name, settings)
        self.expired: Counter[int] = Counter()

    def start_instance(self, instance: Instance) -> Any:
        return NaiveLimiter(CrashingClient(instance.client, self.expired, instance.number), LIMIT, WINDOW_SECONDS, self.prefix)


class CrashingClient:
    """The process sometimes dies between INCR and EXPIRE. `expired` counts over its restarts."""

    def __init__(self, client: Client, expired: Counter[int], number: int) -> None:
        self._client, self._expired, self._number = client, expired, number
        self.get, self.incr = client.get, client.incr

    def expire(self, key: str, seconds: int) -> None:
        self._expired[self._number] += 1
        if self._expired[self._number] % CRASH_CYCLE == 0:
            raise Crashed
        self._client.expire(key, seconds)


judge_fixed_window = partial(judge, count=per_window, most_allowed=LIMIT)
WORKLOADS = (
    Workload("limiter-fixed", "Rate limit per fixed window", FixedWindowPlayer, judge_fixed_window),
    Workload(
        "limiter-sliding", "Rate limit per sliding window", SlidingWindowPlayer,
        partial(judge, count=per_period, most_allowed=LIMIT),
    ),
    Workload(
        "limiter-bucket", "Rate limit by token bucket", TokenBucketPlayer,
        partial(judge, count=per_period, most_allowed=2 * LIMIT),
    ),
    Workload(
        "limiter-limits", "Rate limit of the library limits", LimitsLibraryPlayer,
        partial(judge, count=per_period_for_certain, most_allowed=2 * LIMIT),
    ),
    Workload(
        "limiter-careless", "Rate limit by GET, INCR and EXPIRE", NaiveLimiterPlayer, judge_fixed_window,
        naive_version_of="limiter-fixed",
    ),
)  # fmt: skip
