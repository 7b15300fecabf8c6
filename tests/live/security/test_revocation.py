"""When a grace period ends, the nodes revoke the old password and close its connections, although no command runs."""

import signal
import subprocess
import sys
import time
from contextlib import suppress

import redis

from tests.live.harness import ROOT, throw_away_stack
from tests.live.lifecycle import UP_SECONDS
from tests.smoke.checks import HANG_SECONDS, assert_verified
from tests.waiting import wait_until
from topologies.servers.connect import open_client
from topologies.servers.node_connections import Fleet, endpoint
from topologies.servers.probe_login import accepts_login
from topologies.servers.replies import info_fields, text

SMALL = {"memory": {"maxmemory": "64mb"}, "replication": {"backlog": "8mb"}}
OLD, NEW = "the first password of the shop", "the second password of the shop"


def accepting(inventory, user, password, nodes=None):
    return {node.name for node in nodes or inventory.nodes if accepts_login(endpoint(node), user, password, inventory.ca)}


def log_in(inventory, node, user, password):
    """A connection that is not opened again."""
    connection = open_client(endpoint(node), user, password, ca=inventory.ca).connection_pool.make_connection()
    connection.connect()
    return connection


def is_open(connection):
    with suppress(redis.ConnectionError):
        return connection.is_connected and not connection.can_read()
    return False


def await_closed(connections):
    def still_open():
        return ", ".join(str(name) for name, connection in connections.items() if is_open(connection))

    wait_until("the end of the connections", still_open, HANG_SECONDS, 0.5)


def await_deadline(inventory):
    (deadline,) = inventory.logins["app"].expires.values()
    assert time.time() < deadline.timestamp(), "the grace period was too short for the steps of this test"
    time.sleep(deadline.timestamp() - time.time())


def resynchronisations(access):
    with Fleet(access, access.inventory.data_nodes) as fleet:
        stats = fleet.each(lambda link: info_fields(text(link.ask("INFO", "stats"))))
    return {name: (fields["sync_full"], fields["sync_partial_ok"]) for name, fields in stats.items()}


def test_an_own_password_ends_on_time_and_no_restart_brings_it_back(tmp_path, pytestconfig):
    file = tmp_path / "app.password"
    file.write_text(OLD)
    spec = {"topology": "sentinel", "replicas": 1, "password_only_login": True, "rotation": {"grace": "60s"}, **SMALL}
    with throw_away_stack("revoke", {**spec, "passwords": {"app": {"file": str(file)}}}, tmp_path, pytestconfig) as stack:
        stack.up().ok()
        file.write_text(NEW)
        stack.up().ok()
        inventory = stack.access().inventory
        everybody = {node.name for node in inventory.nodes}
        stack.container("sentinel-2").restart()
        stack.container("node-2").restart()
        stack.wait_healthy(stack.access(), UP_SECONDS)
        assert accepting(inventory, "app", OLD) == everybody
        connections = {(node.name, "app"): log_in(inventory, node, "app", OLD) for node in inventory.nodes}
        connections["node-1", "default"] = log_in(inventory, inventory.node("node-1"), "default", OLD)
        other_user = log_in(inventory, inventory.node("node-1"), "monitor", stack.access().credentials.password("monitor"))
        application = redis.Redis(*endpoint(inventory.node("node-1")), username="app", password=NEW)
        application.set("key", 1)

        await_deadline(inventory)
        await_closed(connections)
        for user in ("app", "default"):
            assert accepting(inventory, user, OLD) == set()
            assert accepting(inventory, user, NEW) == everybody
        assert application.get("key") == b"1"
        assert is_open(other_user)

        for name in ("node-2", "sentinel-1"):
            stack.container(name).restart()
        stack.wait_healthy(stack.access(), UP_SECONDS)
        assert accepting(inventory, "app", OLD) == accepting(inventory, "default", OLD) == set()
        assert b"revoked" not in stack.container("sentinel-1").logs().rpartition(b"stopped with status")[2], "it never had it"
        stack.script("drift").ok()
        assert_verified(stack)

        later = log_in(inventory, inventory.node("node-1"), "app", NEW)
        stack.up().ok()
        assert is_open(later), "connections are closed once"

        file.write_text(OLD)
        stack.up().ok()
        assert accepting(inventory, "app", OLD) == everybody, "a revoked password can be chosen again"
        stack.script("rotate", "passwords", "--user", "app", "--grace", "0s").ok()
        assert not is_open(later)
        assert accepting(inventory, "app", NEW) == set()


def test_the_nodes_end_a_rotation_that_was_killed_and_keep_their_own_links(make):
    engine = {"name": "valkey", "version": "9.1"}
    stack = make({"topology": "replication", "replicas": 1, "tls": "required", "engine": engine, **SMALL})
    former = stack.access()
    old = {user: former.credentials.password(user) for user in former.inventory.users["data"]}
    node = former.inventory.node("node-1")
    connections = {user: log_in(former.inventory, node, user, old[user]) for user in ("app", "admin", "monitor", "backup")}
    before = resynchronisations(former)

    command = [sys.executable, "scripts/rotate.py", "--stack", stack.name, "passwords", "--grace", "30s"]
    with subprocess.Popen(command, cwd=ROOT, env=stack.env, stderr=subprocess.PIPE, text=True) as rotation:
        said = next(line for line in rotation.stderr if "valid until" in line)
        rotation.send_signal(signal.SIGKILL)
    access = stack.access()
    (deadline,) = access.inventory.logins["app"].expires.values()
    assert f"{deadline:%H:%M:%S}" in said
    assert all(map(is_open, connections.values()))

    await_deadline(access.inventory)
    await_closed(connections)
    for user, password in old.items():
        assert accepting(access.inventory, user, password) == set(), user
    assert resynchronisations(access) == before
    stack.script("status").ok()
    stack.script("rotate", "--if-due").ok()
    assert "not finished" not in stack.script("status").ok().text
