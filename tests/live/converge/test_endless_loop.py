"""A stale message on the cluster bus sends Redis into an endless loop. A primary that no replica replaces needs a restart."""

import time
from contextlib import closing

import pytest

from tests.live.ledger import fill, lost
from tests.waiting import wait_until
from topologies.health.observing.observation import observe_stack
from topologies.operations.converge.silent_nodes import given_up
from topologies.servers.node_connections import Link

pytestmark = [pytest.mark.live, pytest.mark.full]

SPEC = {"topology": "cluster", "memory": {"maxmemory": "64mb"}, "cluster": {"node_timeout_seconds": 25}}
OBSERVER, PRIMARY, REPLICA = "node-1-1", "node-2-1", "node-2-2"


def ask(access, name, *command):
    with closing(Link(access, access.inventory.node(name))) as link:
        return link.ask(*command)


def deliver_a_stale_message(stack, access):
    """The observer reads the first ping of a restarted replica only after it has heard of that replica's promotion."""
    observer, replica = stack.container(OBSERVER), stack.container(REPLICA)
    replica.stop()
    observer.pause()
    replica.start()
    wait_until("the replica to follow", lambda: "" if observe_stack(access).of(REPLICA).reachable else "it is silent", 30)
    # They take turns in the TLS handshake, so that the ping is sent and not read.
    for running, frozen in ((observer, replica), (replica, observer)):
        frozen.pause()
        running.unpause()
        time.sleep(0.5)
    ask(access, REPLICA, "CLUSTER", "FAILOVER", "TAKEOVER")
    wait_until("the demotion", lambda: "" if ask(access, PRIMARY, "ROLE")[0] == "slave" else "it is primary", 5)
    time.sleep(0.5)
    observer.unpause()


@pytest.mark.parametrize("command", ["up", "repair"])
def test_a_primary_that_loops_is_restarted_with_its_data(make, command):
    stack = make(SPEC)
    access = stack.access()
    written = fill(access, "before", 500)
    ask(access, "node-1-2", "CONFIG", "SET", "cluster-replica-no-failover", "yes")  # like a replica that has not synced yet
    deliver_a_stale_message(stack, access)
    wait_until("the hang", lambda: "" if given_up(observe_stack(access), access.inventory) == (OBSERVER,) else "no failure", 60)

    stack.script(command).ok().says(OBSERVER, "hung" if command == "up" else "hangs")
    stack.wait_healthy(access, 30)
    assert lost(access, written) == []
