"""Switchovers that the servers' own timing would delay."""

import pytest

from tests.live.ledger import Load, lost
from tests.smoke.checks import HANG_SECONDS
from topologies.operations.reshard.move_slots import carry_out
from topologies.operations.reshard.proposal import propose
from topologies.operations.switchover import switchover
from topologies.servers.node_connections import Fleet


@pytest.mark.release
def test_a_replica_takes_over_again_while_it_remembers_its_last_election(start):
    stack = start({"topology": "cluster", "cluster": {"node_timeout_seconds": 3}})
    access, primaries = stack.access(), []
    with Load(access, "switching", writers=2, pause=0.01) as load:
        load.wait_for(20, HANG_SECONDS)
        for weight in (1.03, 0.97, 1.03):
            carry_out(access, propose(access, {"1": weight}), report=print)
            primaries.append(switchover(access, 1).new)
            stack.wait_healthy(access, HANG_SECONDS)
    assert primaries == ["node-1-2", "node-1-1", "node-1-2"]
    assert lost(access, load.ledger) == []


@pytest.mark.parametrize("fields", [{}, {"tls": "required"}], ids=["plain", "tls"])
def test_all_sentinels_name_the_successor_although_their_hello_messages_are_late(start, fields):
    access = start({"topology": "sentinel", **fields}).access()
    inventory, longer_than_unix_time_ms = access.inventory, 10**13
    with Fleet(access, inventory.sentinels) as fleet:
        for link in fleet.links.values():
            link.ask("SENTINEL", "DEBUG", "publish-period", longer_than_unix_time_ms)
        new = inventory.node(switchover(access).new)
        for link in fleet.links.values():
            assert link.ask("SENTINEL", "GET-MASTER-ADDR-BY-NAME", inventory.sentinel.service)[0] == new.address
            assert len(link.ask("SENTINEL", "SENTINELS", inventory.sentinel.service)) == 2
