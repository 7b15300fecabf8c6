"""A replica that was made writable and has lost keys still has the offset of its primary."""

import json

import pytest

from tests.live.following import follow
from tests.live.ledger import Load, fill, lost, wait_until_durable
from tests.smoke.checks import HANG_SECONDS
from topologies.errors import CheckFailed
from topologies.operations.converge.converge import converge
from topologies.operations.switchover import switchover
from topologies.remedies import Remedy
from topologies.servers.node_connections import Link

SHARD_1 = "{b}"
VALKEY = {"name": "valkey"}


def remove_keys(access, name, *command):
    with Link(access, access.inventory.node(name)) as link:
        link.ask_all([("CONFIG", "SET", "replica-read-only", "no"), command, ("CONFIG", "SET", "replica-read-only", "yes")])


def filled(access):
    ledger = fill(access, SHARD_1, 1000)
    wait_until_durable(access)
    return ledger


def problems_of(status):
    return [(problem["kind"], problem["nodes"]) for problem in json.loads(status.output)["problems"]]


@pytest.mark.release
def test_an_emptied_replica_is_a_problem_until_up_has_let_it_copy_again(make):
    stack = make({"topology": "sentinel", "replicas": 1})
    access = stack.access()
    ledger = filled(access)
    remove_keys(access, "node-2", "FLUSHALL")
    assert problems_of(stack.script("status", "--json").failed(10)) == [("missing_keys", ["node-2"])]
    stack.script("verify").failed(10).says("node-2 lacks at least 1,000 keys")
    stack.script("switchover").failed(10)
    follow(Remedy.UP, stack.script("status").failed(10), stack.env).ok()
    stack.script("switchover").ok()
    assert lost(access, ledger) == []
    stack.script("status").ok()


@pytest.mark.parametrize(
    "fields",
    [
        pytest.param({"topology": "cluster"}, id="cluster"),
        pytest.param({"topology": "cluster", "engine": VALKEY, "persistence": {"policy": "rdb"}}, id="valkey cluster"),
        pytest.param({"topology": "replication", "replicas": 1}, id="replication"),
    ],
)
def test_a_primary_that_stops_does_not_hand_over_to_an_emptied_replica(start, fields):
    stack = start(fields)
    access = stack.access()
    primary, replica, *_ = (node.name for node in access.inventory.data_nodes)
    ledger = filled(access)
    remove_keys(access, replica, "FLUSHALL")
    stack.container(primary).restart()
    assert f"{access.inventory.node(replica).address} lacks keys".encode() in stack.container(primary).logs()
    converge(access)
    assert switchover(access, to=replica).new == replica
    assert lost(access, ledger) == []
    switchover(access, to=primary)
    stack.script("status").ok()


@pytest.mark.parametrize("topology", ["sentinel", "replication"])
def test_a_switchover_under_load_notices_a_single_missing_key(start, topology):
    access = start({"topology": topology, "replicas": 1}).access()
    replica = access.inventory.data_nodes[1].name
    ledger = filled(access)
    remove_keys(access, replica, "DEL", f"{SHARD_1}:7")
    with Load(access, "meanwhile", pause=0) as load:
        load.wait_for(100, HANG_SECONDS)
        with pytest.raises(CheckFailed, match="lacks"):
            switchover(access, to=replica)
        converge(access)
        switchover(access, to=replica)
    assert lost(access, ledger) == []
    assert lost(access, load.ledger) == []
