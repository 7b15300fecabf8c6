"""Data of the real modules on each way by key, judged by the modules' own answers. What cannot be carried is refused before."""

import contextlib
from contextlib import closing

import pytest
import redis

from tests.live.bare_cluster import bare_cluster
from tests.live.data.bare_servers import as_source, fetch_files, following
from tests.live.harness import fresh_name
from tests.live.migrating import migrate
from tests.live.module_data import ModuleData, fill_slot
from tests.live.plain_source import plain_source
from tests.live.real_modules import MODULES, modules_image, redis_stack
from tests.live.sandboxes import running_stack
from tests.waiting import wait_until
from topologies.data.copy.copy_snapshots import copy_into_stack
from topologies.data.copy.merge import Merge
from topologies.data.copy.module_state import read_search
from topologies.data.copy.target_shards import connect, disconnect, find_targets
from topologies.data.digest import compare
from topologies.data.scratch_content import snapshot_file
from topologies.data.scratch_server import scratch_server
from topologies.data.snapshot_digest import digest_snapshot
from topologies.data.stack_digest import digest_stack
from topologies.docker.containers.node_containers import Containers
from topologies.errors import CheckFailed, ExitCode
from topologies.health.gather import describe_drift
from topologies.migration.relay import forget_everything
from topologies.migration.source_writes import source_writes
from topologies.migration.target import stack_as_target
from topologies.operations.converge.closed_nodes import open_nodes
from topologies.operations.reshard.move_slots import carry_out
from topologies.operations.reshard.proposal import propose
from topologies.servers.application_client import application_client
from topologies.servers.hidden_keys import count_all_keys
from topologies.servers.node_connections import node_client
from topologies.spec.modules.known import load_arguments

TEXT = {"protocol": 2, "decode_responses": True}
READER = "~* +@all -@write -@dangerous"
EVERY_OPTION = (
    "wide ON HASH PREFIX 2 a: b: FILTER @n>1 LANGUAGE german LANGUAGE_FIELD l SCORE 0.5 SCORE_FIELD s PAYLOAD_FIELD p "
    "MAXTEXTFIELDS NOOFFSETS NOFREQS TEMPORARY 9000 STOPWORDS 0 SCHEMA t AS title TEXT NOSTEM WEIGHT 0.25 PHONETIC dm:en "
    "WITHSUFFIXTRIE INDEXEMPTY INDEXMISSING SORTABLE UNF n NUMERIC SORTABLE NOINDEX g GEO s GEOSHAPE FLAT k TAG CASESENSITIVE "
    "v VECTOR HNSW 12 TYPE FLOAT32 DIM 8 DISTANCE_METRIC L2 M 8 EF_CONSTRUCTION 8 EF_RUNTIME 33 "
    "f VECTOR FLAT 6 TYPE FLOAT64 DIM 2 DISTANCE_METRIC COSINE"
)


def run(client, *commands: str) -> list:
    return [client.execute_command(*command.split()) for command in commands]


@pytest.fixture(scope="module")
def replicated(tmp_path_factory):
    engine = {"image": modules_image()}
    spec = {"topology": "replication", "replicas": 1, "engine": engine, "users": {"reader": READER}}
    with running_stack("modules", spec, tmp_path_factory.mktemp("stack")) as stack:
        yield stack


@pytest.fixture
def stack(replicated):
    with application_client(replicated.access(), "admin") as admin:
        admin.flushall()
    yield replicated
    access = replicated.access()
    forget_everything(replicated.name)
    open_nodes(access, Containers(access.inventory), access.inventory.data_nodes)


@pytest.fixture
def app(stack):
    with application_client(stack.access(), **TEXT) as client:
        yield client


@pytest.fixture
def source():
    with redis_stack("--repl-diskless-sync-delay", "0") as server:
        yield server


@pytest.fixture
def data(source):
    data = ModuleData()
    data.create(source.client(**TEXT))
    return data


@contextlib.contextmanager
def cluster(arguments: bool = True, parameters: str = ""):
    """A bare cluster and its client. Without `arguments`, it runs as release 0.5 starts nodes."""
    loads = " ".join(load_arguments(MODULES)).split("--")[1:] if arguments else [f"loadmodule {path}" for path in MODULES]
    with bare_cluster("\n".join((*loads, parameters)), "8.8", "redis", modules_image()) as bare:
        engine = bare.inventory.engine.model_copy(update={"version": "8.8", "image": modules_image(), "modules": MODULES})
        update = {"engine": engine, "parameters": {"data": {**bare.inventory.parameters["data"], "appendonly": "no"}}}
        access = bare.model_copy(update={"inventory": bare.inventory.model_copy(update=update)})
        with application_client(access, **TEXT) as client:
            yield access, client


def saved(source, folder):
    source.client().save()
    return snapshot_file(fetch_files(source.container, folder) / "dump.rdb", "1")


# ---- rights -------------------------------------------------------------------------------------------------------------------


def test_a_category_that_is_denied_covers_the_commands_of_modules(stack, app):
    run(app, "JSON.SET doc $ 1", "FT.CREATE index SCHEMA a TEXT", "FT._LIST", "FT.DROPINDEX index")
    with application_client(stack.access(), "reader", **TEXT) as reader:
        assert run(reader, "JSON.GET doc") == ["1"]
        for command in ("JSON.SET doc $ 2", "TS.ADD t 1 1", "BF.ADD b 1", "FT.CREATE i SCHEMA a TEXT", "FT.DICTADD d word"):
            with pytest.raises(redis.exceptions.NoPermissionError):
                run(reader, command)
    for command in ("timeseries.CLUSTERSET", "FT.CONFIG GET *"):
        with pytest.raises(redis.exceptions.NoPermissionError):
            run(app, command)
    assert not describe_drift(stack.access())
    with application_client(stack.access(), "admin") as admin:
        run(admin, "ACL SETUSER reader +json.set")
        assert "may also run json.set" in str(describe_drift(stack.access()))
        run(admin, "ACL SETUSER reader -json.set")


def test_a_source_refuses_the_writes_of_modules_until_it_is_released(source):
    writes = ("JSON.SET doc $ 1", "TS.ADD t * 1", "BF.ADD b 1", "FT.SUGADD s word 1", "FT.DICTADD d word")
    run(source.client(), "ACL SETUSER shop on >secret -@all (~* +@all)")
    clients = [source.client(), redis.Redis(port=source.port, username="shop", password="secret")]
    with source_writes(as_source(source)) as control:
        users = control.read_users()
        control.refuse_unpausable()
        control.allow({name: [*users[name], *lines] for name, lines in control.read_writers().items()})  # as after a kill
        assert control.read_users() == users
        control.refuse_unpausable()
        control.pause()
        with pytest.raises(redis.exceptions.NoPermissionError):  # it would crash the server now
            run(clients[0], "FT.DICTADD d word")
        control.refuse()
        control.resume()
        for client in clients:
            assert run(client, "JSON.GET doc") == [None]
            for command in writes:
                with pytest.raises(redis.exceptions.NoPermissionError):
                    run(client, command)
        assert not any(control.read_writers().values())
        run(clients[0], "ACL SETUSER default +ts.add")
        assert any(control.read_writers().values())
        control.allow(users)
        assert control.read_users() == users
    run(clients[0], *writes)


# ---- snapshots ----------------------------------------------------------------------------------------------------------------


def test_a_copy_by_key_has_all_data_and_goes_on_compacting(stack, app, source, data, tmp_path):
    origin = source.client(**TEXT)
    run(origin, f"FT.CREATE {EVERY_OPTION}", "FT.ALIASADD 7 wide", "FT.ALIASADD other wide", "FT.DICTADD 12 345 words")
    origin.execute_command("TS.CREATE", "long")
    origin.execute_command("TS.MADD", *(word for time in range(1700) for word in ("long", time, time / 7)))
    run(app, "FT.CREATE own SCHEMA a TEXT", "SET old 1")
    access, files = stack.access(), saved(source, tmp_path)

    result = copy_into_stack(access, [files], replace=True)

    assert (result.comparison.equal, result.comparison.left_out_values) == (True, 0)
    data.grow(app, 60)
    assert not data.problems(app)
    assert sorted(run(app, "FT._LIST")[0]) == ["docs", "notes", "own", "wide"]
    with application_client(access, "admin") as admin:
        admin.save()
    copy = snapshot_file(_dump_of(stack, tmp_path), "copy")
    found = []
    for content in (files, copy):
        with scratch_server(fresh_name("modules"), "search", access.inventory.temporary_engine, content) as server:
            found.append(read_search(server))
    words = [b" ".join(one.indexes[b"wide"].schema.words()).decode() for one in found]
    assert words[0] == words[1]
    assert all(option in words[1] for option in ("TEMPORARY 9000", "PHONETIC dm:en", "EF_RUNTIME 33", "STOPWORDS 0", "FLAT k"))
    assert found[1].aliases == {b"current": b"docs", b"7": b"wide", b"other": b"wide"}
    assert found[1].dictionaries == {b"slang": {b"lol", b"brb"}, b"12": {b"345", b"words"}}


def _dump_of(stack, folder):
    code, dump = stack.container(find_targets(stack.access()).primaries[0]).exec_run(["cat", "/data/dump.rdb"])
    assert code == 0
    (folder / "copy.rdb").write_bytes(dump)
    return folder / "copy.rdb"


@pytest.mark.usefixtures("data")
def test_an_index_of_the_same_name_stays_and_is_reported(stack, app, source, tmp_path):
    run(app, "FT.CREATE notes SCHEMA other TEXT")
    said = []
    copy_into_stack(stack.access(), [saved(source, tmp_path)], replace=True, say=said.append)
    assert [line for line in said if "keeps its own Search index notes" in line]


CHANGES = (
    "TS.DELETERULE raw:{0} sum:{0}", "TS.ALTER raw:{1} LABELS a b", "TS.ADD long 1200 0 ON_DUPLICATE LAST", "TOPK.ADD top a",
    "TDIGEST.ADD quantiles 3", "FT.SUGADD suggestions hello 2 PAYLOAD other", "JSON.SET doc:1 $.step 0",
)  # fmt: skip


def test_equal_keys_have_equal_digests_and_each_change_shows(stack, app, tmp_path):
    ModuleData().create(app)
    app.execute_command("TS.CREATE", "long")
    app.execute_command("TS.MADD", *(word for time in range(1700) for word in ("long", time, time)))
    run(app, "TDIGEST.CREATE empty", "TOPK.RESERVE none 3", "TS.CREATE blank", f"TS.ADD late {2**62} 1", "WAIT 1 5000")
    access = stack.access()
    before = digest_stack(access).total
    assert compare(before, digest_stack(access, before.boundaries_ms, "replica").total).equal
    with application_client(access, "admin") as admin:
        admin.save()
    files = snapshot_file(_dump_of(stack, tmp_path), "1")
    assert compare(
        before, digest_snapshot(files, access.inventory.temporary_engine, fresh_name("modules"), before.boundaries_ms)
    ).equal
    for change in CHANGES:
        run(app, change)
        after = digest_stack(access, before.boundaries_ms).total
        found, before = compare(before, after), after
        assert (found.equal, found.certain) == (False, True), change


def test_a_cluster_refuses_what_it_cannot_hold_and_takes_it_after_the_advice(source, data, tmp_path):
    origin = source.client(**TEXT)
    run(origin, "TS.CREATE a", "TS.CREATE b", "TS.CREATERULE a b AGGREGATION sum 10")
    with cluster() as (access, client):
        client.set("mine", 1)
        for refusal, remedy in (
            ("docs, notes, and the Search of the target has no coordinator", ("FT.DROPINDEX docs", "FT.DROPINDEX notes")),
            ("the series a is compacted into b, and a cluster needs both in one slot", ("RENAME b {a}b",)),
        ):
            with pytest.raises(CheckFailed, match=refusal):
                copy_into_stack(access, [saved(source, tmp_path)], replace=True)
            assert client.get("mine") == "1"
            run(origin, *remedy)
        copy_into_stack(access, [saved(source, tmp_path)], replace=True)
        data.grow(client, 60)
        assert not data.problems(client)
        assert run(client, "TS.ADD a 1 5", "TS.ADD a 11 1", "TS.RANGE {a}b - +")[-1] == [[0, "5"]]


def test_a_merge_links_series_and_adds_what_search_lacks(stack, app, source, data, tmp_path):
    access, files = stack.access(), saved(source, tmp_path)
    copy_into_stack(access, [files], replace=False)
    run(app, "DEL raw:{1} sum:{1} avg:{1} sum:{2} raw:{4}", "TS.INFO raw:{2}", "TS.INFO sum:{4}", "TS.INFO avg:{4}")
    run(app, "FT.DROPINDEX docs", "FT.DICTDEL slang lol")
    shards = find_targets(access)
    targets = connect(access, shards)
    with (
        scratch_server(fresh_name("modules"), "kept", access.inventory.temporary_engine, files) as scratch,
        closing(scratch.connect()) as session,
    ):
        merge = Merge(session, targets, shards)
        added = merge.add(merge.compare(None).missing, may_evict=False).done
        assert list(merge.link_series(added)) == []
        definitions, _ = merge.add_definitions(read_search(scratch), dry_run=False)
    disconnect(targets)
    assert len(added) == 5
    assert definitions == ["FT.CREATE docs", "FT.ALIASADD current", "FT.DICTADD slang"]
    for series in ("raw:{1}", "raw:{2}", "raw:{4}"):
        assert len(app.ts().info(series).rules) == 2
    data.grow(app, 60)
    # A rule that is created again begins its open bucket with the next sample.
    assert {problem.split()[1] for problem in data.problems(app)} <= {"sum:{2}", "sum:{4}", "avg:{4}"}


# ---- migration ----------------------------------------------------------------------------------------------------------------


def test_series_that_are_written_all_the_time_arrive_with_their_compactions(source):
    origin, data = source.client(**TEXT), ModuleData()
    data.create(origin)
    run(origin, "FT.DROPINDEX docs", "FT.DROPINDEX notes")
    source.fill(40_000)
    with cluster() as (access, client), contextlib.ExitStack() as held:
        with data.growing(origin):
            flows = held.enter_context(following(as_source(source), stack_as_target(access), access.inventory.temporary_engine))
            flows.compare()
        run(origin, "TS.CREATE {n}a", "TS.CREATE {n}b", "TS.CREATERULE {n}a {n}b AGGREGATION sum 1", "TOPK.ADD top z")
        flows.reach([source.offset()], 30)
        # Not repeatable, so the series is copied again. It is gone by then, and only its destination has the bucket.
        run(origin, "TS.ADD {n}a 1 5", "TS.INCRBY {n}a 1", "DEL {n}a")
        flows.reach([source.offset()], 30)
        assert flows.compare().comparisons[-1].left_out_values == 0
        assert run(client, "TS.RANGE {n}b - +") == [[[1, "5"]]]
        assert run(client, "TOPK.LIST top WITHCOUNT") == [["a", 9, "b", 5, "c", 2]]
        data.grow(client, 60)
        assert not data.problems(client)
        run(origin, "FT.CREATE late SCHEMA a TEXT")
        with pytest.raises(CheckFailed, match="no coordinator"):
            flows.reach([source.offset()], 30)


AGGREGATIONS = ("avg", "sum", "min", "max", "range", "count", "first", "last", "std.p", "var.s", "twa")


def write_awkwardly(client, start: int) -> None:
    """The same writes give the same answers, except for `busy`, a Top-K whose counters decay at random."""
    for step in range(start, start + 25):
        client.execute_command("TS.ADD", b"\xff\0series", step * 3, step**2 / 7)
        client.execute_command("JSON.SET", f"float:{step}", "$", f'{{"a":{step / 7e5},"b":{2**63 + step},"c":"\\u0000é"}}')
        run(
            client,
            f"CF.ADD cuckoo {step}",
            f"CF.DEL cuckoo {step - 9}",
            f"BF.ADD bloom {step}",
            f"TOPK.ADD busy {step} a {step}x",
        )
        run(client, f"CMS.INCRBY part {step} 1", "CMS.MERGE whole 1 part", f"TDIGEST.ADD some {step}", "TDIGEST.MERGE all 1 some")
        run(
            client,
            f"FT.SUGADD words Wört{step} 0.1 PAYLOAD {step}",
            f"FT.SUGDEL words Wört{step - 9}",
            "FT.SUGADD words w 1 INCR",
        )


def awkward_answers(client) -> list:
    questions = (
        *(f"TS.RANGE by:{aggregation} - + LATEST" for aggregation in AGGREGATIONS), "JSON.MGET float:1 float:30 float:60 $",
        "CF.INFO cuckoo", "BF.INFO bloom", "CMS.QUERY whole 1 30", "TDIGEST.MAX all", "TS.QUERYINDEX a=b", "PEXPIRETIME by:sum",
    )  # fmt: skip
    return [*run(client, *questions), sorted(run(client, "FT.SUGGET words w MAX 99 WITHSCORES WITHPAYLOADS")[0], key=str)]


def test_awkward_keys_answer_as_at_the_source_and_go_on_alike(stack, source):
    access, origin, series = stack.access(), source.client(protocol=2), b"\xff\0series"
    origin.execute_command("TS.CREATE", series, "RETENTION", 10, "UNCOMPRESSED", "CHUNK_SIZE", 48, "LABELS", "a", "b")
    for aggregation in AGGREGATIONS:
        origin.execute_command("TS.CREATE", f"by:{aggregation}")
        origin.execute_command("TS.CREATERULE", series, f"by:{aggregation}", "AGGREGATION", aggregation, 40, 5)
    run(origin, "CF.RESERVE cuckoo 4", "BF.RESERVE bloom 0.01 4", "TOPK.RESERVE busy 2 2 2 0.9", "EXPIRE by:sum 9000")
    run(origin, "CMS.INITBYDIM part 50 2", "CMS.INITBYDIM whole 50 2", "TDIGEST.CREATE some")
    write_awkwardly(origin, 0)
    with following(as_source(source), stack_as_target(access), access.inventory.temporary_engine) as flows:
        write_awkwardly(origin, 25)
        flows.reach([source.offset()], 30)
        assert {one.left_out_values for one in flows.compare().comparisons} == {0}
    with application_client(access, protocol=2) as client:
        for side in (origin, client):
            write_awkwardly(side, 50)
        assert awkward_answers(client) == awkward_answers(origin)


def test_a_source_without_psync_arrives_with_rules_and_indexes(stack, app, source):
    origin, data = source.client(**TEXT), ModuleData()
    data.create(origin, steps=40)
    run(origin, "ACL SETUSER default -psync -sync", "CONFIG SET notify-keyspace-events KA", "FT.CREATE gone SCHEMA a TEXT")
    migrate(stack, "plan", "--from", source.url, password="").ok().says("aliases and dictionaries", "open bucket")
    with data.growing(origin):
        migrate(stack, "run", "--from", source.url, password="").ok().says("reading its keys instead")
    data.grow(origin, (10 - data.steps) % 50)  # the short series still have all samples of their open buckets
    run(origin, "FT.DROPINDEX gone", "FT.CREATE late SCHEMA a TEXT")
    migrate(stack, "cut-over").ok().says("aliases and dictionaries")
    assert sorted(run(app, "FT._LIST")[0]) == ["docs", "late", "notes"]
    data.grow(app, 60)
    assert [problem.split(":")[0] for problem in data.problems(app)] == ["FT.SEARCH current @name", "FT.DICTDUMP"]


@pytest.mark.usefixtures("data")
def test_a_login_that_may_not_list_indexes_is_told_that_none_is_copied(stack, app, source):
    run(source.client(), "ACL SETUSER default -psync -sync -ft._list", "CONFIG SET notify-keyspace-events KA")
    migrate(stack, "run", "--from", source.url, password="").ok()
    migrate(stack, "cut-over").ok().says("may not run FT._LIST")
    assert run(app, "FT._LIST", "EXISTS doc:1") == [[], 1]


def test_the_way_back_keeps_the_rules_and_indexes_of_the_source(stack, app):
    loads = [word for path in MODULES for word in ("--loadmodule", path)]
    with plain_source("--dir", "/tmp", *loads, image="redis-8.8", derived=modules_image()) as source:  # noqa: S108
        origin, data = source.client(**TEXT), ModuleData()
        data.create(origin)
        run(origin, "TS.INCRBY counter 1")
        migrate(stack, "run", "--from", source.url, password="").ok().says("RedisTimeSeries#2109")
        migrate(stack, "cut-over").ok()
        run(app, "FT.CREATE new SCHEMA a TEXT", "FT.ALIASADD newest new")
        data.grow(app, 33)
        migrate(stack, "back").ok()
        data.grow(origin, 60)
        assert not data.problems(origin)
        assert run(origin, "FT.SEARCH newest none") == [[0]]


def test_plan_and_run_refuse_a_source_whose_module_has_other_settings(stack):
    with redis_stack(time_series="DUPLICATE_POLICY LAST COMPACTION_POLICY max:1M:1h;min:1m:1h") as source:
        run(source.client(), "TS.ADD series 1 1")
        for command in ("plan", "run"):
            result = migrate(stack, command, "--from", source.url, password="")
            result.failed(ExitCode.MISSED).says("timeseries DUPLICATE_POLICY LAST COMPACTION_POLICY max:1M:1h;min:1m:1h")


# ---- slots --------------------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("method", ["redis", "keys"])
def test_slots_move_with_their_compactions_under_writes(method):
    with cluster() as (access, client):
        data = ModuleData()
        data.create(client)
        client.mset({f"{{3}}filler:{number}": 1 for number in range(2000)})
        first, second, _ = find_targets(access).primaries
        with data.growing(client):
            for emptied in (first, second):
                carry_out(access, propose(access, {emptied: 0.0}, method=method), report=print)
        data.grow(client, 60)
        assert not data.problems(client)


def test_a_move_that_would_lose_rules_or_an_index_is_refused():
    with cluster(arguments=False) as (access, client):
        owner = find_targets(access).node_of(b"a")
        assert not propose(access, {owner: 0.0}).problems
        with node_client(access, access.inventory.node(owner)) as node:
            run(
                node, "TS.CREATE {a}1", "TS.CREATE {a}2", "TS.CREATERULE {a}1 {a}2 AGGREGATION sum 9", "FT.CREATE a SCHEMA t TEXT"
            )
        with pytest.raises(CheckFailed, match=r"(?s)lacks the Search indexes a, .*lose their compaction rules"):
            carry_out(access, propose(access, {owner: 0.0}))
        assert client.ts().info("{a}1").rules


def test_keys_that_a_server_is_still_deleting_are_not_misplaced():
    with cluster() as (access, client):
        shards = find_targets(access)
        source, target = shards.node_of(b"a"), shards.node_of(b"b")
        slot = redis.crc.key_slot(b"a")
        with node_client(access, access.inventory.node(source)) as old, node_client(access, access.inventory.node(target)) as new:
            fill_slot(old, "a", 300_000)
            tracking = old.connection_pool.get_connection()
            tracking.send_command("CLIENT", "TRACKING", "ON")

            def trimming():
                return old.execute_command("CLUSTER INFO")["cluster_slot_migration_active_trim_running"]

            new.execute_command("CLUSTER", "MIGRATION", "IMPORT", slot, slot)
            wait_until("the trim", lambda: "" if int(trimming()) else "not begun", 60)
            assert slot not in count_all_keys(access, source)
            carry_out(access, propose(access, placement={slot: source}), report=print)
            carry_out(access, propose(access, placement={slot: target}), report=print)
            assert (old.dbsize(), int(trimming())) == (0, 0)
        assert client.get("{a}300000") == "300000"
