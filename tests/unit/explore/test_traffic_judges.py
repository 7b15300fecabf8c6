from math import inf

import pytest

from tests.explore.history import Allowed, Audited, Looked, Ran, Recovered, Returned, Struck
from tests.explore.judges import excused, judge
from tests.explore.values import parsed, replayed, wrong_keys
from topologies.drills.events import Operation, Stall
from topologies.drills.judge.verdict import SECOND

STEP = SECOND // 10


def audit(refused=(0, 0), lost=(0, 0), stalled=(0, 0), changed=None) -> Audited:
    """A minute with ten writes in each second. The arguments are spans of seconds."""
    writes, journal = [], []
    for number in range(1, 600):
        is_refused, is_lost = (first <= number / 10 < last for first, last in (refused, lost))
        outcome = "info" if is_refused else "ok"
        writes.append(Operation("write", 0, number, 7, number, None, number * STEP, number * STEP + 1000, 0, outcome))
        journal += [] if is_refused or is_lost else [number]
    lanes = {(0, 7): (journal, {**replayed(journal), **(changed or {})})}
    return Audited((*writes, Stall(stalled[0] * SECOND, stalled[1] * SECOND, "here")), lanes, 7, ("default",))


def allowed(pause=0.0, lost=0.0, at=10, until=Recovered) -> Allowed:
    return Allowed("an accident", at * SECOND, until, pause, lost)


CUT = (allowed(inf, inf, until=Returned), Returned(20 * SECOND), allowed(5, at=20))
REVIVED = {"item:3": ("36", False)}
MERGE = Ran("redis-topologies kept merge --stack a", 0)
HISTORIES = {
    "nothing happens": ([audit()], []),
    "a pause without a reason": ([audit(refused=(10, 13))], ["long-pause"]),
    "a pause within its bound": ([allowed(8), audit(refused=(10, 18))], []),
    "a pause beyond its bound": ([allowed(8), audit(refused=(10, 20))], ["long-pause"]),
    "a pause that never ends": ([allowed(8), audit(refused=(45, 60))], ["long-pause"]),
    "a pause after the recovery": ([allowed(8), Recovered(at=20 * SECOND), audit(refused=(30, 35))], ["long-pause"]),
    "writes resume with the network": ([*CUT, audit(refused=(10, 24))], []),
    "writes resume long after it": ([*CUT, audit(refused=(10, 30))], ["long-pause"]),
    "a stall explains a part": ([allowed(8), audit(refused=(10, 25), stalled=(12, 14))], ["long-pause"]),
    "one write is lost without a reason": ([audit(lost=(10, 10.1), stalled=(9, 11))], ["lost-writes"]),
    "a loss within its budget": ([allowed(lost=1), audit(lost=(10, 10.9))], []),
    "a loss beyond its budget": ([allowed(lost=1), audit(lost=(10, 12))], ["lost-writes"]),
    "a pause between lost writes is no loss": ([allowed(9, 1), audit(refused=(10, 18), lost=(9.7, 18.3))], []),
    "a loss in a partition": ([*CUT, audit(lost=(10, 22))], []),
    "a loss long after it": ([*CUT, audit(lost=(10, 30))], ["lost-writes"]),
    "a stale value": ([audit(changed={"string": ("1", False)})], ["wrong-value"]),
    "a deleted key is back": ([audit(changed=REVIVED)], ["wrong-value"]),
    "a merge brings it back": ([MERGE, audit(changed=REVIVED)], ["wrong-value"]),
    "a person asks for that": ([Ran(f"{MERGE.command} --add-missing", 0), audit(changed=REVIVED)], []),
    "a merge applies a lost write": ([allowed(lost=1), MERGE, audit(lost=(3.6, 3.7), changed=REVIVED)], []),
    "the servers evict": ([Struck("fill-memory", evicts=True), audit(changed={"counter": ("1", False)})], []),
    "ok in an outage": ([allowed(9), Looked(12 * SECOND, 13 * SECOND, "ok"), audit(refused=(10, 18))], ["ok-in-an-outage"]),
    "ok as an outage ends": ([allowed(9), Looked(17 * SECOND, 19 * SECOND, "ok"), audit(refused=(10, 18))], []),
    "down in an outage": ([allowed(9), Looked(12 * SECOND, 13 * SECOND, "down"), audit(refused=(10, 18))], []),
    "down in service": ([Looked(12 * SECOND, 13 * SECOND, "down"), audit()], ["down-in-service"]),
}


@pytest.mark.parametrize(("history", "kinds"), HISTORIES.values(), ids=HISTORIES)
def test_the_judges(history, kinds) -> None:
    assert [finding.kind for finding in judge(history)] == kinds


def test_a_limit_that_a_stall_explains_fails_nothing_but_is_told() -> None:
    history = [allowed(8), audit(refused=(10, 20), stalled=(12, 14))]
    assert judge(history) == []
    assert "the machine stalled for 2.0 s" in excused(history)[0]


def test_values_follow_from_the_journal_also_with_a_repeated_and_a_lost_write() -> None:
    reply = {
        "journal": ["list", ["2", "2", "4", "5", "6", "7", "8", "10"], False],
        "counter": ["string", "4", False],
        "hash": ["hash", ["0", "4"], False],
        "list": ["list", ["-5"], False],
        "stream": ["stream", [["1-0", ["number", "6"]]], False],
        "session": ["string", "7", True],
    }
    assert wrong_keys(*parsed(reply)) == {}
    assert list(wrong_keys(*parsed(reply | {"brief:0": ["string", "8", False]}))) == ["brief:0"]  # it has lost its expiry
