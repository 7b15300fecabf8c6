"""`kept merge` brings back what a failover has lost, and nothing else."""

import json

import pytest

from tests.live.following import advised_line, follow
from tests.live.harness import Stack, run
from tests.live.ledger import wait_until_durable
from tests.live.lost_writes import (
    AOF,
    LARGE_BYTES,
    PROGRAM,
    RDB,
    REDIS,
    TAG,
    VALKEY,
    ask_all,
    assert_silent,
    fail_over_without,
    first_primary,
    import_slot,
    kept,
    settle,
    stacks_with_data,
    verdicts,
)
from tests.live.outages import SETTLE_SECONDS, Outages
from tests.live.real_modules import modules_image
from tests.waiting import wait_until
from topologies.remedies import Remedy


@pytest.fixture
def create(tmp_path, pytestconfig):
    with stacks_with_data(tmp_path, pytestconfig) as create:
        yield create


ORDERS = [f"order:{number}" for number in range(10)]
SESSIONS = [f"session:{number}" for number in range(1000)]


def merge_report(stack: Stack, code: int, *options: str) -> dict[str, list[str]]:
    """The names of the keys in each list of `kept merge --json` that has any."""
    result = kept(stack, "merge", "--json", *options)
    (folder,) = json.loads((result.failed(code) if code else result.ok()).output)["folders"]
    titles = ("merged", "missing", "overwritten", "deleted", "conflicts")
    return {title: [found["key"] for found in folder[title]] for title in titles if folder[title]}


def rewrite_logs(outages: Outages) -> None:
    for name in outages.data_nodes:
        outages.ask(name, "BGREWRITEAOF")
    settle(outages)


@pytest.mark.parametrize("case", ["as kept", "the live logs are rewritten", "with the verdict of release 0.9"])
def test_lost_orders_come_back_and_logged_out_sessions_do_not(create, case) -> None:
    outages = create("sentinel", replicas=2, persistence=AOF)
    old = first_primary(outages)
    ask_all(outages, old, [*(("SET", key, "x") for key in SESSIONS), ("WAIT", 2, 0)])
    primary = fail_over_without(outages, [("SET", key, "x") for key in ORDERS])
    outages.ask(primary, "DEL", *SESSIONS)
    if case == "the live logs are rewritten":
        rewrite_logs(outages)
    if case == "with the verdict of release 0.9":
        outages.run(old, "cd /data/kept/* && echo lacking 700 > verdict")

    follow(Remedy.MERGE_KEPT, outages.stack.script("status").failed(10), outages.stack.env).ok()
    assert (outages.ask(primary, "EXISTS", *ORDERS), outages.ask(primary, "EXISTS", *SESSIONS)) == (10, 0)
    assert_silent(outages)


@pytest.mark.parametrize("engine", [REDIS, pytest.param(VALKEY, marks=pytest.mark.full)], ids=["redis", "valkey"])
def test_a_key_that_only_the_lost_end_has_written_gets_its_kept_state_and_a_conflict_waits(create, engine) -> None:
    outages = create("sentinel", replicas=2, engine=engine, persistence=AOF)
    stack, old = outages.stack, first_primary(outages)
    strings = ("price", "logout", "both", "reverted", "deleted since", "untouched", "moved", "renamed", "renewed", "large")
    members = [f"member-{number}" for number in range(300)]
    before = [*(("SET", key, "old") for key in strings), ("SADD", "set", *members), ("SET", "ran out", "x", "PX", 3000)]
    ask_all(outages, old, [*before, ("WAIT", 2, 0)])
    lost = [
        ("PERSIST", "ran out"),
        ("SET", "price", "lost"),
        ("DEL", "logout"),
        ("SREM", "set", "member-7"),
        ("MOVE", "moved", 3),
        ("RENAME", "renamed", "new name"),
        ("EXPIREAT", "renewed", 4_000_000_000),
        ("SETRANGE", "large", LARGE_BYTES, "end"),
        ("COPY", "untouched", "copy"),
        ("EVAL", "redis.call('RPUSH', KEYS[1], 'a', 'b') redis.call('LPOP', KEYS[1])", 1, "queue"),
        *(("SET", key, "lost") for key in ("both", "reverted", "deleted since", "lock")),
    ]
    primary = fail_over_without(outages, lost)
    since = [("SET", "both", "live"), ("SET", "reverted", "old"), ("SET", "lock", "live"), ("SET", "untouched", "live")]
    ask_all(outages, primary, [*since, ("DEL", "deleted since", "lock"), ("RPUSH", "names", "price")])
    wait_until("the expiry", lambda: "not yet" if outages.ask(primary, "EXISTS", "ran out") else "", SETTLE_SECONDS)

    conflicts = ["both", "deleted since", "lock", "ran out", "reverted"]
    added = ["copy", "new name", "queue", "moved"]
    changes = {"overwritten": ["large", "price", "renewed", "set"], "deleted": ["logout", "moved", "renamed"]}
    assert merge_report(stack, 0, "--dry-run") == {"missing": added, **changes, "conflicts": conflicts}
    assert outages.ask(primary, "GET", "price") == "old"
    assert merge_report(stack, 10) == {"merged": added, **changes, "conflicts": conflicts}
    values = outages.ask(primary, "MGET", "price", "logout", "copy", "untouched", "renamed", *conflicts)
    assert values == ["lost", None, "old", "live", None, "live", None, None, None, "old"]
    asked = [("SCARD", "set"), ("LRANGE", "queue", 0, -1), ("EXPIRETIME", "renewed"), ("STRLEN", "large"), ("SELECT", 3)]
    found = ask_all(outages, primary, [*asked, ("GET", "moved")])
    assert found == [299, ["b"], 4_000_000_000, LARGE_BYTES + 3, "OK", "old"]
    assert verdicts(outages) == ["conflicts"]

    # A later merge is about the conflicts alone, also when no log shows what has become of the other keys.
    ask_all(outages, primary, [("DEL", "queue"), ("SET", "price", "old")])
    rewrite_logs(outages)
    assert merge_report(stack, 10, "--add-missing") == {
        "merged": ["deleted since", "lock", "ran out"],
        "conflicts": ["both", "reverted"],
    }
    kept(stack, "merge", "--overwrite").failed(64).says("--accept-loss")
    follow(Remedy.MERGE_KEPT, kept(stack, "merge").failed(10), stack.env, having="--overwrite").ok()
    assert outages.ask(primary, "MGET", "both", "reverted", "price", "queue") == ["lost", "lost", "old", None]
    assert_silent(outages)


@pytest.mark.full
def test_a_replica_that_has_stalled_is_promoted_and_the_writes_that_it_lacks_come_back(create) -> None:
    outages = create("cluster", persistence=AOF)
    old = first_primary(outages)
    (replica,) = (node.name for node in outages.inventory.data_nodes if node.shard == 1 and node.name != old)
    orders = [f"{TAG}{key}" for key in ORDERS]
    outages.stack.container(replica).pause()
    more_than_a_socket_holds = ("SET", f"{TAG}large", "x" * LARGE_BYTES)
    ask_all(outages, old, [more_than_a_socket_holds, *(("SET", key, "x") for key in orders)])
    outages.stack.script("status").failed(10).says(replica)
    outages.kill(old)
    outages.stack.container(replica).unpause()

    outages.await_node(replica, lambda node: node.reachable and node.replication.role == "primary")
    outages.start(old)
    settle(outages)
    assert outages.ask(replica, "EXISTS", *orders) == 0
    follow(Remedy.MERGE_KEPT, outages.stack.script("status").failed(10), outages.stack.env).ok()
    assert outages.ask(replica, "EXISTS", *orders) == len(orders)


def test_a_lost_flush_and_a_lost_function_wait_for_a_person(create) -> None:
    outages = create("sentinel", replicas=2, persistence=AOF)
    library = "#!lua name=shop\nredis.register_function('one', function() return 1 end)"
    primary = fail_over_without(outages, [("FUNCTION", "LOAD", library), ("FLUSHDB",), ("SET", "after", "x")])
    kept(outages.stack, "merge").failed(10).says("0 deleted", "31 conflicts", "FUNCTION LOAD")
    assert outages.ask(primary, "DBSIZE") == 30


@pytest.mark.full
def test_lost_writes_of_modules_come_back_and_a_dropped_index_does_not(create) -> None:
    outages = create("sentinel", replicas=2, engine={"image": modules_image()}, persistence=AOF)
    before = (
        *("TS.CREATE raw", "TS.CREATE sums", "TS.CREATERULE raw sums AGGREGATION sum 10", "TS.ADD raw 1 1"),
        *("JSON.SET doc $ [1]", "FT.CREATE dropped PREFIX 1 a: SCHEMA a TEXT", "WAIT 2 0"),
    )
    ask_all(outages, first_primary(outages), [command.split() for command in before])
    lost = ("TS.ADD raw 2 2", "TS.ADD raw 11 4", "JSON.ARRAPPEND doc $ 2", "FT.CREATE new PREFIX 1 b: SCHEMA b TEXT")
    primary = fail_over_without(outages, [command.split() for command in lost])
    outages.ask(primary, "FT.DROPINDEX", "dropped")

    assert merge_report(outages.stack, 0) == {"overwritten": ["doc", "raw", "sums"]}
    afterwards = ("JSON.GET doc", "FT._LIST", "TS.ADD raw 21 8", "TS.ADD raw 31 0", "TS.RANGE sums - +")
    document, indexes, _, _, sums = ask_all(outages, primary, [command.split() for command in afterwards])
    assert (document, indexes, sums[0], sums[-1]) == ("[1,2]", ["new"], [0, "3"], [20, "8"])


def test_values_that_a_rolled_back_disk_has_lost_come_back(create) -> None:
    outages = create("replication", persistence=AOF)
    ask_all(outages, "node-1", [*(("SET", key, "old") for key in SESSIONS), ("WAIT", 1, 0)])
    outages.run("node-1", "mkdir /data/copy && cp -a /data/appendonlydir /data/histories /data/pinned /data/copy")
    ask_all(outages, "node-1", [*(("SET", key, "new") for key in SESSIONS), ("WAIT", 1, 0)])
    outages.kill("node-1", "node-2")
    relink = "ln -f appendonlydir/* pinned/appendonlydir"
    outages.edit_volume("node-1", "/data", f"rm -r appendonlydir histories pinned && mv copy/* . && {relink}")
    outages.start("node-1")
    outages.await_node("node-1", lambda node: node.is_primary)
    outages.start("node-2")
    settle(outages)
    assert outages.ask("node-1", "GET", SESSIONS[0]) == "old"

    follow(Remedy.MERGE_KEPT, outages.stack.script("status").failed(10), outages.stack.env).ok()
    assert set(outages.ask("node-1", "MGET", *SESSIONS)) == {"new"}
    assert_silent(outages)


def test_a_lost_delete_does_not_follow_its_key_to_another_shard(create) -> None:
    """The source of a migration logs a delete for each key that it hands over."""
    outages = create("cluster", engine={"version": "8.8"}, persistence=AOF)
    moved, stays = "{f}moved", f"{TAG}stays"
    ask_all(outages, first_primary(outages), [("SET", moved, "x"), ("SET", stays, "x"), ("WAIT", 1, 0)])
    primary = fail_over_without(outages, [("DEL", moved), ("DEL", stays)])
    other = next(name for name in outages.primaries() if name != primary)
    import_slot(outages, other, moved)

    assert merge_report(outages.stack, 10) == {"deleted": [stays], "conflicts": [moved]}
    assert outages.ask(other, "GET", moved) == "x"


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
    options = []
    if persistence == RDB:
        listed = kept(stack, "merge").failed(10).says("0 missing keys written", "have no log", f"{TAG}hash")
        assert "--add-missing" in advised_line(Remedy.MERGE_KEPT, listed)
        options = ["--add-missing"]
    kept(stack, "merge", "--dry-run", *options).ok().says("3 missing keys would be added", f"{TAG}hash")
    outages.ask(primary, "CONFIG", "SET", "maxmemory", LARGE_BYTES)
    kept(stack, "merge", *options).failed(10).says(f"up --stack {stack.name} --set memory.maxmemory=", "kept discard")
    outages.ask(primary, "CONFIG", "SET", "maxmemory", "128mb")
    assert outages.ask(primary, "EXISTS", f"{TAG}hash") == 0

    (advice,) = status["advice"]
    merge = run([*PROGRAM, *advice["command"].split()[1:], *options, "--json"], stack.env).failed(10)
    (merged,) = json.loads(merge.output)["folders"]
    assert [found["key"] for found in merged["merged"]] == [f"{TAG}expiring", f"{TAG}hash", f"{TAG}large"]
    assert [found["key"] for found in merged["different"]] == [f"{TAG}both"]
    asked = [("GET", "both"), ("HGET", "hash", "field"), ("EXPIRETIME", "expiring"), ("STRLEN", "large")]
    found = [outages.ask(primary, command, f"{TAG}{key}", *more) for command, key, *more in asked]
    assert found == ["live", "value", 4_000_000_000, LARGE_BYTES + 3]
    assert outages.ask(primary, "KEYS", "redis-topologies:*") == []

    conflict = stack.script("status").failed(10).says("conflict with the stack's data")
    follow(Remedy.MERGE_KEPT, conflict, stack.env, having="--dry-run").says(f"{TAG}both")
    follow(Remedy.DISCARD_KEPT, conflict, stack.env).ok()
    assert_silent(outages)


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
    kept(stack, "merge").failed(10).says("0 missing keys written", "1 conflict", "cannot tell")
    merge = (
        kept(stack, "merge", "--add-missing")
        .failed(10)
        .says("1 missing key written and found", "node-2/20260101T000000Z cannot be merged")
    )
    assert outages.ask("node-1", "GET", "lost") == "x"
    mistyped = kept(stack, "discard", "node-2").failed(64)
    follow(Remedy.LIST_KEPT, mistyped, stack.env).failed(10).says("were merged into the stack", "may hold writes", "node-2/2026")
    follow(Remedy.DISCARD_KEPT, merge, stack.env).ok()
    assert verdicts(outages) == ["merged"]
    assert_silent(outages)


def test_of_several_folders_the_newest_wins(create) -> None:
    outages = create("replication", persistence=RDB)
    stack = outages.stack
    for day, value in ((1, "older"), (2, "newer")):
        folder = f"/data/kept/2026010{day}T000000Z"
        outages.ask("node-1", "MSET", "changed", value, "missing", value)
        outages.save("node-1")
        outages.run("node-1", f"mkdir -p {folder} && cp /data/dump.rdb {folder} && touch -d 2026-01-0{day} {folder}/dump.rdb")
    outages.ask("node-1", "SET", "changed", "live")
    outages.ask("node-1", "DEL", "missing")

    conflicts = kept(stack, "merge").failed(10)
    follow(Remedy.MERGE_KEPT, conflicts, stack.env, having="--add-missing").failed(10)
    assert outages.ask("node-1", "MGET", "changed", "missing") == ["live", "newer"]
    refused = kept(stack, "merge", "--overwrite", "--accept-loss").failed(64).says("one folder at a time")
    follow(Remedy.MERGE_KEPT, refused, stack.env).ok()
    follow(Remedy.DISCARD_KEPT, stack.script("status").failed(10), stack.env).ok()
    assert outages.ask("node-1", "MGET", "changed", "missing") == ["newer", "newer"]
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
