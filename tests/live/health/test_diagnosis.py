"""States in which a symptom hides the cause, or the obvious command does harm. Each test follows the advice to its end."""

import contextlib
import json
import subprocess
import threading
import time

import pytest

from tests.explore import disks
from tests.live.following import follow
from tests.live.harness import Stack, deployed_stack, throw_away_stack
from tests.live.ledger import wait_until_durable
from tests.live.migrating import migrate
from tests.live.outages import SETTLE_SECONDS, Outages
from tests.live.sandboxes import running_stack
from tests.waiting import wait_until
from topologies.errors import ExitCode
from topologies.remedies import Remedy
from topologies.servers.node_connections import Fleet
from topologies.servers.server_connection import Refused

REDIS, VALKEY = {"name": "redis", "version": "8.8"}, {"name": "valkey", "version": "9.1"}


def status(stack, code=ExitCode.MISSED):
    result = stack.script("status")
    return result.failed(code) if code else result.ok()


@contextlib.contextmanager
def cut_off(outages: Outages, name: str, *peers: str):
    """Drop the packets between a node and its peers where they arrive, as a broken switch does."""

    def rules(action: str) -> None:
        for receiver, sender in (pair for peer in peers for pair in ((name, peer), (peer, name))):
            enter = ["nsenter", "-n", "-t", str(outages.stack.container(receiver).attrs["State"]["Pid"])]
            subprocess.run(
                [*enter, "iptables", action, "INPUT", "-s", outages.inventory.node(sender).address, "-j", "DROP"], check=True
            )

    rules("-A")
    try:
        yield
    finally:
        rules("-D")


def send(outages: Outages, commands) -> list:
    with Fleet(outages.access) as fleet:
        return fleet.links[outages.primaries()[0]].try_all(list(commands))


def test_a_primary_that_refuses_writes_is_not_ok(tmp_path, pytestconfig):
    with running_stack("refusing", {"topology": "sentinel", "engine": VALKEY}, tmp_path, pytestconfig) as stack:
        outages = Outages(stack)
        assert "overcommit" not in status(stack, ExitCode.OK).text
        with cut_off(outages, "node-1", "node-2", "node-3"):
            wait_until(
                "a refusal", lambda: "" if isinstance(send(outages, [("DEL", "k")])[0], Refused) else "none", SETTLE_SECONDS
            )
            found = json.loads(stack.script("status", "--json").failed(ExitCode.MISSED).output)
            assert "node-1 refuses writes: NOREPLICAS" in " ".join(found["reasons"])
            assert len(found["advice"]) == 1
        stack.wait_healthy(outages.access, SETTLE_SECONDS)
        wait_until("ok", lambda: stack.script("status").code and "not yet", SETTLE_SECONDS)
        assert send(outages, [("DEL", "k")]) == [0]


@pytest.mark.timed
@pytest.mark.parametrize("topology", ["sentinel", pytest.param("replication", marks=pytest.mark.full)])
def test_a_switchover_lets_no_client_wait_for_a_silent_replica(topology, tmp_path, pytestconfig):
    with running_stack("silent", {"topology": topology, "replicas": 2}, tmp_path, pytestconfig) as stack:
        outages, waits, is_done = Outages(stack), [], threading.Event()
        outages.settle()

        def write() -> None:
            with Fleet(outages.access) as fleet:
                while not is_done.wait(0.01):
                    began = time.monotonic()
                    with contextlib.suppress(Exception):  # a demotion ends the connection
                        fleet.links["node-1"].try_all([("INCR", "k")])
                    waits.append(time.monotonic() - began)

        (writer := threading.Thread(target=write)).start()
        try:
            with cut_off(outages, "node-2", "node-1"):
                stack.script("switchover", "--to", "node-2").failed(ExitCode.MISSED).says("node-2 cannot keep up")
                assert max(waits) < 0.5
                stack.script("switchover").says("node-3 is primary")
        finally:
            is_done.set()
            writer.join()
        assert max(waits) < 1.9


@pytest.mark.parametrize(
    ("topology", "engine"),
    [
        pytest.param("replication", REDIS, id="replication-redis"),
        pytest.param("cluster", VALKEY, id="cluster-valkey", marks=pytest.mark.full),
    ],
)
def test_the_newer_copy_is_advised_although_it_has_fewer_keys(topology, engine, tmp_path, pytestconfig):
    spec = {"topology": topology, "replicas": 2, "engine": engine}
    with deployed_stack("newer", spec, tmp_path, pytestconfig) as stack:
        outages = Outages(stack)
        primary, older, newer = (node.name for node in outages.inventory.data_nodes if node.shard == 1)
        send(outages, (("SET", f"{{b}}old:{number}", "x") for number in range(900)))
        wait_until_durable(outages.access)
        stack.container(older).stop()
        send(outages, (("DEL", f"{{b}}old:{number}") for number in range(500)))
        send(outages, (("SET", f"{{b}}new:{number}", "x") for number in range(100)))
        wait_until_durable(outages.access)
        outages.kill(*outages.nodes)
        stack.container(primary).remove()
        stack.remove_volume(outages.inventory.node(primary).volume)

        refusal = follow(Remedy.UP, status(stack, ExitCode.UNREACHABLE), stack.env).failed(ExitCode.MISSED)
        status(stack).says(f"--to {newer}")
        follow(Remedy.TAKEOVER, refusal.says(f"--to {newer}"), stack.env).ok()
        if (left := stack.script("status")).code:  # in a cluster, the blank node has yet to join
            follow(Remedy.UP, left, stack.env).ok()
        wait_until("the copy", lambda: "" if outages.ask(older, "DBSIZE") == 500 else "it differs", SETTLE_SECONDS)
        assert {key.partition(":")[0] for key in outages.ask(newer, "KEYS", "*:99")} == {"{b}new"}


def test_a_takeover_works_without_sentinels_when_the_primary_is_lost(tmp_path, pytestconfig):
    with deployed_stack("alone", {"topology": "sentinel", "replicas": 1, "engine": REDIS}, tmp_path, pytestconfig) as stack:
        outages = Outages(stack)
        assert outages.write("first")
        wait_until_durable(outages.access)
        outages.kill(*outages.nodes)
        outages.start("node-2")
        outages.await_node("node-2", lambda node: node.keys)
        assert "switchover" not in status(stack).text
        stack.script("switchover", "--accept-loss").failed(ExitCode.MISSED).says("no sentinel", "redis-topologies up")

        stack.container("node-1").remove()
        stack.remove_volume(outages.inventory.node("node-1").volume)
        follow(Remedy.TAKEOVER, status(stack), stack.env).ok()
        follow(Remedy.UP, status(stack), stack.env).ok()
        status(stack, ExitCode.OK)
        assert outages.unserved() == set()


def pauses_long(container) -> bool:
    """Docker doubles its pause after each failed start, from 0.1 s."""
    return container.status == "restarting" and container.attrs["RestartCount"] >= 8


def test_a_full_disk_is_named_by_status_and_by_up(tmp_path, pytestconfig):
    spec = {"topology": "replication", "replicas": 1, "engine": REDIS}
    with contextlib.ExitStack() as held:
        stack = held.enter_context(throw_away_stack("full", spec, tmp_path, pytestconfig))
        disks.make_small([volume := f"redis-{stack.name}-node-1-data"])
        held.callback(disks.release, volume)
        stack.up().ok()
        held.callback(lambda: [container.remove(force=True) for container in stack.containers()])
        outages = Outages(stack)
        assert outages.write("first")
        wait_until_durable(outages.access)
        disks.fill(volume)
        status(stack).says("the disk of node-1 is full", "free space")

        outages.kill("node-1")
        advice = status(stack).says("the disk of node-1 is full")
        stack.script("up").failed().says("the disk of node-1 is full", "free space")
        wait_until("a long pause between two starts", lambda: "" if pauses_long(stack.container("node-1")) else "not yet", 120)
        disks.free(volume)
        follow(Remedy.UP, advice, stack.env).ok()
        if (left := stack.script("status")).code:  # without room, the primary could not record what its files hold
            follow(Remedy.MERGE_KEPT, left, stack.env).ok()
        status(stack, ExitCode.OK)
        assert outages.unserved() == set()


@pytest.mark.full
def test_a_refused_downgrade_names_a_way_that_works(tmp_path, pytestconfig):
    with deployed_stack("newest", {"topology": "standalone", "engine": REDIS}, tmp_path, pytestconfig) as stack:
        outages = Outages(stack)
        written = outages.write("first")
        refusal = stack.script("up", "--set", "engine.version=7.0").failed(ExitCode.INVALID)
        older = {"topology": "standalone", "engine": {"version": "7.0"}}
        (tmp_path / "older.yaml").write_text(json.dumps(older))
        target = Stack(f"{stack.name}-2", stack.folder, tmp_path / "older.yaml")
        target.note()
        with contextlib.ExitStack() as held:
            held.callback(target.note_file.unlink)
            held.callback(target.remove)
            target.prepare()
            target.up().ok()
            follow(Remedy.MIGRATE, refusal, stack.env).ok()
            migrate(target, "cut-over").ok()
            assert set(Outages(target).ask("node-1", "KEYS", "*")) == written
