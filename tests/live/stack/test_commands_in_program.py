"""What changes or copies a stack works on one that a user's own Pulumi program declares, as on one from a spec file."""

import json
import os
import pty
import secrets
import subprocess
import sys

import pytest

from tests.live.harness import ROOT, engine, run
from tests.live.programs import SECONDS, Program, own_backend, removed_at_the_end

pytestmark = pytest.mark.full

PROGRAM = 'from topologies import Replication\nReplication("cache", replicas=1, memory={"maxmemory": "64mb"})\n'


@pytest.fixture(scope="module")
def stack() -> str:
    return f"t{secrets.token_hex(2)}-dev-cache"


@pytest.fixture(scope="module")
def program(stack, tmp_path_factory):
    folder = tmp_path_factory.mktemp("program")
    runtime = {"name": "python", "options": {"virtualenv": sys.prefix}}
    (folder / "Pulumi.yaml").write_text(json.dumps({"name": stack.partition("-")[0], "runtime": runtime}))
    (folder / "__main__.py").write_text(PROGRAM)
    made = Program(folder, "dev", own_backend(folder) | {"XDG_STATE_HOME": str(folder)})
    with removed_at_the_end([made], stack):
        made.init()
        made.run("redis-topologies", "up", "--project", ".", "--skip-preview")
        made.run("redis-topologies", "cli", "--project", ".", "SET", "kept", "yes")
        yield made
    for volume in engine().volumes.list(filters={"name": f"redis-{stack}-"}):  # those of its backups
        volume.remove()


@pytest.fixture
def command(program, stack):
    """Runs a command in another folder, with nothing but the stack's full name, as messages and alerts advise it."""
    assert program.folder != ROOT
    return lambda line, *more: run(["redis-topologies", *line.split(), "--stack", stack, *more], program.env)


def test_a_field_is_overridden_until_it_is_unset(command):
    command("up --skip-preview --set parameter.hz=20").failed().says("is not a field of a spec")
    command("up --skip-preview --set parameters.hz=20").ok().says("--unset parameters.hz")
    assert command("cli", "CONFIG", "GET", "hz").ok().output.split() == ["hz", "20"]
    command("up --skip-preview --unset parameters.hz").ok()
    assert command("cli", "CONFIG", "GET", "hz").ok().output.split() == ["hz", "10"]


def test_a_passphrase_that_is_not_set_is_typed_at_the_terminal(program):
    env = dict(program.env)
    typed = env.pop("PULUMI_CONFIG_PASSPHRASE")
    ours, theirs = pty.openpty()
    line = ["redis-topologies", "up", "--project", ".", "--yes", "--skip-preview"]
    pipes = {"stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
    with subprocess.Popen(line, cwd=program.folder, env=env, stdin=theirs, start_new_session=True, **pipes) as process:
        assert process.stdout.read(21) == b"Enter your passphrase"
        os.write(ours, f"{typed}\n".encode())
        shown = process.communicate(timeout=SECONDS)[0].decode()
    os.close(ours)
    os.close(theirs)
    assert (process.returncode, "is up" in shown, typed in shown) == (0, True, False), shown


def test_a_backup_is_rehearsed(command):
    command("backup create").ok()
    command("backup rehearse").ok().says("was rehearsed: 1 key")


def test_a_drill_has_pulumi_create_a_lost_node_again(command, tmp_path):
    command("drill run replace-node", "--report", str(tmp_path)).ok()
    command("recover").ok()
    assert command("cli", "GET", "kept").ok().output.strip() == "yes"
