"""What the ledger makes of each fate that a write can have."""

from dataclasses import asdict

import pytest

from topologies.drills.events import FinalRead, Operation, Reserve
from topologies.drills.judge.lost_writes import WriteLedger

LANE = 7


def write(value, outcome="ok", lane=LANE):
    return Operation("write", 0, value, lane, value, "node-1", 0, 1, 0, outcome)


def read(value, outcome="ok"):
    return Operation("read", 0, 0, LANE, value, "node-1", 0, 1, 0, outcome)


def final(first, last, *present, wrong=(), error=None):
    return FinalRead(0, LANE, first, last, present, wrong, "node-1", error)


CASES = {
    "nothing": ([], {}, []),
    "acknowledged and present": ([write(1), final(1, 9, (1, 1))], {"acknowledged": 1, "kept": 1}, []),
    "acknowledged and absent": ([write(1), final(1, 9)], {"acknowledged": 1, "lost": 1}, []),
    "acknowledged, no final read": ([write(1)], {"acknowledged": 1, "unread": 1}, []),
    "acknowledged, final read failed": ([write(1), final(1, 9, error="timeout")], {"acknowledged": 1, "unread": 1}, []),
    "acknowledged, outside the final read": (
        [write(1), write(2), write(3), final(2, 2)],
        {"acknowledged": 3, "lost": 1, "unread": 2},
        [],
    ),
    "a hole": ([write(1), write(2), write(3), final(1, 9, (1, 1), (3, 3))], {"acknowledged": 3, "kept": 2, "lost": 1}, []),
    "recorded out of order": ([write(3), write(1), write(2), final(1, 9, (1, 3))], {"acknowledged": 3, "kept": 3}, []),
    "the same value in another lane": (
        [write(1), write(1, lane=8), final(1, 9, (1, 1))],
        {"acknowledged": 2, "kept": 1, "unread": 1},
        [],
    ),
    "recorded twice": ([write(1), write(1), final(1, 9, (1, 1))], {"acknowledged": 1, "kept": 1, "recorded_twice": 1}, []),
    "a write with the number 0": ([write(0), write(1)], {"acknowledged": 1, "unread": 1}, []),
    "unknown and present": ([write(1, "info"), final(1, 9, (1, 1))], {"unknown": 1, "unknown_kept": 1}, []),
    "unknown and absent": ([write(1, "info"), final(1, 9)], {"unknown": 1}, []),
    "unknown and read": ([write(1, "info"), read(1)], {"unknown": 1}, []),
    "refused and absent": ([write(1, "fail"), final(1, 9)], {"refused": 1}, []),
    "refused but present": ([write(1, "fail"), final(1, 9, (1, 1))], {"refused": 1, "refused_but_present": 1}, [1]),
    "refused but read": ([write(1, "fail"), read(1)], {"refused": 1, "read_but_refused": 1}, [1]),
    "read before its refusal was recorded": ([read(1), write(1, "fail")], {"refused": 1, "read_but_refused": 1}, []),
    "read before its acknowledgement was recorded": ([read(1), write(1)], {"acknowledged": 1, "unread": 1}, []),
    "read beyond all attempts": ([read(5)], {"read_but_never_attempted": 1}, []),
    "read in a gap of the attempts": ([write(2, "info"), read(1)], {"unknown": 1, "read_but_never_attempted": 1}, [1]),
    "an empty or failed read": ([read(0), read(5, "fail")], {}, []),
    "present in a gap, not reserved": (
        [write(2, "info"), final(1, 9, (1, 1))],
        {"unknown": 1, "never_attempted_but_present": 1},
        [1],
    ),
    "present in a gap, reserved": (
        [Reserve(LANE, 9), write(2, "info"), final(1, 9, (1, 1))],
        {"unknown": 1, "unrecorded_but_present": 1},
        [1],
    ),
    "present beyond all attempts, partly reserved": (
        [Reserve(LANE, 3), Reserve(LANE, 2), write(1), final(1, 9, (1, 5))],
        {"acknowledged": 1, "kept": 1, "unrecorded_but_present": 2, "never_attempted_but_present": 2},
        [2, 3, 4, 5],
    ),
    "present with the number 0": (
        [Reserve(LANE, 9), write(1), final(0, 9, (0, 1))],
        {"acknowledged": 1, "kept": 1, "never_attempted_but_present": 1},
        [0],
    ),
    "present with other content": (
        [write(1), final(1, 9, wrong=((1, "v other"),))],
        {"acknowledged": 1, "lost": 1, "wrong_content": 1},
        [1],
    ),
}


@pytest.mark.parametrize(("records", "counts", "phantoms"), CASES.values(), ids=CASES)
def test_the_fate_of_a_write(records, counts, phantoms):
    ledger = WriteLedger()
    for record in records:
        ledger.add(record)
    assert {name: count for name, count in asdict(ledger.counts).items() if count} == counts
    assert [value for _lane, value, _reason in ledger.phantoms()] == phantoms
    assert sum(ledger.is_lost(LANE, value) for value in range(-1, 10)) == counts.get("lost", 0)
