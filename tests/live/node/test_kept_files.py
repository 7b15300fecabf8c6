"""Kept files are a problem exactly when the stack lacks writes of theirs, and `kept merge` brings those back."""

import contextlib
import json
import sys
import threading

import pytest
from redis.crc import key_slot

from tests.drills.drilling import journal_of, run_drill
from tests.live.faults import stop_together
from tests.live.following import follow
from tests.live.harness import Result, Stack, run
from tests.live.ledger import Load, wait_until_durable
from tests.live.outages import SETTLE_SECONDS, SPECS, Outages
from tests.live.sandboxes import running_stack
from tests.waiting import wait_until
from topologies.checks.examination import examine_stack
from topologies.docker.volumes.kept_files import list_kept_files
from topologies.health.observing.observation import observe_stack
from topologies.remedies import Remedy
from topologies.servers.node_connections import Fleet

REDIS, VALKEY = {}, {"name": "valkey", "version": "9.1"}
AOF, RDB = {"policy": "aof"}, {"policy": "rdb"}
TAG = "{b}"
"""Its slot belongs to the first shard."""
LARGE_BYTES = 17 << 20
PROGRAM = (sys.executable, "-m", "topologies.commands")


@pytest.fixture
def create(tmp_path, pytestconfig):
    with contextlib.ExitStack() as held:

        def create(topology: str, **fields) -> Outages:
            spec = SPECS[topology] | {"replicas": 1, "memory": {"maxmemory": "128mb"}} | fields
            outages = Outages(held.enter_context(running_stack("files", spec, tmp_path, pytestconfig)))
            held.callback(lambda: print(outages.logs()))
            outages.write("first")
            settle(outages)
            return outages

        yield create


def kept(stack: Stack, *arguments: str) -> Result:
    return run([*PROGRAM, "kept", *arguments, "--stack", stack.name], stack.env)


def settle(outages: Outages) -> None:
    """Wait until the stack is healthy, and every node has reviewed its files."""
    outages.stack.wait_healthy(outages.access, SETTLE_SECONDS)
    for name in outages.data_nodes:
        outages.await_node(
            name,
            lambda node: not node.unpromotable and not node.info.persistence.rewrite_in_progress and has_reviewed(outages, node),
        )


def has_reviewed(outages: Outages, node) -> bool:
    return node.replication.replication_id in outages.run(node.name, "cat /data/pinned/note || :")


@contextlib.contextmanager
def stopped_watcher(outages: Outages, name: str):
    """The node reviews its files only afterwards, as on a busy machine."""
    watcher = outages.run(name, "cat /tmp/node/watcher")
    outages.run(name, f"kill -STOP {watcher}")
    yield
    outages.run(name, f"kill -CONT {watcher}")


def first_primary(outages: Outages) -> str:
    return next(name for name in outages.primaries() if outages.inventory.node(name).shard == 1)


def verdicts(outages: Outages) -> list[str]:
    return [folder.verdict for folder in list_kept_files(outages.inventory, outages.data_nodes).folders]


def assert_silent(outages: Outages) -> None:
    assert set(verdicts(outages)) <= {"covered", "merged"}
    status = outages.stack.script("status").ok()
    assert "kept" not in status.output, status.told()


def fail_over_without(outages: Outages, commands: list[tuple]) -> str:
    """Let only the primary of shard 1 have these writes, on its disk, and replace it. Returns its successor."""
    old = first_primary(outages)
    outages.ask(old, "ACL", "SETUSER", "replication", "off")
    outages.ask(old, "CLIENT", "KILL", "TYPE", "replica")
    for command in commands:
        outages.ask(old, *command)
    if observe_stack(outages.access).of(old).info.persistence.aof_enabled:
        logs = "cat /data/appendonlydir/*.incr.aof | tail -c 100"
        wait_until("the log", lambda: "" if commands[-1][1] in outages.run(old, logs) else "not written", SETTLE_SECONDS)
        outages.await_sample(old)
    else:
        outages.save(old)
        pinned = "[ /data/dump.rdb -ef /data/pinned/dump.rdb ] || echo not yet"
        wait_until("the link to the snapshot", lambda: outages.run(old, pinned), SETTLE_SECONDS)
    outages.kill(old)
    if outages.inventory.topology == "replication":
        outages.stack.script("switchover", "--accept-loss").ok()
    shard = {node.name for node in outages.inventory.data_nodes if node.shard == 1}
    wait_until("a successor", lambda: "" if shard & set(outages.primaries()) else "none", SETTLE_SECONDS)
    outages.start(old)
    settle(outages)
    if outages.inventory.topology == "replication":  # back to the node that the URL names
        outages.stack.script("switchover").ok()
    return first_primary(outages)


@pytest.mark.parametrize(
    ("topology", "engine", "persistence"),
    [
        pytest.param("sentinel", REDIS, AOF, id="sentinel-redis-aof", marks=pytest.mark.release),
        pytest.param("cluster", VALKEY, AOF, id="cluster-valkey-aof", marks=pytest.mark.full),
        pytest.param("cluster", REDIS, RDB, id="cluster-redis-rdb", marks=pytest.mark.full),
        pytest.param("replication", VALKEY, RDB, id="replication-valkey-rdb", marks=pytest.mark.full),
    ],
)
def test_lost_writes_are_a_problem_until_they_are_merged(create, topology, engine, persistence) -> None:
    outages = create(topology, engine=engine, persistence=persistence)
    stack, members = outages.stack, [f"member-{number}" for number in range(300)]
    outages.ask(first_primary(outages), "SADD", f"{TAG}same", *members)
    outages.stack.wait_healthy(outages.access, SETTLE_SECONDS)
    lost = [
        ("SETRANGE", f"{TAG}large", LARGE_BYTES, "end"),
        ("HSET", f"{TAG}hash", "field", "value"),
        ("SET", f"{TAG}expiring", "x", "EXAT", 4_000_000_000),
        ("SET", f"{TAG}both", "old"),
    ]
    primary = fail_over_without(outages, lost)
    outages.ask(primary, "SET", f"{TAG}both", "live")

    status = json.loads(stack.script("status", "--json").failed(10).output)
    assert [(problem["kind"], "writes that the stack lacks" in problem["text"]) for problem in status["problems"]] == [
        ("kept_files", True)
    ]
    assert verdicts(outages) == ["lacking"]
    kept(stack, "discard").failed(64).says("Nothing was deleted", "--accept-loss")
    kept(stack, "merge", "--dry-run").ok().says("3 missing keys would be added", f"{TAG}hash")
    outages.ask(primary, "CONFIG", "SET", "maxmemory", LARGE_BYTES)
    kept(stack, "merge").failed(10).says(f"up --stack {stack.name} --set memory.maxmemory=", "kept discard")
    outages.ask(primary, "CONFIG", "SET", "maxmemory", "128mb")
    assert outages.ask(primary, "EXISTS", f"{TAG}hash") == 0

    (advice,) = status["advice"]
    (merged,) = json.loads(run([*PROGRAM, *advice["command"].split()[1:], "--json"], stack.env).ok().output)["folders"]
    assert [found["key"] for found in merged["merged"]] == [f"{TAG}expiring", f"{TAG}hash", f"{TAG}large"]
    assert [found["key"] for found in merged["different"]] == [f"{TAG}both"]
    asked = [("GET", "both"), ("HGET", "hash", "field"), ("EXPIRETIME", "expiring"), ("STRLEN", "large")]
    found = [outages.ask(primary, command, f"{TAG}{key}", *more) for command, key, *more in asked]
    assert found == ["live", "value", 4_000_000_000, LARGE_BYTES + 3]
    assert outages.ask(primary, "KEYS", "redis-topologies:*") == []
    assert_silent(outages)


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
    assert folder.verdict == "covered"
    if folder.has_lost_deletes:
        # It was still primary when the key expired, and logged that as a delete. `status` warns of such deletes.
        assert folder.lacking_bytes < 200
        kept(outages.stack, "discard", "--accept-loss").ok()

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


def import_slot(outages: Outages, name: str, key: str) -> None:
    """The server counts the bytes of an atomic migration as those of a replication."""
    slot = key_slot(key.encode())
    outages.ask(name, "CLUSTER", "MIGRATION", "IMPORT", slot, slot)
    outages.await_node(name, lambda node: any(first <= slot <= last for first, last in node.cluster.slots))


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


def test_a_folder_of_release_0_4_waits_for_a_person_and_may_end_within_a_command(create) -> None:
    outages = create("replication", persistence=AOF)
    stack, folder = outages.stack, "/data/kept/20260101T000000Z"
    outages.ask("node-1", "SET", "lost", "x")
    wait_until_durable(outages.access)
    cut = f"for log in {folder}/*/*.incr.aof; do printf '*3\\r\\n$3\\r\\nSE' >> $log; done"
    outages.run("node-1", f"rm -rf {folder} && mkdir -p {folder} && cp -r /data/appendonlydir {folder} && {cut}")
    outages.run("node-2", f"mkdir -p {folder} && echo damaged > {folder}/dump.rdb")
    outages.ask("node-1", "DEL", "lost")

    stack.script("status").failed(10).says("may hold writes that the stack lacks")
    merge = kept(stack, "merge").failed(10).says("1 missing key written and found", "node-2/20260101T000000Z cannot be merged")
    assert outages.ask("node-1", "GET", "lost") == "x"
    mistyped = kept(stack, "discard", "node-2").failed(64)
    follow(Remedy.LIST_KEPT, mistyped, stack.env).failed(10).says("were merged into the stack", "may hold writes", "node-2/2026")
    follow(Remedy.DISCARD_KEPT, merge, stack.env).ok()
    assert verdicts(outages) == ["merged"]
    assert_silent(outages)


def test_a_drill_removes_the_files_with_its_own_lost_writes(create, tmp_path) -> None:
    outages = create("sentinel", replicas=2, persistence=AOF)
    report = tmp_path / "report"
    ran = run_drill(outages.stack, "isolate-primary", report, "--no-up", "--rate", "100")
    assert not journal_of(ran, report).problems
    assert b"may hold writes that the stack lacks" in outages.stack.container("node-1").logs()
    assert_silent(outages)


@pytest.mark.full
def test_a_full_cache_takes_kept_keys_with_consent(create) -> None:
    outages = create("sentinel", memory={"maxmemory": "32mb", "eviction": "allkeys-lru"})
    primary = fail_over_without(outages, [("SETRANGE", "lost", 1 << 20, "end")])
    for number in range(400):
        outages.ask(primary, "SETRANGE", f"filler:{number}", 100_000, "x")
    kept(outages.stack, "merge").failed(10).says("add --accept-loss")
    kept(outages.stack, "merge", "--accept-loss").ok()
    assert outages.ask(primary, "GETRANGE", "lost", -3, -1) == "end"
    assert_silent(outages)
