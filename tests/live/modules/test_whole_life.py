"""Data of the four real modules through a whole life, under writes. Only the modules' own answers judge it."""

import json
import sys
from contextlib import contextmanager
from dataclasses import dataclass

import pytest
import redis

from tests.live.following import follow
from tests.live.harness import Stack, deployed_stack, run, throw_away_stack
from tests.live.ledger import wait_until_durable
from tests.live.migrating import migrate
from tests.live.module_data import ModuleData, fill_slot
from tests.live.outages import SPECS, Outages
from tests.live.real_modules import IMAGE_OF_REDIS_8, modules_image, redis_stack
from tests.live.releases import check_out, replaces_open_containers, up_with
from tests.smoke.checks import HANG_SECONDS, assert_verified
from tests.waiting import wait_until
from topologies.docker.volumes.kept_files import list_kept_files
from topologies.errors import ExitCode
from topologies.remedies import Remedy
from topologies.servers.application_client import application_client
from topologies.servers.node_connections import node_client

TEXT = {"protocol": 2, "decode_responses": True}
CLUSTER = {"topology": "cluster", "replicas": 0, "memory": {"maxmemory": "128mb"}}
TRACKED_KEYS = 300_000
LAST_RELEASE_WITHOUT_RULES = "db58cc28"


@dataclass
class Application:
    """Writes wherever it was pointed last."""

    client: redis.Redis

    def execute_command(self, *command):
        return self.client.execute_command(*command)


def client_of(stack: Stack):
    return application_client(stack.access(), **TEXT)


def ask(client, *commands: str) -> list:
    return [client.execute_command(*command.split()) for command in commands]


def assert_whole(data: ModuleData, client) -> None:
    """Also after every open bucket has closed."""
    assert not data.problems(client)
    data.grow(client, 50)
    assert not data.problems(client)


def move_in(stack: Stack) -> ModuleData:
    with redis_stack("--repl-diskless-sync-delay", "0") as source:
        origin, data = source.client(**TEXT), ModuleData()
        data.create(origin)
        ask(origin, "FT.CREATE early SCHEMA a TEXT")
        application = Application(origin)
        with data.growing(application):
            migrate(stack, "plan", "--from", source.url, password="").ok()
            migrate(stack, "run", "--from", source.url, password="").ok()
            ask(origin, "FT.DROPINDEX early", "FT.CREATE late PREFIX 1 note: SCHEMA text TEXT", "FT.ALIASADD newest late")
            migrate(stack, "cut-over").ok().says("the source refuses writes", "redisgears_2 is not known")
            for command in ("JSON.SET doc:0 $ 1", "TS.ADD other * 1", "BF.ADD seen 0", "FT.DICTADD slang no"):
                with pytest.raises(redis.exceptions.NoPermissionError):
                    ask(origin, command)
            application.client = client_of(stack)
        migrate(stack, "confirm").ok()
    assert sorted(ask(application, "FT._LIST")[0]) == ["docs", "late", "notes"]
    assert ask(application, "FT.SEARCH newest car LIMIT 0 0", "FT.DROPINDEX late") == [[data.steps], "OK"]
    return data


def fail_over_and_merge(stack: Stack, data: ModuleData) -> None:
    """The primary dies with a new family of series and an index, none of which its replica has."""
    outages, client = Outages(stack), client_of(stack)
    [old] = outages.primaries()
    wait_until_durable(outages.access)
    outages.await_node(old, lambda node: node.replication.replication_id in outages.run(old, "cat /data/pinned/note || :"))
    outages.ask(old, "ACL", "SETUSER", "replication", "off")
    outages.ask(old, "CLIENT", "KILL", "TYPE", "replica")
    ask(client, "TS.CREATE lost", "TS.CREATE {lost}:avg", "TS.CREATERULE lost {lost}:avg AGGREGATION avg 10")
    ask(client, "TS.ADD lost 1 2", "JSON.SET lost:doc $ {}", "TOPK.RESERVE lost:top 1", "FT.CREATE lost SCHEMA a TEXT")
    outages.kill(old)
    with data.growing(client):
        wait_until("a successor", lambda: "" if outages.primaries() else "none", HANG_SECONDS)
        outages.start(old)
        wait_until("kept files", lambda: "" if list_kept_files(outages.inventory, [old]).undecided else "none", HANG_SECONDS)
        merge = run([sys.executable, "-m", "topologies.commands", "kept", "merge", "--json", "--stack", stack.name], stack.env)
    [folder] = json.loads(merge.ok().output)["folders"]
    assert [key["key"] for key in folder["merged"]] == ["lost", "lost:doc", "lost:top", "{lost}:avg"]
    assert not {"top", "suggestions", "quantiles"} & {key["key"] for key in folder["different"]}
    answers = ask(client, "TS.ADD lost 2 4", "TS.ADD lost 10 0", "TS.RANGE {lost}:avg - +", "FT.DROPINDEX lost")
    assert answers[2:] == [[[0, "3"]], "OK"]
    stack.wait_healthy(outages.access, HANG_SECONDS)


def next_second(client) -> int:
    """Wait until the next second is over, and return it."""
    moment = client.time()[0] + 1
    wait_until("the next second", lambda: "" if client.time()[0] > moment else "not over", HANG_SECONDS)
    return moment


def await_archive(stack: Stack, moment: int) -> None:
    def archived() -> str:
        code, noted = stack.container("backup-agent").exec_run(["cat", "/backup/archive.json"])
        return "" if code == 0 and (json.loads(noted).get("restorable") or (0, 0))[1] >= moment else "behind"

    wait_until("the archive", archived, HANG_SECONDS)


def return_to_a_moment(stack: Stack, data: ModuleData) -> ModuleData:
    client = client_of(stack)
    then, moment = ModuleData(data.steps), next_second(client)
    with data.growing(client):
        ask(client, "FT.DROPINDEX docs", "FT.DICTDEL slang lol", "TS.DELETERULE raw:{0} sum:{0}")
        await_archive(stack, moment)
    assert "not compared" not in stack.script("restore", "--at", str(moment), "--accept-loss").ok().text
    return then


def restore_into(cluster: Stack, stack: Stack, data: ModuleData) -> ModuleData:
    if not IMAGE_OF_REDIS_8:  # the Search of Redis Stack cannot serve several shards
        ask(client_of(stack), "FT.DROPINDEX docs", "FT.DROPINDEX notes")
    before = data.steps
    with data.growing(client_of(stack)):
        stack.script("backup", "create").ok()
    restored = run([sys.executable, "scripts/restore.py", "--stack", stack.name, "--into", cluster.name], cluster.env)
    assert "not compared" not in restored.ok().text
    then = ModuleData.found_in(client_of(cluster))
    assert then.steps > before
    return then


def grow_and_shrink(cluster: Stack, data: ModuleData) -> None:
    """A client with tracking makes the leaving shard delete its keys gradually, as the modules of Redis 8 do."""
    with data.growing(client_of(cluster)):
        cluster.configure(shards="4")
        cluster.up().ok()
    access, client = cluster.access(), client_of(cluster)
    assert_whole(data, client)
    leaving = access.inventory.data_nodes[-1]
    with node_client(access, leaving) as node:
        tag = next(tag for tag in map(str, range(1000)) if client.get_node_from_key(tag).port == leaving.host_port)
        fill_slot(node, tag, TRACKED_KEYS)
        node.execute_command("CLIENT", "TRACKING", "ON")
        with data.growing(client):
            cluster.configure(shards="3")
            cluster.up().ok()
    assert client_of(cluster).get(f"{{{tag}}}{TRACKED_KEYS}") == str(TRACKED_KEYS)


@pytest.mark.release
@pytest.mark.separate(seconds=180)
def test_the_whole_life(tmp_path, pytestconfig):
    engine = {"engine": {"image": modules_image()}}
    spec = SPECS["sentinel"] | engine | {"replicas": 1, "backup": {"point_in_time": True}, "parameters": {}}
    with deployed_stack("modules", spec, tmp_path, pytestconfig) as stack:
        data = move_in(stack)
        assert_whole(data, client_of(stack))
        fail_over_and_merge(stack, data)
        assert_whole(data, client_of(stack))
        data = return_to_a_moment(stack, data)
        assert_whole(data, client_of(stack))
        with deployed_stack("modules", CLUSTER | engine, tmp_path, pytestconfig) as cluster:
            data = restore_into(cluster, stack, data)
            assert_whole(data, client_of(cluster))
            grow_and_shrink(cluster, data)
            assert_whole(data, client_of(cluster))


@contextmanager
def started_by_an_earlier_release(folder, config):
    (folder / "release").mkdir()
    release = check_out(LAST_RELEASE_WITHOUT_RULES, folder / "release")
    with throw_away_stack("modules", CLUSTER | {"replicas": 1, "engine": {"image": modules_image()}}, folder, config) as cluster:
        up_with(release, cluster)
        data = ModuleData()
        data.create(client_of(cluster))
        yield cluster, data
        assert_whole(data, client_of(cluster))


@pytest.mark.full
def test_up_restarts_nodes_of_an_earlier_release_before_their_series_move(tmp_path, pytestconfig):
    with started_by_an_earlier_release(tmp_path, pytestconfig) as (cluster, data):
        with data.growing(client_of(cluster)):
            cluster.configure(shards="4")
            restart = "is replaced now" if replaces_open_containers() else "restarts for moves that keep compaction rules"
            cluster.up().ok().says("the nodes restart first", restart)
        assert_verified(cluster)
        if IMAGE_OF_REDIS_8:  # its indexes have moved along
            return
        client = client_of(cluster)
        client.execute_command("FT.CREATE", "products", "SCHEMA", "a", "TEXT", target_nodes=client.get_node_from_key("products"))
        cluster.configure(shards="5")
        cluster.preview().failed().says("Search indexes", "products", "was not changed")


@pytest.mark.full
def test_reshard_refuses_nodes_of_an_earlier_release_and_its_advice_works(tmp_path, pytestconfig):
    with started_by_an_earlier_release(tmp_path, pytestconfig) as (cluster, _):
        refusal = cluster.script("reshard", "--weights", "1=0").failed(ExitCode.MISSED)
        refusal.says("would lose their compaction rules")
        follow(Remedy.UP, refusal, cluster.env).ok()
        follow(Remedy.ROLLING_RESTART, refusal, cluster.env).ok()
        cluster.script("reshard", "--weights", "1=0").ok()
