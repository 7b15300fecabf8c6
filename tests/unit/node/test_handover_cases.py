"""One table for both handovers: that of a node that stops (shell), and `switchover` (Python)."""

import pytest

from tests.unit.node.simulated_shard import (
    DOWN,
    KEYS,
    NO_ANSWER,
    PRIMARY,
    Replica,
    Shard,
    hand_over_in_python,
    hand_over_in_shell,
)

AHEAD, BEHIND, STUCK, GONE = Replica(99), Replica(90), Replica(80, is_stuck=True), Replica(is_down=True)
ALL_OK = ("OK", "OK", "OK")
CASES = {
    # name: topology, node-2, node-3, what the sentinels answer, the one node that is promoted
    "the most advanced replica takes over": ("replication", BEHIND, AHEAD, (), "node-3"),
    "a replica that is down is passed over": ("replication", GONE, BEHIND, (), "node-3"),
    "a lagging replica does not hold up the successor": ("replication", STUCK, AHEAD, (), "node-3"),
    "a successor that does not catch up is not promoted": ("replication", GONE, STUCK, (), None),
    "without replicas nothing changes": ("replication", GONE, GONE, (), None),
    "a replica that lacks keys is not promoted": ("replication", GONE, Replica(keys=0), (), None),
    "nor one whose lack only the pause of writes shows": ("replication", GONE, Replica(50, keys=KEYS - 1), (), None),
    "nor under Sentinel": ("sentinel", GONE, Replica(50, keys=KEYS - 1), ALL_OK, None),
    "one sentinel is asked": ("sentinel", AHEAD, BEHIND, ALL_OK, "node-2"),
    "sentinels may choose any replica, so all must catch up": ("sentinel", AHEAD, STUCK, ALL_OK, None),
    "a replica that is down need not catch up": ("sentinel", GONE, BEHIND, ALL_OK, "node-3"),
    "a sentinel that is down is passed over": ("sentinel", AHEAD, BEHIND, (DOWN, "OK", "OK"), "node-2"),
    "a sentinel that refuses is passed over": ("sentinel", AHEAD, BEHIND, ("NOGOODSLAVE", "OK", "OK"), "node-2"),
    "a sentinel that does not answer may have begun": ("sentinel", AHEAD, BEHIND, (NO_ANSWER, "OK", "OK"), "node-2"),
    "a failover in progress is not started again": ("sentinel", AHEAD, BEHIND, ("INPROG", "OK", "OK"), "node-2"),
    "all sentinels refuse": ("sentinel", AHEAD, BEHIND, ("NOGOODSLAVE",) * 3, None),
    "all sentinels are down": ("sentinel", AHEAD, BEHIND, (DOWN,) * 3, None),
}
NAMED = {"sentinels may choose any replica, so all must catch up": "node-2"}
"""`switchover` has the time to tell the sentinels which replica keeps up."""


@pytest.mark.parametrize("hand_over", [hand_over_in_shell, hand_over_in_python], ids=["shell", "python"])
@pytest.mark.parametrize("case", CASES)
def test_handover(case, hand_over, monkeypatch):
    topology, second, third, sentinels, successor = CASES[case]
    if hand_over is hand_over_in_python:
        successor = NAMED.get(case, successor)
    shard = Shard(topology, {"node-2": second, "node-3": third}, sentinels)
    hand_over(shard, monkeypatch)
    assert shard.promoted == ([successor] if successor else [])
    assert not shard.lost_writes
    if successor is None:
        assert PRIMARY not in shard.follows
        assert not shard.is_paused or hand_over is hand_over_in_shell  # which stops the server next
    else:  # the old primary must not acknowledge another write
        assert shard.is_paused or shard.follows[PRIMARY] == successor
    if successor and topology == "replication":
        assert all(
            shard.follows[name] == successor
            for name, replica in shard.replicas.items()
            if name != successor and not replica.is_down
        )


def test_a_switchover_without_sentinels_may_die_after_any_command(monkeypatch):
    shard = Shard("replication", {"node-2": AHEAD, "node-3": BEHIND}, ())
    hand_over_in_python(shard, monkeypatch)
    assert (shard.promoted, shard.most_writable, shard.refusing) == (["node-2"], 1, set())
