"""An older copy is not promoted without a person, and what a full sync replaces can be read again."""

import contextlib
import time

import pytest

from tests.live.faults import stop_together
from tests.live.ledger import wait_until_durable
from tests.live.outages import SETTLE_SECONDS, SPECS, Outages
from tests.live.sandboxes import running_stack
from tests.waiting import wait_until
from topologies.errors import CheckFailed
from topologies.health.observing.observation import observe_stack
from topologies.operations.converge.converge import converge

SLOW_LOADING = "key-load-delay 10000\nloading-process-events-interval-bytes 1024"


@pytest.fixture
def create(tmp_path, pytestconfig):
    with contextlib.ExitStack() as held:

        def create(topology: str, **fields) -> Outages:
            outages = Outages(held.enter_context(running_stack("stale", SPECS[topology] | fields, tmp_path, pytestconfig)))
            held.callback(lambda: print(outages.logs()))
            outages.write("first")
            wait_until_durable(outages.access)
            return outages

        yield create


def return_with_stale_replica(outages: Outages, stale: str, *others: str) -> None:
    outages.stack.container(stale).stop()
    assert len(outages.write(f"missed-{len(outages.confirmed)}", 1000)) > 900
    wait_until_durable(outages.access)
    outages.kill(*outages.nodes)
    outages.start(stale, *others)
    outages.await_node(stale, lambda node: node.reachable and not node.loading)


def await_election(outages: Outages, since: float) -> None:
    def missing() -> str:
        log = b"".join(outages.stack.container(name).logs(since=since) for name in outages.sentinels)
        return "" if b"no-good-slave" in log or b"+promoted-slave" in log else "no sentinel has chosen"

    wait_until("an election", missing, SETTLE_SECONDS)


def test_sentinels_do_not_promote_a_stale_replica(create) -> None:
    outages = create("sentinel")
    return_with_stale_replica(outages, "node-3", *outages.sentinels)
    await_election(outages, time.time())
    assert outages.primaries() == []
    outages.stack.script("status").failed(10).says("not promoted: node-3", "--accept-loss", "last written at")
    outages.start(*outages.nodes)
    outages.settle()
    assert outages.unserved() == set()


def test_a_forced_promotion_tells_the_age_and_replay_brings_the_newer_copy_back(create, tmp_path) -> None:
    outages = create("sentinel")
    return_with_stale_replica(outages, "node-3", *outages.sentinels)
    outages.stack.script("switchover", "--accept-loss").ok().says("node-3 (30 keys) has not been in sync", "last written at")
    outages.start(*outages.nodes)
    outages.settle()
    assert len(outages.unserved()) == 1000
    outages.stack.script("status").failed(10).says("node-1/", "node-2/", "kept merge")
    newest = max(folder for folder in outages.copy_kept_files(tmp_path) if folder.parent.name == "node-1")
    outages.stack.script("replay", str(newest), "--accept-loss").ok()
    assert outages.unserved() == set()


@pytest.mark.parametrize("is_loading", [False, True])
def test_a_replaced_primary_that_returns_before_the_sentinels_is_not_promoted(create, is_loading: bool) -> None:
    outages = create("sentinel")
    outages.write("slow", 900)
    outages.ask("node-1", "BGREWRITEAOF")
    outages.settle()
    outages.kill("node-1")
    for name in outages.sentinels:
        outages.await_node(name, lambda node: node.sentinel.watched.address != outages.inventory.node("node-1").address)
    assert outages.write("missed")
    outages.kill(*outages.nodes)
    if is_loading:
        outages.edit_volume("node-1", "/config", f"echo '{SLOW_LOADING}' >> data/declared.conf")
    outages.start("node-1")
    outages.await_node("node-1", lambda node: node.loading if is_loading else node.is_primary and not node.unconfirmed)
    outages.start(*outages.sentinels)
    await_election(outages, time.time())
    outages.await_node("node-1", lambda node: node.is_stale)
    outages.start(*outages.nodes)
    outages.settle()
    assert outages.unserved() == set()


def test_a_person_can_promote_a_replica_whose_primary_was_lost_long_before_the_sentinels_returned(create) -> None:
    outages = create("sentinel")
    outages.kill(*outages.sentinels)
    outages.kill("node-1")
    time.sleep(12)  # more than ten times down-after
    outages.start(*outages.sentinels)
    await_election(outages, time.time())
    assert outages.primaries() == []
    outages.stack.script("switchover", "--accept-loss").ok()
    assert outages.unserved() == set()
    views = [observe_stack(outages.access).of(name).sentinel for name in outages.sentinels]
    assert {view.watched.number("down-after-milliseconds") for view in views} == {outages.inventory.sentinel.down_after_ms}


@pytest.mark.parametrize(
    "engine",
    [
        pytest.param({}, id="default"),
        pytest.param({"name": "redis", "version": "7.0"}, id="redis-7.0", marks=pytest.mark.full),
        pytest.param({"name": "valkey", "version": "9.1"}, id="valkey-9.1", marks=pytest.mark.full),
    ],
)
def test_sentinels_that_have_just_been_stalled_still_replace_a_lost_primary(create, engine) -> None:
    outages = create("sentinel", engine=engine)
    sentinels = [outages.stack.container(name) for name in outages.sentinels]
    for container in sentinels:
        container.pause()
    time.sleep(3)  # they notice a stall of two seconds
    outages.kill("node-1")
    for container in sentinels:
        container.unpause()
    wait_until("a new primary", lambda: "" if outages.primaries() else "there is none", SETTLE_SECONDS)
    assert all(b"+tilt" in container.logs() for container in sentinels)
    assert outages.unserved() == set()


def test_a_cluster_promotes_a_stale_replica_only_for_a_person(create) -> None:
    outages = create("cluster", parameters={"cluster-replica-validity-factor": 0})
    primary, stale = (node.name for node in outages.inventory.data_nodes if node.shard == 1)
    return_with_stale_replica(outages, stale, *(name for name in outages.nodes if name != primary))
    outages.await_node(stale, lambda node: node.cluster.knows(node.cluster.me.primary_id).is_failed)
    time.sleep(3)  # an election would take a second
    assert observe_stack(outages.access).of(stale).is_stale

    outages.edit_volume(primary, "/data", "rm -r ./*")
    outages.start(primary)
    with pytest.raises(CheckFailed, match=f"--accept-loss --to {stale}"):
        converge(outages.access)
    outages.stack.script("switchover", "--accept-loss", "--to", stale).ok().says("last written at")
    converge(outages.access)
    assert stale in outages.primaries()


def test_a_running_primary_that_is_demoted_keeps_its_snapshot(create, tmp_path) -> None:
    outages = create("replication", persistence={"policy": "rdb"})
    outages.ask("node-2", "REPLICAOF", "NO", "ONE")
    outages.ask("node-1", "SET", "only-on-the-old-primary", "x")
    outages.save("node-1")
    pinned = "[ /data/dump.rdb -ef /data/pinned/dump.rdb ] || echo not yet"
    wait_until("the link to the snapshot", lambda: outages.run("node-1", pinned), SETTLE_SECONDS)
    successor = outages.inventory.node("node-2")
    outages.ask("node-1", "REPLICAOF", successor.address, successor.port)
    wait_until("kept files", lambda: "" if "node-1" in outages.kept_nodes() else "none", SETTLE_SECONDS)
    assert any(b"only-on-the-old-primary" in (folder / "dump.rdb").read_bytes() for folder in outages.copy_kept_files(tmp_path))


@pytest.mark.parametrize("topology", SPECS)
def test_planned_restarts_keep_no_files(create, topology: str) -> None:
    outages = create(topology)
    shard = [node.name for node in outages.inventory.data_nodes if node.shard == 1]
    for name in reversed(shard):
        outages.settle()
        outages.stack.container(name).restart()
    outages.settle()
    assert shard[0] not in outages.primaries()
    assert outages.kept_nodes() == set()
    primaries = outages.primaries()
    stop_together(outages.stack, [name for name in outages.nodes if name not in primaries])
    stop_together(outages.stack, primaries)
    outages.start(*outages.nodes)
    outages.settle()
    assert (outages.unserved(), outages.kept_nodes()) == (set(), set())


@pytest.mark.parametrize(("topology", "file"), [("cluster", "nodes.conf"), ("sentinel", "sentinel.conf")])
def test_what_a_crash_leaves_half_written_neither_stays_nor_keeps_a_node_down(create, topology: str, file: str) -> None:
    outages = create(topology)
    outages.settle()
    rewriting, torn = outages.data_nodes[0], outages.nodes[-1]
    outages.ask(rewriting, "CONFIG", "SET", "rdb-key-save-delay", 5_000_000)
    outages.ask(rewriting, "BGREWRITEAOF")
    wait_until("the rewrite", lambda: "" if "temp-rewriteaof" in outages.run(rewriting, "ls /data") else "no file", 10)
    outages.run(torn, f"truncate -s -55 /data/{file} && truncate -s +100 /data/{file}")
    outages.kill(torn)
    outages.kill(rewriting)
    outages.start(rewriting, torn)
    outages.settle()
    assert "temp-" not in outages.run(rewriting, "ls -R /data")
    assert outages.unserved() == set()
