"""Which returning replicas are told to connect at once, and when the sentinels have them back."""

from dataclasses import replace

import pytest

from tests.unit.observations import blank, entry, inventory_of, observed, primary, replica, replicated, silent, watched
from topologies.drills.script.rejoin import reconnections, unanswered_ping

STACK = inventory_of("replication")
FIRST = STACK.node("node-1")
WAITING = replica("node-2", FIRST.address, up=False)


def decided(*states):
    observation = observed(STACK, replicated(STACK) | {state.name: state for state in states})
    return reconnections(observation, STACK, ["node-2"])


def test_a_replica_without_a_link_ends_up_following_the_same_primary():
    (action,) = decided(WAITING)
    assert (action.node, action.commands[-1]) == ("node-2", ("REPLICAOF", FIRST.address, FIRST.port))


@pytest.mark.parametrize("state", [replica("node-2", FIRST.address), silent("node-2"), blank("node-2"), primary("node-2")])
def test_other_nodes_are_left_alone(state):
    assert decided(state) == []


@pytest.mark.parametrize("followed", [silent("node-1"), replace(primary("node-1"), unconfirmed=True)])
def test_a_replica_that_may_be_about_to_be_promoted_is_left_alone(followed):
    assert decided(WAITING, followed) == []


def test_a_replica_is_not_back_while_a_sentinel_awaits_its_answer():
    stack = inventory_of("sentinel")
    states = watched(stack)
    assert unanswered_ping(observed(stack, states)) is None
    connecting = entry(stack, "node-2", "slave", **{"last-ping-sent": "1500"})
    states["sentinel-2"] = replace(states["sentinel-2"], sentinel=replace(states["sentinel-2"].sentinel, replicas=(connecting,)))
    assert unanswered_ping(observed(stack, states)) == f"sentinel-2 awaits an answer of {connecting.address}"
