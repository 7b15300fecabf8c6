"""A node that comes back blank, partly emptied or rolled back does not replace the newer copy on its replicas."""

import contextlib
import json
import shlex
from functools import partial

import pytest

from tests.live.harness import run
from tests.live.ledger import wait_until_durable
from tests.live.outages import SETTLE_SECONDS, SPECS, Outages
from tests.live.sandboxes import running_stack
from tests.waiting import wait_until
from topologies.errors import CheckFailed
from topologies.health.observing.observation import observe_stack
from topologies.operations.converge.converge import converge

ENGINES = [
    pytest.param({}, id="default"),
    pytest.param({"name": "valkey", "version": "9.1"}, id="valkey-9.1", marks=pytest.mark.full),
    pytest.param({"name": "redis", "version": "7.0"}, id="redis-7.0", marks=pytest.mark.full),
]
SLOW_TO_NOTICE = {
    "cluster": {"cluster": {"node_timeout_seconds": 4}},
    "sentinel": {"sentinel": {"down_after_seconds": 4, "failover_timeout_seconds": 10}},
}
"""A damaged node is back before the ordinary failover begins."""
EMPTY = "rm -rf ./*"
WITHOUT_DATA = "rm -rf appendonlydir dump.rdb pinned"
WITHOUT_ROLE = "rm -f nodes.conf last-nodes.conf server.conf"
TRUNCATED = "truncate -s 0 appendonlydir/*.incr.aof"
ROLLED_BACK = "rm -rf ./* && cp -a .saved/* . && rm -r .saved"
on_each_engine = pytest.mark.parametrize("engine", ENGINES)


@pytest.fixture
def engine():
    return {}


@pytest.fixture
def create(engine, tmp_path, pytestconfig):
    with contextlib.ExitStack() as held:

        def create(topology: str, policy: str = "aof") -> Outages:
            spec = SPECS[topology] | SLOW_TO_NOTICE.get(topology, {}) | {"engine": engine}
            spec |= {} if policy == "aof" else {"persistence": {"policy": policy}}
            outages = Outages(held.enter_context(running_stack("disks", spec, tmp_path, pytestconfig)))
            held.callback(lambda: print(outages.logs()))
            write(outages)
            for name in outages.primaries():  # without a record, a node cannot tell that its replica is newer
                wait_until(f"{name} to record its history", partial(lacks_history, outages, name), SETTLE_SECONDS)
            return outages

        yield create


def lacks_history(outages: Outages, name: str) -> str:
    return "" if outages.run(name, "cat /data/histories/* 2>/dev/null; true") else "it has none"


def write(outages: Outages) -> None:
    assert len(outages.write(f"round-{len(outages.confirmed)}", 300)) > 200
    wait_until_durable(outages.access)


def damage(outages: Outages, script: str, *names: str) -> None:
    outages.kill(*names)
    for name in names:
        outages.edit_volume(name, "/data", script)


def save_disk(outages: Outages, name: str) -> None:
    container = outages.stack.container(name)
    container.pause()
    outages.edit_volume(name, "/data", "mkdir .saved && cp -a ./* .saved/")
    container.unpause()


def replicas_of(outages: Outages, *names: str) -> list[str]:
    addresses = {outages.inventory.node(name).address for name in names}
    return [
        node.name
        for node in observe_stack(outages.access).nodes
        if node.replication and node.replication.primary_address in addresses
    ]


def await_all_keys(outages: Outages) -> None:
    """Without any command of the toolkit."""

    def missing() -> str:
        is_loading = any(node.loading for node in observe_stack(outages.access).nodes)
        return "a node is loading" if is_loading else f"{len(lost)} keys" if (lost := outages.unserved()) else ""

    wait_until("all keys", missing, SETTLE_SECONDS)


def assert_whole(outages: Outages) -> None:
    converge(outages.access)
    outages.stack.wait_healthy(outages.access, SETTLE_SECONDS)
    assert outages.unserved() == set()


def follow_advice(outages: Outages, kind: str) -> str:
    status = json.loads(outages.stack.script("status", "--json").failed(10).output)
    (remedy,) = {problem["remedy"] for problem in status["problems"] if problem["kind"] == kind}
    command = status["advice"][0]["command"]
    assert command in remedy
    run(shlex.split(command), outages.stack.env).ok()
    return command


@pytest.mark.parametrize("policy", ["aof", "rdb", "none"])
def test_blank_cluster_nodes_have_the_replicas_of_their_predecessors_promoted(create, policy: str) -> None:
    outages = create("cluster", policy)
    for count in (1, 2):  # two of three leave no majority
        lost = outages.primaries()[-count:]
        damage(outages, EMPTY, *lost)
        outages.start(*lost)
        await_all_keys(outages)
        assert_whole(outages)
        write(outages)


def test_a_primary_with_files_from_before_its_promotion_does_not_hang_the_other_shards(create) -> None:
    outages = create("cluster")
    old = outages.primaries()[0]
    (new,) = replicas_of(outages, old)
    save_disk(outages, new)
    outages.stack.script("switchover", "--to", new).ok()
    assert_whole(outages)
    outages.kill(old, new)
    outages.edit_volume(new, "/data", ROLLED_BACK)
    outages.start(new)
    outages.await_node(new, lambda node: node.is_primary and not node.unconfirmed)
    assert [node.name for node in observe_stack(outages.access).nodes if not node.reachable] == [old]
    outages.start(old)
    assert_whole(outages)


@on_each_engine
def test_repair_promotes_the_replicas_of_two_blank_primaries(create) -> None:
    outages = create("cluster", "rdb")
    lost = outages.primaries()[:2]
    damage(outages, EMPTY, *lost)
    outages.start(*lost)
    for name in lost:
        outages.await_node(name, lambda node: node.reachable)
    outages.stack.script("repair").ok()
    outages.stack.script("status").ok()
    assert outages.unserved() == set()


def test_up_creates_two_lost_primaries_without_emptying_their_replicas(make) -> None:
    outages = Outages(make({"topology": "cluster", "persistence": {"policy": "rdb"}}))
    write(outages)
    for name in outages.primaries()[:2]:
        outages.stack.container(name).remove(force=True)
        outages.stack.remove_volume(outages.inventory.node(name).volume)
    outages.stack.script("repair").failed(10).says("keep the newest copy")
    outages.stack.script("up").ok()
    outages.stack.script("status").ok()
    assert outages.unserved() == set()


def test_a_blank_cluster_node_does_not_empty_a_replica_that_starts_later(create) -> None:
    outages = create("cluster")
    outages.kill(*outages.nodes)
    outages.edit_volume("node-2-1", "/data", EMPTY)
    outages.start(*(name for name in outages.nodes if name != "node-2-2"))
    outages.await_node("node-2-1", lambda node: node.reachable)
    outages.stack.script("repair").failed(10)
    outages.start("node-2-2")
    outages.await_node("node-2-1", lambda node: node.replication.replicas)
    with pytest.raises(CheckFailed, match="node-2-2"):
        converge(outages.access)
    assert follow_advice(outages, "leaderless").endswith("--accept-loss --to node-2-2")
    assert_whole(outages)


@pytest.mark.parametrize("topology", SPECS)
@on_each_engine
@pytest.mark.only_with(
    lambda engine, topology: not engine or topology == {"valkey": "cluster", "redis": "sentinel"}[engine["name"]]
)
def test_a_primary_with_older_files_lets_its_replica_take_over(create, topology: str) -> None:
    outages = create(topology)
    for script in (ROLLED_BACK, TRUNCATED, WITHOUT_DATA, WITHOUT_ROLE, EMPTY):
        print(f"=== {script}")
        primary = outages.primaries()[0]
        outages.settle()
        if script == ROLLED_BACK:
            save_disk(outages, primary)
        write(outages)
        damage(outages, script, primary)
        outages.start(primary)
        if topology == "replication" and script in (ROLLED_BACK, TRUNCATED, WITHOUT_DATA):
            outages.await_node(primary, lambda node: node.is_primary and not node.unconfirmed)
            assert outages.unserved() == set(), "applications find all keys at the address that they know"
        assert_whole(outages)


def roll_back_while_all_are_down(outages: Outages, primary: str) -> None:
    """The replicas start first, and answer."""
    replicas = replicas_of(outages, primary)
    for name in replicas:
        outages.await_sample(name)
    outages.kill(*outages.nodes)
    outages.edit_volume(primary, "/data", ROLLED_BACK)
    outages.start(*(name for name in outages.nodes if name != primary))
    for name in replicas:
        outages.await_node(name, lambda node: node.reachable)
    outages.start(primary)


@pytest.mark.parametrize(("topology", "policy"), [*((topology, "aof") for topology in SPECS), ("replication", "rdb")])
def test_a_rolled_back_primary_gives_way_to_restarted_replicas(create, topology: str, policy: str) -> None:
    outages = create(topology, policy)
    primary = outages.primaries()[0]
    if policy == "aof":
        outages.settle()
    else:
        outages.save(primary)
    save_disk(outages, primary)
    write(outages)
    if policy == "rdb":
        outages.save(replicas_of(outages, primary)[-1])
    roll_back_while_all_are_down(outages, primary)
    outages.await_node(primary, lambda node: node.reachable and not node.loading and not node.unconfirmed)
    outages.stack.wait_healthy(outages.access, SETTLE_SECONDS)
    assert outages.unserved() == set()
    if policy == "aof":
        outages.settle()
        outages.stack.script("status").ok()


def test_a_primary_rolled_back_to_an_earlier_run_waits_for_a_person(create) -> None:
    outages = create("replication")
    outages.settle()
    save_disk(outages, "node-1")
    outages.kill("node-1")
    outages.start("node-1")
    outages.settle()
    write(outages)
    roll_back_while_all_are_down(outages, "node-1")
    with pytest.raises(CheckFailed, match="still holds data") as refusal:
        converge(outages.access)
    run(shlex.split(str(refusal.value).split("`")[1]), outages.stack.env).ok()
    outages.await_node("node-1", lambda node: node.reachable)
    assert_whole(outages)


def test_a_killed_primary_with_current_files_starts_after_its_replicas(create) -> None:
    outages = create("sentinel")
    outages.settle()
    outages.kill("node-3")
    write(outages)
    outages.ask("node-1", "BGREWRITEAOF")
    outages.kill(*outages.nodes)
    outages.start("node-2", "node-3")
    for name in ("node-2", "node-3"):
        outages.await_node(name, lambda node: node.reachable)
    outages.start(*outages.nodes)
    outages.settle()
    assert (outages.primaries(), outages.unserved()) == (["node-1"], set())


@pytest.mark.parametrize("policy", ["rdb", "none"])
def test_a_killed_primary_of_a_plain_replication_gets_its_keys_back_from_a_replica(create, policy: str) -> None:
    outages = create("replication", policy)
    if policy == "rdb":
        outages.save("node-1")
    write(outages)
    outages.kill("node-1")
    outages.start("node-1")
    assert_whole(outages)
    assert outages.primaries() == ["node-1"]


@pytest.mark.parametrize(("topology", "policy"), [("replication", "rdb"), ("sentinel", "aof"), ("cluster", "aof")])
def test_a_primary_without_data_files_waits_for_a_person_when_all_nodes_were_down(create, topology: str, policy: str) -> None:
    outages = create(topology, policy)
    primary = outages.primaries()[0]
    for name in replicas_of(outages, primary):
        outages.save(name)
    outages.kill(*outages.nodes)
    outages.edit_volume(primary, "/data", WITHOUT_DATA)
    outages.start(*outages.nodes)
    with pytest.raises(CheckFailed, match="still holds data") as refusal:
        converge(outages.access)
    run(shlex.split(str(refusal.value).split("`")[1]), outages.stack.env).ok()
    outages.await_node(primary, lambda node: node.reachable)
    assert_whole(outages)


@pytest.mark.parametrize("topology", SPECS)
def test_a_killed_primary_whose_files_are_current_starts_at_once(create, topology: str) -> None:
    outages = create(topology)
    for _ in range(3):
        primary = outages.primaries()[0]
        write(outages)
        outages.kill(primary)
        outages.start(primary)
        outages.settle()
        assert b"may be older" not in outages.stack.container(primary).logs()
    assert outages.unserved() == set()
