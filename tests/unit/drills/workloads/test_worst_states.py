"""Records in which nothing is broken only because the promise was never put to the test."""

import itertools
import math
import threading
from dataclasses import replace
from types import SimpleNamespace

import pytest
import redis

from tests.unit.drills.workloads.judging import event, judged
from tests.unit.drills.workloads.test_player import settings_for
from topologies.drills.events import decode
from topologies.drills.judge.verdict import Verdict
from topologies.drills.load import workload_agent
from topologies.drills.workloads import player
from topologies.drills.workloads.leaderboard import LeaderboardPlayer

UNTESTED = {
    "every job is a dead letter": ("queue", [event("put", "a", 1), event("dead", "a", 19)]),
    "the resource refuses every holder": ("lock", [event("hold", "a", 18, 19), event("write", "a", 18.5, outcome="fail")]),
    "the limit is never reached": ("limiter-fixed", [event("admit", "n", 2, value=2_000_000)]),
    "no flag is ever changed": ("flags", [event("set", "f", 1, value=2, outcome="info"), event("use", "f", 9, value=1)]),
    "no hot key is ever set": ("near-cache", [event("set", "a", 1, value=1, outcome="fail"), event("read", "a", 9, other=1)]),
    "no row is ever changed": ("cache-aside", [event("read", "row", 2, value=1), event("final", "row", 19, value=1, other=1)]),
}


@pytest.mark.parametrize("case", UNTESTED)
def test_a_promise_that_was_not_tested_is_unknown(case):
    assert judged(*UNTESTED[case]).verdict is Verdict.UNKNOWN


def test_a_silence_that_lasts_until_the_load_ends_is_measured():
    events = [event("join", "c", 0), event("publish", "c", 1, value=1, other=1), event("publish", "c", 9, value=2, other=1)]
    events += [event("receive", "c", 1.5, 2, value=1, other=1), event("receive", "c", 25, value=2, other=1)]
    assert judged("broadcast", events, stopped=20).figures["silence_seconds"] == 18


@pytest.mark.parametrize(("failures", "verdict"), [(3, Verdict.TRUE), (math.inf, Verdict.UNKNOWN)], ids=["recovers", "never"])
def test_an_application_that_never_works_again_has_not_passed(monkeypatch, failures, verdict):
    attempts = itertools.count()
    has_failed = threading.Event()

    def add(*_):
        attempt = next(attempts)
        if attempt >= 20:  # by now, an instance has noted its error
            has_failed.set()
        if attempt < failures:
            raise redis.ReadOnlyError("it is a replica")

    monkeypatch.setattr(LeaderboardPlayer, "connect", lambda *_, **__: None)
    monkeypatch.setattr(LeaderboardPlayer, "board", lambda *_: SimpleNamespace(add=add))
    monkeypatch.setattr(player, "RECOVERED_SECONDS", 0.1)
    monkeypatch.setattr(workload_agent, "RECOVERY_SECONDS", 60 if verdict is Verdict.TRUE else 0.5)
    lines = []
    process = workload_agent.WorkloadProcess(replace(settings_for(), workloads=("leaderboard",)), lines.append)
    process.start(0)
    assert has_failed.wait(60)
    process.stop()
    process.end()
    unrecovered = [found for found in map(decode, b"".join(lines).decode().splitlines()) if found.verb == player.UNRECOVERED]
    before_fault = [event("add", "b/p", 1, value=1, other=1), event("final", "b/p", 19, value=1)]
    assert judged("leaderboard", [*before_fault, *unrecovered]).verdict is verdict
