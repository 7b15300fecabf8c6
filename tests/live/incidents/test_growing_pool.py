"""A connection pool without a command timeout grows while writes are paused, until the primary accepts no connection."""

import contextlib
import itertools
import socket
import threading
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from tests.live.ledger import Ledger, lost
from tests.smoke.checks import HANG_SECONDS
from topologies.errors import Unreachable
from topologies.operations.switchover import switchover
from topologies.servers.node_connections import Link, inside_endpoint
from topologies.servers.replies import info_fields
from topologies.servers.server_connection import Refused
from topologies.servers.timeouts import Timeouts

CLIENTS, FREE = 128, 10
SHARD_1 = "{b}"
TOPOLOGIES = {
    "sentinel": {"topology": "sentinel", "replicas": 1},
    "sentinel with tls": {"topology": "sentinel", "tls": "required"},
    "one sentinel": {"topology": "sentinel", "replicas": 1, "sentinel": {"count": 1, "quorum": 1}},
    "replication": {"topology": "replication"},
    "cluster": {"topology": "cluster"},
}


@contextlib.contextmanager
def growing_pool(access, node):
    """Write to `node` until it refuses. From the moment when a write waits, take every connection that is or becomes free."""
    ledger, has_ended = Ledger(), threading.Event()

    def write():
        with contextlib.suppress(Refused, Unreachable):
            for number in itertools.count():
                writer.ask("SET", f"{SHARD_1}:{number}", 1)
                ledger.acknowledged[f"{SHARD_1}:{number}"] = "1"
                if has_ended.wait(0.002):
                    return

    def count(name):
        return int(info_fields(observer.ask("INFO", "clients"))[name])

    def leave_free(free):
        for _ in range(CLIENTS - free - count("connected_clients") - count("cluster_connections")):
            held.enter_context(socket.create_connection(inside_endpoint(node), HANG_SECONDS))

    def grow():
        with contextlib.suppress(Unreachable, ConnectionError):  # the node stops, or sentinels close its connections
            while not has_ended.is_set() and not count("blocked_clients"):
                time.sleep(0.001)
            while not has_ended.wait(0.001):
                leave_free(0)

    with contextlib.ExitStack() as held:
        writer = held.enter_context(Link(access, node, "app", Timeouts(1.0, HANG_SECONDS)))
        observer = held.enter_context(Link(access, node))
        writer.open()
        leave_free(FREE)
        with ThreadPoolExecutor(2) as pool:
            writing, growing = pool.submit(write), pool.submit(grow)
            try:
                yield ledger
                writing.result(HANG_SECONDS)  # the waiting write has been refused
            finally:
                has_ended.set()
        growing.result()
    assert ledger.acknowledged


@pytest.mark.release
@pytest.mark.parametrize("fields", TOPOLOGIES.values(), ids=TOPOLOGIES)
def test_a_switchover_loses_no_write_when_the_primary_becomes_full(start, fields):
    stack = start({**fields, "limits": {"clients": CLIENTS}})
    access = stack.access()
    with growing_pool(access, access.inventory.data_nodes[0]) as ledger:
        switchover(access)
    stack.wait_healthy(access, HANG_SECONDS)
    assert lost(access, ledger) == []


@pytest.mark.parametrize("topology", ["sentinel", "replication", "cluster"])
def test_a_primary_that_stops_hands_over_although_it_becomes_full(start, topology):
    stack = start({**TOPOLOGIES[topology], "limits": {"clients": CLIENTS}})
    access = stack.access()
    primary = access.inventory.data_nodes[0]
    container = stack.container(primary.name)
    with growing_pool(access, primary) as ledger:
        container.stop()
    assert b"handed over to" in container.logs()
    container.start()
    stack.wait_healthy(access, HANG_SECONDS)
    assert lost(access, ledger) == []
