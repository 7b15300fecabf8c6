"""Kept files are a problem exactly when the stack lacks writes of theirs."""

import contextlib
import threading

import pytest

from tests.drills.drilling import journal_of, run_drill
from tests.live.faults import stop_together
from tests.live.ledger import Load, wait_until_durable
from tests.live.lost_writes import (
    AOF,
    CUT_REPLICAS,
    RDB,
    REDIS,
    TAG,
    VALKEY,
    ask_all,
    assert_silent,
    first_primary,
    has_reviewed,
    import_slot,
    kept,
    replace_primary,
    settle,
    stacks_with_data,
    stopped_watcher,
    verdicts,
)
from tests.live.outages import SETTLE_SECONDS
from tests.waiting import wait_until
from topologies.checks.examination import examine_stack
from topologies.docker.volumes.kept_files import list_kept_files
from topologies.errors import Unreachable
from topologies.health.observing.observation import observe_stack
from topologies.servers.node_connections import Fleet
from topologies.servers.resp import packed


@pytest.fixture
def create(tmp_path, pytestconfig):
    with stacks_with_data(tmp_path, pytestconfig) as create:
        yield create


@pytest.mark.parametrize(
    ("topology", "engine"),
    [
        pytest.param("sentinel", REDIS, id="sentinel-redis", marks=pytest.mark.release),
        pytest.param("cluster", REDIS, id="cluster-redis", marks=pytest.mark.full),
        pytest.param("replication", VALKEY, id="replication-valkey", marks=pytest.mark.full),
    ],
)
def test_crashes_and_restarts_that_lose_nothing_need_no_word(create, topology, engine) -> None:
    outages = create(topology, engine=engine, persistence=AOF)
    with Load(outages.access, "before") as load:
        load.wait_for(200)
    wait_until_durable(outages.access)
    old = first_primary(outages)
    outages.ask(old, "SET", f"{TAG}expires-while-it-is-down", "x", "PX", 1000)
    outages.ask(old, "WAIT", 1, 1000)
    outages.kill(old)
    outages.start(old)
    settle(outages)
    (folder,) = list_kept_files(outages.inventory, outages.data_nodes).folders
    assert folder.verdict == "covered", "it may have been primary when the key expired, and have logged a delete"

    outages.write("second")
    wait_until_durable(outages.access)
    outages.kill(*outages.nodes)
    outages.start(*outages.nodes)
    settle(outages)
    assert_silent(outages)

    stop_together(outages.stack, outages.nodes)
    outages.start(*outages.nodes)
    settle(outages)
    assert_silent(outages)
    assert not any(b"earlier settings" in outages.stack.container(name).logs() for name in outages.nodes)


def test_a_replica_that_crashes_right_after_each_sync_needs_no_word(create) -> None:
    outages = create("replication", persistence=AOF)
    sampled = "[ /data/histories/{} -nt /data/appendonlydir/appendonly.aof.manifest ] || echo not yet"
    history = observe_stack(outages.access).of("node-1").replication.replication_id
    for _ in range(3):
        outages.kill("node-2")
        outages.start("node-2")
        outages.await_node("node-2", lambda node: node.reachable and node.replication.link_up)
        outages.await_node("node-2", lambda node: not node.info.persistence.rewrite_in_progress)
        wait_until("a sample", lambda: outages.run("node-2", sampled.format(history)), SETTLE_SECONDS, 0.05)
    settle(outages)
    assert_silent(outages)


@pytest.mark.parametrize(
    ("engine", "persistence"),
    [
        pytest.param(REDIS, AOF, id="redis-aof"),
        pytest.param(VALKEY, AOF, id="valkey-aof", marks=pytest.mark.full),
        pytest.param(REDIS, RDB, id="redis-rdb", marks=pytest.mark.full),
    ],
)
def test_two_promotions_within_a_second_keep_nothing(create, engine, persistence) -> None:
    outages = create("replication", engine=engine, persistence=persistence)
    for _ in range(3):
        for old, new in (("node-1", "node-2"), ("node-2", "node-1")):
            outages.ask(old, "FAILOVER")
            outages.await_node(old, lambda node: node.replication.link_up)
            assert outages.primaries() == [new]
        settle(outages)
    assert verdicts(outages) == []


def test_a_replica_that_once_missed_a_review_moves_to_another_shard_without_a_word(create) -> None:
    outages = create("cluster", persistence=AOF)
    observation = observe_stack(outages.access)
    replica = next(node for node in observation.nodes if not node.is_primary)
    other = next(
        name for name in outages.primaries() if outages.inventory.node(name).address != replica.replication.primary_address
    )
    history = replica.replication.replication_id

    with Fleet(outages.access) as fleet:
        link = fleet.links[replica.name]
        _, limit = link.ask("CONFIG", "GET", "maxclients")
        link.ask("CONFIG", "SET", "maxclients", 1)
        asked = f"touch /data/appendonlydir; [ -e /data/histories/{history}.reached ] || echo not yet"
        wait_until("the replica to ask its shard", lambda: outages.run(replica.name, asked), SETTLE_SECONDS)
        link.ask("CONFIG", "SET", "maxclients", limit)
    outages.write("later")
    wait_until_durable(outages.access)
    outages.await_sample(replica.name)
    wait_until("a review", lambda: outages.run(replica.name, "[ ! -e /data/pinned.new ] || echo not yet"), SETTLE_SECONDS)

    with stopped_watcher(outages, replica.name):
        outages.ask(replica.name, "CLUSTER", "REPLICATE", outages.ask(other, "CLUSTER", "MYID"))
        outages.await_node(replica.name, lambda node: node.replication.link_up and node.replication.replication_id != history)
    outages.await_node(replica.name, lambda node: has_reviewed(outages, node))
    assert verdicts(outages) == ["covered"]


def test_a_primary_that_changes_its_id_and_imports_a_slot_keeps_nothing(create) -> None:
    outages = create("cluster", engine={"version": "8.8"}, persistence=AOF, replicas=0)
    source, restarted, followed = (node.name for node in outages.inventory.data_nodes)
    keys = ["{b}", "{f}"]
    for key in keys:
        outages.ask(source, "SET", key, "x")

    outages.stack.container(restarted).restart()
    outages.stack.wait_healthy(outages.access, SETTLE_SECONDS)
    with stopped_watcher(outages, restarted):
        import_slot(outages, restarted, keys[0])
        outages.ask(restarted, "BGREWRITEAOF")  # as a large import causes

    with stopped_watcher(outages, followed), Fleet(outages.access) as fleet:
        before = observe_stack(outages.access).of(followed).replication.replication_id
        fleet.links[followed].ask("PSYNC", "?", -1)  # the first replica
        assert observe_stack(outages.access).of(followed).replication.replication_id != before
        import_slot(outages, followed, keys[1])

    for name in (restarted, followed):
        outages.await_node(name, lambda node: has_reviewed(outages, node))
    assert verdicts(outages) == []


def test_status_waits_for_the_verdict_of_a_node_that_has_just_copied_its_primary(create) -> None:
    outages = create("replication", persistence=AOF)
    outages.ask("node-2", "REPLICAOF", "NO", "ONE")
    outages.ask("node-2", "SET", "lost", "x")
    outages.await_node("node-2", lambda node: has_reviewed(outages, node))
    watcher = outages.run("node-2", "cat /tmp/node/watcher")
    outages.run("node-2", f"kill -STOP {watcher}")  # a slow node
    outages.ask("node-2", "REPLICAOF", outages.inventory.node("node-1").address, 6379)
    outages.await_node("node-2", lambda node: node.replication.link_up)
    waking = threading.Timer(2, outages.run, ("node-2", f"kill -CONT {watcher}"))
    waking.start()
    facts = examine_stack(outages.access)
    waking.join()
    assert [(folder.node, folder.is_undecided) for folder in facts.kept] == [("node-2", True)]
    kept(outages.stack, "merge").ok()
    assert outages.ask("node-1", "GET", "lost") == "x"


def test_a_drill_removes_the_files_with_its_own_lost_writes(create, tmp_path) -> None:
    outages = create("sentinel", replicas=2, persistence=AOF)
    report = tmp_path / "report"
    ran = run_drill(outages.stack, "isolate-primary", report, "--no-up", "--rate", "100")
    assert not journal_of(ran, report).problems
    assert b"may hold writes that the stack lacks" in outages.stack.container("node-1").logs()
    assert_silent(outages)


BLIND_SAMPLER = [("ACL", "SETUSER", "monitor", "off"), ("CLIENT", "KILL", "USER", "monitor")]
"""No further sample is taken, as in the last quarter second before a crash, or at `maxclients`."""
MESSAGE = ("PUBLISH", "news", "x" * 2000)


@pytest.mark.parametrize(
    ("lost", "expected"),
    [([("SET", "lost", "x")], "lacking"), ([("DEL", "shared")], "lacking"), ([], "covered")],
    ids=["a write", "a delete", "nothing"],
)
def test_published_messages_right_before_a_crash_neither_hide_a_loss_nor_count_as_one(create, lost, expected) -> None:
    outages = create("sentinel", replicas=2, persistence=AOF)
    old = first_primary(outages)
    ask_all(outages, old, [*BLIND_SAMPLER, MESSAGE, ("SET", "shared", "x"), MESSAGE, ("WAIT", 2, 0), *CUT_REPLICAS, *lost])
    primary = replace_primary(outages, old)

    assert verdicts(outages) == [expected]
    kept(outages.stack, "merge").ok()
    assert [outages.ask(primary, "EXISTS", key) for key in ("lost", "shared")] == [
        ("SET", "lost", "x") in lost,
        ("DEL", "shared") not in lost,
    ]


def test_a_primary_that_crashes_while_it_cannot_be_sampled_has_lost_nothing(create) -> None:
    outages = create("replication", persistence=AOF)
    ask_all(outages, "node-1", BLIND_SAMPLER)
    for number in range(8):
        ask_all(outages, "node-1", [MESSAGE, ("SET", f"key:{number}", "x"), ("WAIT", 1, 0)])
        outages.await_sample("node-2")
    outages.kill("node-1", "node-2")
    outages.start("node-1")  # A replica that answers now would seem to be newer, and be promoted.
    outages.await_node("node-1", lambda node: node.is_primary)
    outages.start("node-2")
    settle(outages)
    assert outages.kept_nodes() == {"node-2"}
    assert verdicts(outages) == ["covered"]


def test_a_primary_that_hangs_lacks_only_the_request_that_has_waited(create) -> None:
    outages = create("sentinel", replicas=2, persistence=AOF)
    old = first_primary(outages)
    container = outages.stack.container(old)
    with Fleet(outages.access) as fleet:
        link = fleet.links[old]
        link.ask("PING")
        container.pause()
        with contextlib.suppress(Unreachable), link.trying([MESSAGE, MESSAGE, ("SET", "late", "x")]):
            wait_until("a successor", lambda: "" if outages.primaries() else "none", SETTLE_SECONDS)
            container.unpause()
    settle(outages)

    (folder,) = list_kept_files(outages.inventory, outages.data_nodes).folders
    assert (folder.verdict, folder.lacking_bytes) == ("lacking", len(packed("SET", "late", "x")))
