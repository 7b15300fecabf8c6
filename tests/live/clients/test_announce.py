"""A cluster with `network.announce` serves unmodified clients on the host."""

import json
import subprocess
from dataclasses import replace

import pytest
from redis.cluster import RedisCluster

from tests.drills.drilling import run_drill
from tests.live.faults import roles
from tests.live.harness import throw_away_stack
from tests.live.ledger import Load, fill, lost
from tests.live.migrating import migrate
from tests.live.plain_source import plain_source
from tests.live.receivers import bridge_address
from tests.smoke.checks import HANG_SECONDS
from tests.waiting import wait_until
from topologies.docker.containers import owned_objects
from topologies.docker.containers.container import ContainerDescription, run_command
from topologies.servers.node_connections import Link

pytestmark = [pytest.mark.live, pytest.mark.full]

SPEC = {
    "topology": "cluster", "tls": "required", "network": {"announce": "localhost"}, "password_only_login": True,
    "memory": {"maxmemory": "64mb"}, "cluster": {"node_timeout_seconds": 2},
}  # fmt: skip
KEYS = ("a", "b", "c")
"""One on each of three shards."""


@pytest.fixture(scope="module")
def stack(tmp_path_factory, pytestconfig):
    with throw_away_stack("announce", SPEC, tmp_path_factory.mktemp("announce"), pytestconfig) as made:
        made.up().ok().says("only programs on the Docker host can follow")
        yield made


def assert_serves(stack, name):
    """redis-py reaches every shard with the URL alone, and checks the name in each certificate."""
    connection = stack.outputs()["connection"]
    options = {"ssl_ca_data": connection["ca"], "ssl_check_hostname": True} if "ca" in connection else {}
    with RedisCluster.from_url(connection["host"]["url"], **options) as client:
        assert {node.host for node in client.get_nodes()} <= {name, "127.0.0.1"}  # redis-py resolves localhost itself
        assert all(client.set(f"key:{number}", number) for number in range(50))
        assert client.ping(target_nodes=RedisCluster.ALL_NODES)


def cli(stack, host, **place):
    """What `redis-cli -c` answers to a write on each shard, from a container with this network and these host names."""
    connection, inventory = stack.outputs()["connection"], stack.access().inventory
    labels = owned_objects.labels("client", stack.name)
    description = replace(ContainerDescription(image=inventory.engine.image_id, command=["sh"], labels=labels), **place)
    command = f"redis-cli -c --tls --cacert /tmp/ca.crt --user app -h {host} -p {inventory.nodes[0].tls_port}"
    script = [f"export REDISCLI_AUTH={connection['password']}", f"echo '{connection['ca']}' > /tmp/ca.crt"]
    script += [f"{command} SET {key} 1 </dev/null" for key in KEYS]
    done = subprocess.run(
        run_command(description), input="\n".join(script), capture_output=True, text=True, timeout=60, check=False
    )
    return (done.stdout + done.stderr).split()


def test_unmodified_clients_on_the_host_reach_every_shard(stack):
    assert_serves(stack, "localhost")
    assert cli(stack, "localhost", network="host") == ["OK"] * len(KEYS)


def test_it_verifies(stack):
    stack.script("verify").ok()


def test_a_stopped_primary_hands_over_and_comes_back_as_a_replica(stack):
    access = stack.access()
    primary, replica = sorted(("node-1-1", "node-1-2"), key=roles(access).get)
    container = stack.container(primary)
    container.restart()
    assert b"handed over" in container.logs()
    stack.wait_healthy(access, HANG_SECONDS)
    assert roles(access)[replica] == "primary"
    with Link(access, access.inventory.node(primary)) as link:  # the login with a password alone returns a moment after the data
        wait_until("the login", lambda: "off" if "user default off" in str(link.ask("ACL", "LIST")) else "", HANG_SECONDS)
    assert_serves(stack, "localhost")


def test_a_drill_loses_nothing(stack, tmp_path):
    run_drill(stack, "crash-primary", tmp_path).ok()


def test_a_backup_is_restored(stack):
    access = stack.access()
    ledger = fill(access, "kept", 200)
    backup = json.loads(stack.script("backup", "create", "--json").ok().output)
    stack.script("restore", "--backup", backup["id"], "--accept-loss").ok()
    assert lost(access, ledger) == []
    assert_serves(stack, "localhost")


def test_shards_come_and_go_under_load(stack):
    for shards in ("4", "3"):
        stack.configure(shards=shards)
        with Load(stack.access(), f"shards-{shards}", writers=1, pause=0.05) as load:
            stack.up().ok()
        assert lost(stack.access(), load.ledger) == []
        assert_serves(stack, "localhost")


def test_a_running_redis_moves_in(stack):
    with plain_source() as source:
        source.fill(500)
        migrate(stack, "run", "--from", source.url, "--accept-loss", password="").ok()
        assert json.loads(migrate(stack, "cut-over", "--json", password="").ok().output)["keys"] == 500
        migrate(stack, "confirm", password="").ok()
    assert_serves(stack, "localhost")


def test_another_name_replaces_no_node_and_removing_it_needs_the_stack_down(make):
    stack = make(SPEC)
    before = stack.container("node-2-1").id
    stack.configure(**{"network.announce": "redis.example.com"})
    stack.up().ok()
    assert stack.container("node-2-1").id == before
    assert cli(stack, "redis.example.com", network="host", extra_hosts={"redis.example.com": "127.0.0.1"}) == ["OK"] * len(KEYS)

    ledger = fill(stack.access(), "last", 200)
    stack.configure(**{"network.announce": "null"})
    stack.up().failed().says("cannot change while it is up")
    stack.script("down").ok()
    stack.up().ok()
    assert lost(stack.access(), ledger) == []
    assert {node.port for node in stack.access().inventory.nodes} == {6380}


def test_a_name_that_resolves_on_both_sides_serves_both(tmp_path, pytestconfig):
    address, name = bridge_address(), "redis.example.com"
    spec = {**SPEC, "replicas": 0, "engine": {"version": "7.0"}, "network": {"announce": name, "address": address}}
    with throw_away_stack("both-sides", spec, tmp_path, pytestconfig) as stack:
        stack.up().ok()
        for network in ("host", stack.access().inventory.network.name):
            assert cli(stack, name, network=network, extra_hosts={name: address}) == ["OK"] * len(KEYS)


def test_valkey_gets_tls_with_temporary_replicas_and_then_another_shard(tmp_path, pytestconfig):
    spec = {**SPEC, "tls": "off", "engine": {"name": "valkey", "version": "9.1"}, "change": {"surge": True}}
    with throw_away_stack("announce-valkey", spec, tmp_path, pytestconfig) as stack:
        stack.up().ok()
        assert_serves(stack, "localhost")
        ledger = fill(stack.access(), "kept", 200)
        for change in ({"tls": "preferred"}, {"shards": "4"}):
            stack.configure(**change)
            stack.up().ok()
            assert_serves(stack, "localhost")
        assert lost(stack.access(), ledger) == []
