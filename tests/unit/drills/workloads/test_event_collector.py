"""How the events of workloads are collected, and what an incomplete record means."""

import pytest

from tests.unit.drills.synthetic_history import ns
from topologies.drills.events import Event, Fault, Phase, Role, RoleWord, Tally
from topologies.drills.judge.verdict import Verdict
from topologies.drills.workloads.event_collector import EventCollector


def collector_of(*records: Event | Tally | Fault | Phase | Role, sides: int = 1) -> EventCollector:
    collector = EventCollector(["lock"], sides)
    for record in records:
        collector.add(record)
    return collector


HOLD = Event("lock", 1, "hold", "a", 1, 0, ns(1), ns(2), "ok")
OTHER = Event("lock", 2, "hold", "a", 1, 0, ns(1.5), ns(3), "ok")


def test_events_that_are_all_there_are_judged() -> None:
    (finding,) = collector_of(HOLD, Tally(ns(4), "lock", 1), Phase(ns(3), "stop")).findings(0.0, False, ns(1))
    assert (finding.workload, finding.verdict) == ("lock", Verdict.TRUE)
    assert finding.drawing["ok"] == [1]
    assert finding.drawing["start"] == 0


@pytest.mark.parametrize("tallies", [[], [2], [1, 0]], ids=["none", "too many", "of another process"])
def test_a_record_that_is_not_complete_never_passes(tallies: list[int]) -> None:
    (finding,) = collector_of(HOLD, *(Tally(ns(4), "lock", count) for count in tallies)).findings(0.0, False, 0)
    assert finding.verdict is Verdict.UNKNOWN
    assert "not complete" in finding.details[0]


def test_what_an_incomplete_record_shows_to_be_broken_is_broken() -> None:
    (finding,) = collector_of(HOLD, OTHER).findings(0.0, False, 0)
    assert finding.verdict is Verdict.FALSE


def test_what_was_not_read_back_is_not_lost() -> None:
    put = Event("queue", 1, "put", "job", 0, 0, ns(1), ns(2), "ok")
    for tallies, verdict in (((Tally(ns(4), "queue", 1),), Verdict.FALSE), ((), Verdict.UNKNOWN)):
        collector = EventCollector(["queue"])
        for record in (put, *tallies):
            collector.add(record)
        (finding,) = collector.findings(0.0, False, 0)
        assert finding.verdict is verdict
        assert ("1 of 1 acknowledged job lost" in finding.sentence) == bool(finding.bad) == (verdict is Verdict.FALSE)


def test_events_of_both_sides_are_judged_together() -> None:
    collector = collector_of(HOLD, OTHER, Tally(0, "lock", 1), Tally(0, "lock", 1), sides=2)
    assert collector.findings(0.0, False, 0)[0].figures["overlaps"] == 1


def test_a_fault_lasts_from_its_begin_to_the_end_of_its_healing() -> None:
    inject = Fault(ns(0.5), ns(0.6), "kill", "crash", "inject", ("node",), (1,))
    collector = collector_of(HOLD, OTHER, Tally(0, "lock", 2), inject, inject._replace(at=ns(4), until=ns(5), stage="healed"))
    assert collector.findings(0.0, False, 0)[0].verdict is Verdict.TRUE


def role(at: float, node: str, word: RoleWord, by: str | None = None) -> Role:
    return Role(ns(at), node, 1, word, by or node)


INJECT = Fault(ns(0.2), ns(0.3), "cut", "isolate", "inject", ("old",), (1,))
HEALED = INJECT._replace(at=ns(0.5), until=ns(0.6), stage="healed")


@pytest.mark.parametrize(
    ("roles", "verdict"),
    [
        ([role(0.1, "old", "primary"), role(0.4, "new", "primary"), role(9, "old", "replica")], "true"),
        ([role(0.1, "old", "primary"), role(0.4, "new", "primary")], "true"),
        ([role(0.1, "old", "primary"), role(0.4, "new", "primary"), role(0.9, "old", "replica")], "false"),
        ([role(0.1, "old", "primary"), role(0.4, "old", "replica"), role(0.5, "new", "primary")], "false"),
        ([role(0.1, "old", "primary"), role(0.4, "new", "primary", by="sentinel")], "false"),
        ([role(0.1, "old", "primary"), role(0.9, "new", "primary"), role(9, "old", "replica")], "false"),
    ],
    ids=["two until 9 s", "two to the end", "two until 0.9 s", "one after the other", "told by another", "after the healing"],
)
def test_a_fault_lasts_as_long_as_two_nodes_of_a_shard_say_that_they_are_primary(roles: list[Role], verdict: str) -> None:
    held = (HOLD._replace(start=ns(8), end=ns(9)), OTHER._replace(start=ns(8.5), end=ns(10)))
    collector = collector_of(*held, Tally(0, "lock", 2), INJECT, HEALED, *roles)
    assert collector.findings(0.0, False, 0)[0].verdict == verdict
