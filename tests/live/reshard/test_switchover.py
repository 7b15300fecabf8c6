"""Switchovers that the servers' own timing would delay, and who leads them under Sentinel."""

import pytest

from tests.live.ledger import Load, lost
from tests.smoke.checks import HANG_SECONDS
from topologies.operations.reshard.move_slots import carry_out
from topologies.operations.reshard.proposal import propose
from topologies.operations.switchover import switchover
from topologies.servers.application_client import primary_name
from topologies.servers.node_connections import Fleet
from topologies.servers.switchover_request import request_switchover
from topologies.util.waiting import wait_until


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


@pytest.mark.release
@pytest.mark.parametrize("fields", [{}, {"engine": {"name": "valkey"}, "tls": "preferred"}], ids=["redis", "valkey with tls"])
def test_the_primary_leads_each_switchover_to_the_named_replica(start, fields):
    stack = start({"topology": "sentinel", **fields})
    access, lines = stack.access(), []
    with Load(access, "switching", writers=2, pause=0.01) as load:
        load.wait_for(20, HANG_SECONDS)
        for name in ("node-3", "node-2", "node-3", "node-1"):
            done = switchover(access, to=name, report=lines.append)
            assert (done.new, primary_name(access)) == (name, name)
            stack.wait_healthy(access, HANG_SECONDS)
    assert [line for line in lines if "a sentinel is asked" in line] == []
    assert lost(access, load.ledger) == []


@pytest.mark.release
def test_a_switchover_ends_without_the_command_that_asked_for_it(start):
    stack = start({"topology": "sentinel"})
    access = stack.access()
    with Load(access, "switching", writers=2, pause=0.01) as load:
        load.wait_for(20, HANG_SECONDS)
        with Fleet(access) as fleet:
            old = fleet.links["node-1"]
            assert request_switchover(access, old, access.inventory.node("node-2"))
            wait_until("its demotion", lambda: "" if old.ask("ROLE")[0] == "slave" else "not yet", HANG_SECONDS)
        stack.wait_healthy(access, HANG_SECONDS)
    assert primary_name(access) == "node-2"
    assert lost(access, load.ledger) == []


@pytest.mark.release
def test_a_single_sentinel_is_asked_for_the_switchover(start):
    stack = start({"topology": "sentinel", "sentinel": {"count": 1, "quorum": 1}})
    access, lines = stack.access(), []
    with Load(access, "switching", writers=2, pause=0.01) as load:
        load.wait_for(20, HANG_SECONDS)
        assert switchover(access, to="node-3", report=lines.append).new == "node-3"
        stack.wait_healthy(access, HANG_SECONDS)
    assert "a sentinel is asked" in lines[-1]
    assert lost(access, load.ledger) == []
