"""A cluster that `init` wrote serves clients that have only its URL, while hosts are replaced."""

import json
import re

import pytest
import yaml
from redis import RedisCluster, RedisError
from redis.exceptions import RedisClusterException

from tests.live.docker_hosts import HOSTS
from tests.live.harness import build_image, fresh_name
from tests.live.new_user import WITHOUT_TIME_LIMITS, new_user, up_on_hosts, wheel_of, with_ssh
from tests.live.ssh_servers import SSH_HOSTS
from tests.waiting import wait_until

COMMAND = "redis-topologies"
ADDED = {"tls": "required", "hosts": SSH_HOSTS, "engine": {"version": "8.0"}, "healing": {"spread": False}}
SECONDS = 60


@pytest.fixture(scope="module")
def user(machines, installation):
    build_image("redis-8.0")
    user, stack = with_ssh(new_user(installation, wheel_of(installation)), machines), fresh_name("shop")
    user.run(COMMAND, "init", stack, "--topology", "cluster")
    with (user.folder / f"{stack}.yaml").open("a") as spec:
        spec.write(yaml.safe_dump(ADDED) + WITHOUT_TIME_LIMITS)
    with up_on_hosts(user, stack):
        yield user


def nodes_on(machines, host):
    return re.findall(r"node-\d-\d", " ".join(machines.names(host, "container")))


def client_of(user):
    """How to open a client with today's URL."""
    url, ca = user.run(COMMAND, "connection", "--url").strip(), json.loads(user.run(COMMAND, "connection", "--json"))["ca"]
    return lambda: RedisCluster.from_url(url, ssl_ca_data=ca, ssl_check_hostname=True, socket_timeout=2, socket_connect_timeout=1)


def count_on_every_shard(client):
    def missing():
        try:
            return "" if all(client.incr(key) for key in "abc") else "no count"
        except (RedisError, RedisClusterException) as error:
            return repr(error)

    wait_until("writes to every shard", missing, SECONDS)


def check_the_commands_work_with_announced_hosts(user):
    count_on_every_shard(client_of(user)())
    for words in ("verify", "drift", "drill run crash-primary", "backup create", "restore --accept-loss", "hosts spread"):
        user.run(COMMAND, *words.split())
    for shards in (5, 3):
        assert "warning: " not in user.run(COMMAND, "up", "--set", f"shards={shards}", "--yes")
        count_on_every_shard(client_of(user)())


def check_the_url_is_enough_after_a_lost_host_is_replaced(user, machines):
    lost = next(host for host in reversed(HOSTS) if "node-1-1" not in nodes_on(machines, host))
    connect, moving = client_of(user), nodes_on(machines, lost)
    with connect() as running:
        count_on_every_shard(running)
        machines.tell("lose", str(list(HOSTS).index(lost) + 1))
        count_on_every_shard(running)
        told = user.run(COMMAND, "hosts", "forget", lost)
        assert all(f"{name} at " in told.partition("new addresses")[2] for name in moving), told
        user.run(COMMAND, "switchover", "--shard", moving[0].split("-")[1], "--to", moving[0])
        count_on_every_shard(running)
    with connect() as started:
        count_on_every_shard(started)
        assert {node.host for node in started.get_nodes()} == {host["address"] for name, host in HOSTS.items() if name != lost}


@pytest.mark.separate(seconds=240)
def test_announced_hosts_serve_through_commands_and_the_loss_of_a_host(user, machines):
    check_the_commands_work_with_announced_hosts(user)
    check_the_url_is_enough_after_a_lost_host_is_replaced(user, machines)
