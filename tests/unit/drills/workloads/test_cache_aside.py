"""The judge of caches."""

import pytest

from tests.unit.drills.synthetic_history import ns
from tests.unit.drills.workloads.judging import broken, event, judged
from topologies.drills.judge.verdict import Verdict

FAULT = (5.0, 8.0)


WRITES = [event("write", "row", 1, value=1), event("write", "row", 4, value=2)]
FINAL = event("final", "row", 19, value=2, other=2)


def test_reads_within_the_bound_pass() -> None:
    events = [
        *WRITES,
        event("read", "row", 2, value=1),
        event("read", "row", 6, value=1),
        event("read", "row", 8, value=2),
        FINAL,
    ]
    finding = judged("cache-aside", events)
    assert finding.verdict is Verdict.TRUE
    assert finding.figures["oldest_seconds"] == pytest.approx(2.0, abs=0.01)


def test_a_read_of_a_version_that_was_replaced_long_ago_is_stale() -> None:
    assert broken(judged("cache-aside", [*WRITES, event("read", "row", 8, value=1), FINAL])) == {"stale"}


def test_what_is_late_while_the_machine_stands_still_is_excused_and_what_is_wrong_is_not() -> None:
    stall = ((ns(6), ns(7.5)),)
    assert judged("cache-aside", [*WRITES, event("read", "row", 8, value=1), FINAL], stalls=stall).verdict is Verdict.TRUE
    assert broken(judged("cache-aside", [*WRITES, event("read", "row", 11, value=1), FINAL], stalls=stall)) == {"stale"}


def test_the_age_counts_from_the_first_newer_version() -> None:
    events = [*WRITES, event("write", "row", 7, value=3), event("read", "row", 8, value=1), FINAL._replace(value=3, other=3)]
    assert broken(judged("cache-aside", events)) == {"stale"}


def test_cache_and_origin_have_to_agree_in_the_end() -> None:
    events = [*WRITES, event("read", "row", 5, value=2)]
    assert broken(judged("cache-aside", [*events, event("final", "row", 19, value=1, other=2)])) == {"agrees"}
    assert judged("cache-aside", events).verdict is Verdict.UNKNOWN


def test_one_load_after_the_other_passes_and_two_at_once_are_a_stampede() -> None:
    read = event("read", "row", 2, value=1)
    apart = [event("load", "row", 1, 1.1), event("load", "row", 1.1, 1.2)]
    assert judged("cache-aside", [*WRITES[:1], *apart, read, FINAL]).verdict is Verdict.TRUE
    together = [event("load", "row", 1, 1.1), event("load", "row", 1.05, 1.2)]
    assert broken(judged("cache-aside", [*WRITES[:1], *together, read, FINAL])) == {"loads at once"}
    assert judged("cache-aside", [*WRITES[:1], *together, read, FINAL], (0.5, 4)).verdict is Verdict.TRUE


def test_asking_again_and_again_for_what_is_not_there_is_found() -> None:
    read = event("read", "row", 2, value=1)
    seldom = [event("load", "ghost", 2 + n, 2.01 + n) for n in range(5)]
    assert judged("cache-aside", [*WRITES[:1], read, FINAL, *seldom]).verdict is Verdict.TRUE
    often = [event("load", "ghost", 2 + n / 10, 2.01 + n / 10) for n in range(5)]
    assert broken(judged("cache-aside", [*WRITES[:1], read, FINAL, *often])) == {"loads of what is not there"}


@pytest.mark.parametrize(("outage", "is_excused"), [((6, 11), True), ((6, 7), False), ((9, 11), False)])
def test_instances_may_ask_the_database_until_the_stack_is_back_from_a_fault(outage: tuple[int, int], is_excused: bool) -> None:
    often = [event("load", "ghost", 10.5 + n / 10) for n in range(6)]
    events = [*WRITES[:1], event("read", "row", 2, value=1), FINAL, *often]
    finding = judged("cache-aside", events, FAULT, outages=[tuple(map(ns, outage))])
    assert (finding.verdict is Verdict.TRUE) == is_excused


def test_loads_are_told_before_during_and_after() -> None:
    loads = [event("load", "row", at, at + 0.01) for at in (1.2, 2.2, 5.1, 5.4, 5.7, 6.1, 6.4, 10)]
    finding = judged("cache-aside", [*WRITES, *loads, event("read", "row", 19, value=2), FINAL], FAULT)
    assert finding.sentence.startswith("database loads per row and second: 0.5 before, 1.67 during, 0.08 after")


def test_a_row_that_could_not_be_read_in_the_end_is_unknown_and_no_pass() -> None:
    finding = judged("cache-aside", [*WRITES, event("read", "row", 5, value=2), FINAL._replace(outcome="fail", value=0)])
    assert finding.verdict is Verdict.UNKNOWN
