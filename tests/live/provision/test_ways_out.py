"""After a failed or interrupted `up`, the commands for trouble work, and their advice leads back to a healthy stack."""

import contextlib
import json
import os
import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest

from tests.live.following import follow
from tests.live.harness import ROOT, deployed_stack, engine, run
from tests.live.ledger import fill, lost, wait_until_durable
from topologies.errors import ExitCode
from topologies.remedies import Remedy

REDIS, VALKEY = {"name": "redis", "version": "8.8"}, {"name": "valkey", "version": "9.1"}
SECONDS = 120


def command(stack, *words):
    return run([sys.executable, "-m", "topologies.commands", *words], stack.env)


def on_volume(inventory, name, script):
    volumes = {inventory.node(name).volume: {"bind": "/data", "mode": "rw"}}
    options = {"entrypoint": "sh", "volumes": volumes, "network_mode": "none", "remove": True}
    engine().containers.run(inventory.engine.image_id, ["-c", script], **options)


@pytest.mark.parametrize(
    ("server", "restores"),
    [
        pytest.param(REDIS, False, id="redis-own-data"),
        pytest.param(VALKEY, True, id="valkey-backup", marks=pytest.mark.full),
    ],
)
def test_a_stack_whose_nodes_all_stopped_as_replicas_comes_back(server, restores, tmp_path, pytestconfig):
    """Release 0.4.0 could leave such volumes when `down` stopped both nodes at once."""
    spec = {"topology": "replication", "replicas": 1, "engine": server, "tls": "required"}
    with deployed_stack("replicas", spec, tmp_path, pytestconfig) as stack:
        access = stack.access()
        ledger = fill(access, "kept", 200)
        if restores:
            command(stack, "backup", "create", "--stack", stack.name).ok()
        stack.script("down").ok()
        other = access.inventory.node("node-2")
        on_volume(access.inventory, "node-1", f"echo replicaof {other.address} {other.port} >> /data/server.conf")

        refused = stack.script("up").failed(ExitCode.MISSED)

        stack.script("status").failed(ExitCode.MISSED).says("there is no primary")
        stack.script("logs", "node-1").ok().says("Ready to accept connections")
        stack.script("cli", "--node", "node-2", "DBSIZE").ok().says("200")
        stack.script("repair", "--dry-run").says("there is no primary")
        follow(Remedy.TAKEOVER, refused, stack.env).ok()
        if restores:
            stack.script("restore", "--accept-loss").ok().says(f"this replaces the data of stack {stack.name}", "200 keys")
        stack.script("up").ok()
        assert lost(stack.access(), ledger) == []
        stack.script("status").ok()


def session_of(leader):
    """The processes that `leader` has started, and itself."""
    found = []
    for process in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(ProcessLookupError):
            found += [int(process.name)] if os.getsid(int(process.name)) == leader else []
    return found


def close_terminal(process):
    for _ in range(2):  # from the shell, and again when the shell exits
        os.killpg(process.pid, signal.SIGHUP)
        time.sleep(0.05)


def kill_everything(process):
    for pid in session_of(process.pid):
        with contextlib.suppress(ProcessLookupError):
            os.kill(pid, signal.SIGKILL)


def interrupted_replacement(stack, limit, interrupt):
    """Run an `up` that replaces every node, and interrupt it when Docker begins to stop the first."""
    filters = {"event": "kill", "label": f"redis-topologies.stack={stack.name}"}
    words = [sys.executable, "scripts/up.py", "--stack", stack.name, "--set", f"limits.processes={limit}"]
    options = {"cwd": ROOT, "env": stack.env, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT, "text": True}
    with (
        contextlib.closing(engine().events(since=int(time.time()), until=int(time.time()) + SECONDS, filters=filters)) as stops,
        subprocess.Popen(["env", "--default-signal=HUP", *words], **options, start_new_session=True) as process,
    ):
        next(stops)
        interrupt(process)
        return process.communicate(timeout=SECONDS)[0], process.returncode


def deployment(stack):
    (file,) = (stack.folder / "state").glob(f".pulumi/stacks/*/{stack.name}.json")
    return json.loads(file.read_text())["checkpoint"]["latest"]


def test_an_up_that_is_interrupted_while_it_stops_a_node_is_finished_by_the_next(tmp_path, pytestconfig):
    with deployed_stack("hangup", {"topology": "sentinel", "replicas": 1, "engine": REDIS}, tmp_path, pytestconfig) as stack:
        ledger = fill(stack.access(), "kept", 200)
        wait_until_durable(stack.access())
        original = {container.id for container in stack.containers()}

        output, code = interrupted_replacement(stack, 999, close_terminal)
        assert code == ExitCode.INTERRUPTED, output
        assert not deployment(stack).get("pending_operations"), "Pulumi has not finished its step"

        interrupted_replacement(stack, 998, kill_everything)

        stack.script("up").ok()
        access = stack.access()
        assert original.isdisjoint(stack.container(node.name).id for node in access.inventory.nodes)
        assert lost(access, ledger) == []
        stack.script("status").ok()
