"""A lane that has moved to another shard does not hide the outage of the shard that it came from."""

import pytest

from topologies.drills.events import Fault, Lane, Operation
from topologies.drills.judge.unavailability import Unavailability
from topologies.drills.judge.verdict import SECOND

TICK = SECOND // 10


def downtime_of_first_shard(node_of_second_lane, slots_move):
    """The first lane is refused from second 2 to second 5, while the second lane of its shard is acknowledged."""
    checker = Unavailability(slots_move)
    for lane, shard in enumerate((1, 1, 2)):
        checker.add(Lane(lane, lane, f"key-{lane}", lane, shard))
    checker.add(Fault(0, 0, "script", "script", "inject", (), (1, 2)))
    for tick in range(1, 80):
        for lane, node in enumerate(("node-1", node_of_second_lane, "node-2")):
            outcome = "fail" if lane == 0 and 20 <= tick < 50 else "ok"
            checker.add(Operation("write", lane, tick, lane, tick, node, tick * TICK, tick * TICK, 0, outcome))
    return checker.windows()[0].unavailable


@pytest.mark.parametrize(
    ("node", "slots_move", "seconds"),
    [("node-2", False, 3), ("node-3", True, 3), ("node-1", False, 0)],
    ids=["seen in the history", "moved to a new shard", "no slot moved, so only one client had trouble"],
)
def test_the_worst_client_counts_once_slots_have_moved(node, slots_move, seconds):
    assert downtime_of_first_shard(node, slots_move) == seconds
