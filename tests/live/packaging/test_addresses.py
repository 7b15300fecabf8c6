"""The addresses of a default cluster, from the installed package, on an engine with a network and a firewall of its own."""

import json
import os
import subprocess
from contextlib import contextmanager

import pytest
from redis import Redis, RedisCluster

from tests.live.harness import build_image, fresh_name
from tests.live.new_user import give_to_user, new_user, wheel_of
from tests.live.other_engine import company_engine, other_engine

COMMAND = "redis-topologies"
IMAGE = "redis-topologies/node:redis-8.0"
HOST, NEIGHBOUR = "192.0.2.1", "192.0.2.2"
ENGINES = {"own": lambda: company_engine([], [IMAGE]), "newer": lambda: other_engine("classic", [IMAGE])}


@pytest.fixture(scope="module", params=["own", pytest.param("newer", marks=pytest.mark.full)])
def shop(request, installation):
    """A user with a cluster, and the client of its engine. The end of the engine removes the stack."""
    build_image("redis-8.0")
    user = new_user(installation, wheel_of(installation))
    spec = user.folder / f"{fresh_name('shop')}.yaml"
    spec.write_text('topology: cluster\nengine: {version: "8.0"}\nmemory: {maxmemory: 64mb}\n')
    give_to_user(spec)
    with ENGINES[request.param]() as engine:
        address = os.environ["DOCKER_HOST"]
        subprocess.run(["chgrp", "docker", address.removeprefix("unix://")], check=True)
        user.env = {**user.env, "DOCKER_HOST": address}
        user.run(COMMAND, "up", spec.name)
        yield user, engine


def sh(script):
    subprocess.run(["sh", "-ec", script], check=True)


@contextmanager
def neighbour(subnet):
    """A second machine on a cable to the engine's, with a route to `subnet`. Yields how it asks a node for PING."""
    with subprocess.Popen(
        ["unshare", "--net", "sh", "-c", "echo; exec cat"], stdin=subprocess.PIPE, stdout=subprocess.PIPE
    ) as other:
        other.stdout.readline()
        there = f"nsenter --net=/proc/{other.pid}/ns/net"
        sh(f"ip link add lan type veth peer name lan netns {other.pid}; ip addr add {HOST}/24 dev lan; ip link set lan up")
        sh(f"{there} ip addr add {NEIGHBOUR}/24 dev lan; {there} ip link set lan up; {there} ip route add {subnet} via {HOST}")

        def ping(host, port):
            talk = f"exec 3<>/dev/tcp/{host}/{port}; echo PING >&3; head -n 1 <&3"
            command = [*there.split(), "timeout", "2", "bash", "-c", talk]
            return subprocess.run(command, capture_output=True, text=True, check=False).stdout

        yield ping


def test_a_neighbour_is_kept_out(shop):
    user, _ = shop
    connection = json.loads(user.run(COMMAND, "connection", "--json"))
    node = connection["inside"]["startup_nodes"][0]
    with neighbour(f"{node[0]}/32") as ping:
        assert ping(*node) == ""
    for options in ((), ("--published",)):
        host, port = json.loads(user.run(COMMAND, "connection", "--json", *options))["host"]["startup_nodes"][0]
        with Redis(host, port, username="app", password=connection["password"]) as client:
            assert client.ping()


def test_every_node_is_in_the_address_map(shop):
    connection = json.loads(shop[0].run(COMMAND, "connection", "--json"))
    assert set(connection["host"]["address_remap"]) == {f"{host}:{port}" for host, port in connection["inside"]["startup_nodes"]}


@pytest.mark.full
def test_an_update_that_changes_the_map_says_so(shop):
    assert "address_remap has changed for node-4-1, node-4-2" in shop[0].run(COMMAND, "up", "--set", "shards=4")


def test_an_application_starts_with_the_printed_url_while_the_first_node_is_down(shop):
    user, engine = shop
    before = user.run(COMMAND, "connection", "--url")
    (first,) = engine.containers.list(filters={"label": "redis-topologies.node=node-1-1"})
    first.stop()
    url = user.run(COMMAND, "connection", "--url")
    assert url != before
    with RedisCluster.from_url(url.strip()) as client:
        assert all(client.set(key, key) for key in "abc")
    user.run(COMMAND, "up")
