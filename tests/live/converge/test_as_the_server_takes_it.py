"""Real stacks with parameters and users that a server clamps, overrides or rewrites: they converge, or are refused at once.

REDIS_CONF_FOLDER may name a folder with further `*.conf` files, such as public ones, and PARAMETER_SEED another sample.
"""

import os
import random
import time
from pathlib import Path

import pytest

from tests.live.engines.parameter_values import PREVENT_START, accepted_values, is_accepted
from tests.live.engines.test_every_parameter import Trials
from tests.live.engines.test_untested_images import stand_in
from tests.live.harness import throw_away_stack
from tests.live.ledger import fill, lost
from tests.live.migrating import PASSWORD, migrate
from tests.live.plain_source import plain_source
from tests.live.releases import check_out, try_up_with
from tests.live.sandboxes import running_stack
from tests.live.stack.test_release_upgrade import RELEASES
from topologies.compose.former_server import server_of_conf
from topologies.errors import ExitCode, InvalidInput
from topologies.health.observing.observation import observe_stack
from topologies.migration.relay import forget_everything
from topologies.servers.key_connection import KeyLink
from topologies.servers.node_connections import Link, node_client
from topologies.servers.replies import items, pairs
from topologies.spec.engine_versions import tested_versions as versions_of
from topologies.spec.server_parameters import parameter_table

pytestmark = [pytest.mark.live, pytest.mark.full]

SMALL = {"memory": {"maxmemory": "64mb"}}
MERGED = "%R~orders:* %W~orders:* +@read +@write +@connection +cluster|slots -flushdb"
TYPICAL_CONF = """
tcp-backlog 511
timeout 300
tcp-keepalive 60
loglevel warning
databases 16
stop-writes-on-bgsave-error no
slave-serve-stale-data no
slave-priority 100
slowlog-max-len 1024
notify-keyspace-events "Ex"
hash-max-ziplist-entries 512
list-max-ziplist-size -2
auto-aof-rewrite-min-size 64mb
hz 10
"""
FORCES_BACKLOG = '[ ! -e /data/forced ] || [ "$1" = --version ] || set -- "$@" --tcp-backlog 100'


def up(stack):
    stack.build_image()
    return stack.script("up", "--yes")


def run_ids(stack):
    return {node.name: node.info.run_id for node in observe_stack(stack.access()).nodes if node.info}


def assert_converges(stack):
    up(stack).ok()
    before = run_ids(stack)
    stack.script("status").ok()
    stack.script("verify").ok()
    up(stack).ok()
    assert run_ids(stack) == before


def channels(stack, user):
    access = stack.access()
    found = set()
    for node in access.inventory.data_nodes:
        with Link(access, node) as link:
            found.add(pairs(link.ask("ACL", "GETUSER", user))["channels"])
    return found


@pytest.mark.may_skip
def test_a_stack_that_release_0_9_could_never_finish_converges(tmp_path, tmp_path_factory, pytestconfig):
    spec = {**SMALL, "topology": "cluster", "shards": 3, "replicas": 0}
    endless = {"parameters": {"databases": 16, "acl-pubsub-default": "allchannels"}, "users": {"orders": MERGED}}
    release = check_out(RELEASES["0.9"], tmp_path_factory.mktemp("release"))
    with throw_away_stack("endless", spec | endless, tmp_path, pytestconfig) as stack:
        stack.build_image()
        try_up_with(release, stack).failed().says("started with another value of databases")
        assert_converges(stack)
        assert channels(stack, "orders") == {"&*"}
        assert channels(stack, "monitor") == channels(stack, "backup") == channels(stack, "replication") == {""}

        before = run_ids(stack)
        stack.write_spec(spec | endless | {"parameters": {"databases": 32, "hz": 1000}})
        up(stack).failed(ExitCode.INVALID).says(
            "was not changed",
            "parameters.databases is 32, but redis 8.8 would use 1 in a cluster",
            "parameters.hz is 1000, but redis 8.8 would use 500;",
        )
        assert run_ids(stack) == before


def test_commands_assume_no_default_and_survive_a_timeout(tmp_path, pytestconfig):
    parameters = {"replica-priority": 50, "timeout": 2, "acl-pubsub-default": "allchannels", "loglevel": "nothing"}
    spec = {**SMALL, "topology": "sentinel", "replicas": 1, "parameters": parameters}
    with throw_away_stack("no-defaults", spec, tmp_path, pytestconfig) as stack:
        assert_converges(stack)
        access = stack.access()
        kept = fill(access, "kept")
        stack.script("switchover", "--to", "node-2").ok()
        stack.script("backup", "create").ok()
        stack.script("digest").ok()
        stack.script("status").ok()
        assert lost(access, kept) == []


def test_a_value_that_a_running_server_cannot_take_gets_a_restart(tmp_path, pytestconfig):
    spec = {**SMALL, "topology": "standalone", "engine": {"version": "8.8"}}
    with throw_away_stack("tracking", spec, tmp_path, pytestconfig) as stack:
        up(stack).ok()
        before = run_ids(stack)
        stack.write_spec(spec | {"parameters": {"key-memory-histograms": "yes"}})
        up(stack).ok()
        assert run_ids(stack) != before
        stack.script("status").ok()


def test_an_idle_connection_keeps_its_database_and_its_transaction(tmp_path, pytestconfig):
    spec = {**SMALL, "topology": "standalone", "tls": "required", "parameters": {"timeout": 1}, "users": {"orders": MERGED}}
    with running_stack("idle", spec, tmp_path, pytestconfig) as stack:
        access = stack.access()
        node = access.inventory.node("node-1")
        with KeyLink(access, node) as link, node_client(access, node) as plain, Link(access, node) as observer:
            link.select(3)
            link.ask("MULTI")
            link.ask("SET", "key", "value")
            plain_id = plain.client_id()
            time.sleep(4)
            assert observer.ask("CLIENT", "LIST", "ID", plain_id) == "", "the server has closed an ordinary connection"
            assert items(link.ask("EXEC")) == [b"OK"]
            assert "db3:keys=1" in observer.ask("INFO", "keyspace")
        stack.script("status").ok()


def test_a_benchmark_survives_a_timeout_while_it_writes_its_keys(tmp_path, pytestconfig):
    spec = {**SMALL, "topology": "standalone", "parameters": {"timeout": 1}}
    with running_stack("slow-fill", spec, tmp_path, pytestconfig) as stack:
        stack.script("benchmark", "--keys", "100000", "--seconds", "1").ok()


def test_a_migration_between_servers_with_a_timeout_survives_a_quiet_time(tmp_path, pytestconfig):
    spec = {**SMALL, "topology": "standalone", "parameters": {"timeout": 1}}
    options = ("--timeout", "1", "--save", "", "--repl-diskless-sync-delay", "3")
    with running_stack("quiet", spec, tmp_path, pytestconfig) as stack, plain_source(*options, password=PASSWORD) as source:
        try:
            source.fill(100)
            migrate(stack, "run", "--from", source.url).ok()
            time.sleep(3)
            source.fill(200)
            migrate(stack, "cut-over").ok()
        finally:
            forget_everything(stack.name)
        access = stack.access()
        with Link(access, access.inventory.node("node-1")) as link:
            assert link.ask("DBSIZE") == 200


def test_a_sandbox_refuses_a_value_that_its_server_clamps(tmp_path):
    spec = {**SMALL, "topology": "standalone", "parameters": {"hz": 1000}}
    with pytest.raises(InvalidInput, match="would use 500"), running_stack("clamped", spec, tmp_path):
        pytest.fail("it has started")


def test_a_restart_that_has_not_helped_is_not_repeated(tmp_path, pytestconfig):
    with stand_in("forcing", FORCES_BACKLOG) as image:
        spec = {**SMALL, "topology": "replication", "replicas": 1, "engine": {"image": image, "version": "8.8"}}
        with throw_away_stack("in-vain", spec, tmp_path, pytestconfig) as stack:
            up(stack).ok()
            for name in ("node-1", "node-2"):
                assert stack.container(name).exec_run(["touch", "/data/forced"]).exit_code == 0
            first = run_ids(stack)
            stack.write_spec(spec | {"parameters": {"tcp-backlog": 600}})
            words = ("node-2 has started with the declared parameters, and has tcp-backlog 100 instead of 600",)
            up(stack).failed(ExitCode.MISSED).says(*words)
            second = run_ids(stack)
            assert [name for name in first if first[name] != second[name]] == ["node-2"]
            up(stack).failed(ExitCode.MISSED).says(*words, "set parameters.tcp-backlog to 100")
            assert run_ids(stack) == second
            stack.write_spec(spec | {"parameters": {"tcp-backlog": 100}})
            up(stack).ok()
            stack.script("status").ok()


@pytest.mark.parametrize(("engine_name", "topology"), [("redis", "sentinel"), ("valkey", "cluster")])
def test_a_seeded_sample_of_values_at_their_limits_converges(engine_name, topology, tmp_path, pytestconfig):
    spec = {**SMALL, "topology": topology, "replicas": 1, "engine": {"name": engine_name, "version": versions_of(engine_name)[0]}}
    values = accepted_values(spec)
    chance = random.Random(os.environ.get("PARAMETER_SEED", "1"))  # noqa: S311 - a repeatable sample
    parameters = {}
    for name in chance.sample(sorted(values.keys() - set(PREVENT_START)), int(os.environ.get("PARAMETER_COUNT", "60"))):
        larger = parameters | {name: chance.choice(values[name])}
        if is_accepted(spec, larger):
            parameters = larger
    trials = Trials(spec)
    trials.run(parameters)
    parameters = {name: value for name, value in parameters.items() if (name, value) not in trials.refused}
    print(parameters)
    with throw_away_stack("sample", spec | {"parameters": parameters}, tmp_path, pytestconfig) as stack:
        assert_converges(stack)


def conf_files():
    folder = os.environ.get("REDIS_CONF_FOLDER")
    return [None, *(sorted(Path(folder).glob("*.conf")) if folder else ())]


@pytest.mark.parametrize("file", conf_files(), ids=lambda file: file.stem if file else "typical")
def test_the_lines_of_a_redis_conf_converge_in_a_cluster(file, tmp_path, pytestconfig):
    """With every line that `check` accepts, also those that `init --from` leaves out because they repeat a default."""
    if file is None:
        file = tmp_path / "redis.conf"
        file.write_text(TYPICAL_CONF)
    server = server_of_conf(file)
    engine = {"name": server.engine, "version": versions_of(server.engine)[0]}
    spec = {**SMALL, "topology": "cluster", "shards": 3, "replicas": 0, "engine": engine}
    aliases = parameter_table(*engine.values()).aliases
    lines = {aliases.get(name, name): " ".join(words) for name, words in server.directives}
    parameters = {name: value for name, value in lines.items() if is_accepted(spec, {name: value})}
    with throw_away_stack("conf", spec | {"parameters": parameters}, tmp_path, pytestconfig) as stack:
        assert_converges(stack)
