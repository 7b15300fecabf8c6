"""Records in which nothing is broken only because the promise was never put to the test."""

import pytest

from tests.unit.drills.workloads.judging import event, judged
from topologies.drills.judge.verdict import Verdict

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
