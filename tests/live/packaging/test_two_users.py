"""Two projects and two users of the installed package on one Docker engine: nobody destroys what they do not mean."""

import json
import os
import re
import subprocess
from contextlib import contextmanager
from dataclasses import replace
from pathlib import Path

import pytest

from tests.live.harness import engine, fresh_name
from tests.live.new_user import give_to_user, new_user, wheel_of
from tests.live.programs import SECONDS, remove_components
from topologies.errors import ExitCode

COMMAND = "redis-topologies"


@contextmanager
def stack_name():
    stack = fresh_name("mine")
    try:
        yield stack
    finally:
        remove_components(stack)


@pytest.fixture(scope="module")
def name():
    with stack_name() as stack:
        yield stack


@pytest.fixture
def own_name():
    with stack_name() as stack:
        yield stack


@pytest.fixture(scope="module")
def first(installation, name):
    return creator_of(installation, name)


def creator_of(installation, name):
    """The user who has created the stack, in the folder of its spec. The stack has one key."""
    user = in_project(new_user(installation, wheel_of(installation)), "shop", name)
    assert "would start node-1" in user.run(COMMAND, "up", f"{name}.yaml", "--dry-run")
    assert name not in user.run(COMMAND, "ls")
    user.run(COMMAND, "up", f"{name}.yaml")
    user.run(COMMAND, "cli", "SET", "order", "1")
    return user


def in_project(user, project, stack):
    folder = Path(user.env["HOME"], project)
    folder.mkdir(exist_ok=True)
    (folder / f"{stack}.yaml").write_text("topology: standalone\n")
    give_to_user(folder)
    return replace(user, folder=folder)


def with_empty_state(user, state, stack, **variables):
    """As under sudo or cron, or on a colleague's machine."""
    return replace(in_project(user, state, stack), env={**user.env, "XDG_STATE_HOME": f"{user.env['HOME']}/{state}", **variables})


def refused(user, code, *arguments):
    done = user.attempt(COMMAND, *arguments)
    assert done.returncode == code, done
    return " ".join(done.stderr.split())


def at_terminal(user, answer, *arguments):
    """Returns the exit code, and what the terminal has shown."""
    window, terminal = os.openpty()
    with os.fdopen(window, "r+b", 0) as screen, os.fdopen(terminal, "r+b", 0) as streams:
        screen.write(f"{answer}\n".encode())
        options = {"cwd": user.folder, "env": user.env, "stdin": streams, "stdout": streams, "stderr": streams, **user.process}
        code = subprocess.run([COMMAND, *arguments], **options, timeout=SECONDS, check=False).returncode
        os.set_blocking(window, False)
        return code, " ".join(screen.read().decode().split())


def nodes(stack):
    found = engine().containers.list(filters={"label": f"redis-topologies.stack={stack}"})
    return {container.id: container.attrs["State"]["StartedAt"] for container in found}


def test_a_second_project_cannot_delete_the_data_of_the_first(first, name):
    second = in_project(first, "blog", name)
    for named in ((), ("--stack", name)):
        assert f"belongs to the spec {first.folder}" in refused(second, ExitCode.USAGE, "down", "--data", "delete", *named)
    assert f"belongs to the spec {first.folder}" in second.attempt(COMMAND, "status").stderr
    assert first.run(COMMAND, "cli", "GET", "order") == "1\n"


def test_a_user_at_a_terminal_sees_what_is_deleted_and_may_decline(first, name):
    code, shown = at_terminal(first, "n", "down", "--data", "delete")
    assert code == ExitCode.INTERRUPTED and f"stack {name} (spec {first.folder}/{name}.yaml): 1 key Delete it?" in shown, shown
    assert first.run(COMMAND, "cli", "GET", "order") == "1\n"


def test_a_user_with_an_empty_state_is_told_whose_stack_it_is_and_what_adoption_costs(first, name):
    other, running = with_empty_state(first, "cron", name), nodes(name)
    assert (name, "other owner") in [(row["stack"], row["state"]) for row in json.loads(other.run(COMMAND, "ls", "--json"))]
    assert name in refused(other, ExitCode.USAGE, "status")
    assert "belongs to another Pulumi state" in refused(other, ExitCode.UNREACHABLE, "status", "--stack", name)

    refusal = refused(other, ExitCode.INVALID, "up", f"{name}.yaml")
    assert refusal.index("share that state") < refusal.index("locks out its applications") < refusal.index("--set owner=")
    code, shown = at_terminal(other, "n", "up", "--set", re.search(r"owner=\w+", refusal)[0])
    assert code == ExitCode.INTERRUPTED and "new passwords" in shown, shown
    assert "belongs to another Pulumi state" in refused(other, ExitCode.UNREACHABLE, "down", "--data", "delete")
    assert nodes(name) == running


def test_two_people_share_a_stack_as_the_guide_says(installation, own_name):
    """docs/guide/team.md, with a folder as the shared backend."""
    first, name = creator_of(installation, own_name), own_name
    home, spec = Path(first.env["HOME"]), f"{name}.yaml"
    (home / "backend").mkdir()
    give_to_user(home / "backend")
    passphrase = home / ".local/state/redis-topologies/passphrase"
    shared = {"PULUMI_BACKEND_URL": f"file://{home}/backend", "PULUMI_CONFIG_PASSPHRASE_FILE": str(passphrase)}
    url, running = first.run(COMMAND, "connection", "--url"), nodes(name)
    alice, bob = replace(first, env={**first.env, **shared}), with_empty_state(first, "bob", name, **shared)

    owner = re.search(r"owner=\w+", refused(alice, ExitCode.INVALID, "up", spec, "--stack", name))[0]
    assert f"recover --stack {name}" in refused(alice, ExitCode.MISSED, "up", spec, "--stack", name, "--set", owner)
    alice.run(COMMAND, "recover", "--stack", name)
    alice.run(COMMAND, "up", spec, "--stack", name)
    assert "state is older" in refused(first, ExitCode.MISSED, "up", spec)

    assert [row["state"] for row in json.loads(bob.run(COMMAND, "ls", "--json")) if row["stack"] == name] == ["ok"]
    connection = bob.attempt(COMMAND, "connection", "--url", "--stack", name)
    assert (connection.stdout, connection.stderr) == (url, "")
    bob.run(COMMAND, "up", spec, "--stack", name, "--yes")
    assert nodes(name) == running

    assert "1 key" in bob.attempt(COMMAND, "down", "--stack", name, "--data", "delete").stderr
    assert engine().volumes.list(filters={"label": f"redis-topologies.stack={name}"}) == []
