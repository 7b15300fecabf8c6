"""A server that runs but serves nobody gets its cause, and no remedy that is meant for a dead one."""

from collections import Counter

import pytest

from tests.unit.observations import inventory_of, observed, replica, replicated
from topologies.health.diagnosing.diagnosis import diagnose
from topologies.health.diagnosing.problem_types import StackState
from topologies.health.observing import blocked_nodes
from topologies.health.observing.blocked_nodes import clients_in
from topologies.health.observing.facts import Facts
from topologies.health.observing.observation import NodeState
from topologies.remedies import Remedy

TABLE = """\
  sl  local_address rem_address   st
   0: 00000000:18EC 00000000:0000 0A 0:0 0:0 0 0 0 1
   1: 0A07D50A:18EC C807D50A:A001 01 0:0 0:0 0 0 0 1
   2: 0A07D50A:18EC C807D50A:A002 01 0:0 0:0 0 0 0 1
   3: 0A07D50A:18EC 0107D50A:A003 01 0:0 0:0 0 0 0 1
   4: 0A07D50A:18EC 0107D50A:A004 06 0:0 0:0 0 0 0 1
   5: 0A07D50A:A005 0B07D50A:18EC 01 0:0 0:0 0 0 0 1
"""
BUSY = "BUSY Redis is busy running a script. You can only call {} KILL or SHUTDOWN NOSAVE."
DROPPED = "node-1 at 127.0.0.1:1 is not reachable: [SSL: UNEXPECTED_EOF_WHILE_READING]"


def judged(inventory, error, others=()):
    seen = observed(inventory, {**dict(others), "node-1": NodeState("node-1", problem=error, was_dropped=error == DROPPED)})
    return diagnose(Facts(inventory, seen, blocked=tuple(blocked_nodes.blocked_nodes(seen, inventory))))


def test_clients_are_counted_by_address_while_a_server_listens():
    assert clients_in(TABLE, [6380]) == {"10.213.7.200": 2, "10.213.7.1": 1}
    assert not clients_in(TABLE.replace(" 0A ", " 07 "), [6380])


@pytest.mark.parametrize("kind", ["SCRIPT", "FUNCTION"])
def test_a_blocked_primary_is_not_to_be_taken_over(kind):
    inventory = inventory_of("replication", persistence={"policy": "rdb"})
    others = replicated(inventory) | {
        name: replica(name, inventory.node("node-1").address, up=False) for name in ("node-2", "node-3")
    }
    found = judged(inventory, BUSY.format(kind), others)
    assert (found.state, found.reasons[0]) == (StackState.DOWN, "node-1 is blocked by a script that does not end")
    assert [step.command() for step in found.advice] == [
        f"redis-topologies cli --stack shop --node node-1 {kind} KILL",
        f"docker restart -t 0 {inventory.node('node-1').container}",
    ]


@pytest.mark.parametrize(("clients", "kind"), [(Counter({"10.213.7.200": 28}), "maxclients"), (Counter(), "no_answer")])
def test_a_dropped_connection_means_maxclients_only_where_a_server_listens(monkeypatch, clients, kind):
    monkeypatch.setattr(blocked_nodes, "drops_connections", lambda *_: True)
    monkeypatch.setattr(blocked_nodes, "_clients", lambda *_: clients)
    found = judged(inventory_of("standalone"), DROPPED)
    assert (found.state, found.problems[0].kind) == (StackState.UNKNOWN, kind)
    assert ("28 of 28 come from 10.213.7.200" in found.line) == bool(clients)
    assert (Remedy.UP("shop") in found.advice) != bool(clients)
