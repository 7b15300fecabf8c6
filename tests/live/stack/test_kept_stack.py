"""A stack remembers its settings for every clone, and its passwords and authority while it is down."""

import json
import os
import pty
import subprocess
import sys
from collections.abc import Iterator

import pytest

from tests.live.harness import COMMAND_SECONDS, ROOT, Stack, throw_away_stack
from tests.live.ledger import fill, lost
from topologies.errors import ExitCode

pytestmark = pytest.mark.full
REPORTS = "~report:* +get"


@pytest.fixture(scope="module")
def stack(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Stack]:
    settings = {"tls": "required", "users.reports": REPORTS}
    with throw_away_stack("kept", {"topology": "standalone"}, tmp_path_factory.mktemp("s"), request.config, **settings) as made:
        made.script("up").ok()
        yield made


def config(stack: Stack, *arguments: str) -> str:
    return stack.pulumi("config", *arguments, "--stack", stack.name).ok().output.strip()


def tags(stack: Stack) -> dict[str, str]:
    found = json.loads(stack.pulumi("stack", "tag", "ls", "--json", "--stack", stack.name).ok().output)
    return {name: value for name, value in found.items() if name.startswith("redis-topologies:")}


def up_at_terminal(stack: Stack, answer: str) -> tuple[int, str]:
    """Exit code and output of an `up` that prints little."""
    ours, theirs = pty.openpty()
    os.write(ours, f"{answer}\n".encode())
    command = [sys.executable, "scripts/up.py", "--stack", stack.name]
    terminal = dict.fromkeys(("stdin", "stdout", "stderr"), theirs)
    done = subprocess.run(command, cwd=ROOT, env=stack.env, timeout=COMMAND_SECONDS, check=False, **terminal)
    shown = os.read(ours, 65536).decode()
    os.close(ours)
    os.close(theirs)
    return done.returncode, shown


def check_a_clone_without_the_settings_is_refused_by_pulumi_and_gets_them_from_up(stack: Stack) -> None:
    before, containers = stack.outputs(), {container.id for container in stack.containers()}
    stack.stack_file.unlink()
    config(stack, "set", "spec", str(stack.spec))
    config(stack, "set", "tls", "required")
    stack.up().failed().says(
        "was deployed with settings", f"users.reports: {REPORTS}", f"redis-topologies up --stack {stack.name}"
    )
    stack.stack_file.unlink()
    stack.script("up").ok().says("taken over from the deployed stack: tls: required")
    assert stack.outputs() == before
    assert {container.id for container in stack.containers()} == containers


def check_a_removal_is_confirmed_at_a_terminal_and_an_outdated_clone_does_not_undo_it(stack: Stack) -> None:
    outdated = stack.stack_file.read_text()
    config(stack, "rm", "users.reports")
    code, shown = up_at_terminal(stack, "n")
    assert (code, "users: reports" in shown) == (ExitCode.INTERRUPTED, True), shown
    assert "reports" in stack.outputs()["credentials"]
    stack.up().ok()
    assert "reports" not in stack.outputs()["credentials"]
    stack.stack_file.write_text(outdated)
    stack.preview().failed().says("no users.reports")


def check_kept_data_keeps_its_passwords_and_its_authority(stack: Stack) -> None:
    access = stack.access()
    before, ledger = stack.outputs(), fill(access, "kept", 100)
    assert "on_destroy" not in stack.script("down").ok().text
    stack.stack_file.unlink()
    stack.script("up").ok()
    assert (stack.outputs()["credentials"], stack.outputs()["connection"]) == (before["credentials"], before["connection"])
    assert lost(access, ledger) == []


def check_plain_pulumi_keeps_them_too_and_nothing_stands_in_the_clear(stack: Stack) -> None:
    before = stack.outputs()
    for name in tags(stack):
        stack.pulumi("stack", "tag", "rm", name, "--stack", stack.name).ok()
    stack.destroy().ok()
    stack.up().ok()
    assert (stack.outputs()["credentials"], stack.outputs()["connection"]) == (before["credentials"], before["connection"])
    stored = "".join(path.read_text(errors="replace") for path in (stack.folder / "state").rglob("*") if path.is_file())
    assert not [secret for secret in (*before["credentials"].values(), "PRIVATE KEY") if secret in stored]
    stack.preview("--expect-no-changes").ok()


def check_the_record_of_an_earlier_down_does_not_count_for_a_stack_that_only_lost_its_containers(stack: Stack) -> None:
    config(stack, "set", "users.later", REPORTS)
    stack.up().ok()
    before = stack.outputs()["credentials"]
    for container in stack.containers():
        container.remove(force=True)
    assert "gets new ones" not in stack.script("up").ok().text
    assert stack.outputs()["credentials"] == before


def check_deleting_the_data_deletes_its_passwords(stack: Stack) -> None:
    stack.container("node-1").remove(force=True)  # Pulumi must not stumble over that
    stack.script("down", "--data", "delete").ok()
    assert (stack.volumes(), tags(stack)) == ([], {})


@pytest.mark.separate(seconds=120)
def test_a_stack_remembers_until_its_data_is_deleted(stack):
    check_a_clone_without_the_settings_is_refused_by_pulumi_and_gets_them_from_up(stack)
    check_a_removal_is_confirmed_at_a_terminal_and_an_outdated_clone_does_not_undo_it(stack)
    check_kept_data_keeps_its_passwords_and_its_authority(stack)
    check_plain_pulumi_keeps_them_too_and_nothing_stands_in_the_clear(stack)
    check_the_record_of_an_earlier_down_does_not_count_for_a_stack_that_only_lost_its_containers(stack)
    check_deleting_the_data_deletes_its_passwords(stack)
