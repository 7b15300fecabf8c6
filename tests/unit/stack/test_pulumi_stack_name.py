"""Every Pulumi command about a stack of the user's own program goes to the Pulumi stack that was meant at the start."""

import json
import os
from collections.abc import Iterator
from contextlib import nullcontext
from pathlib import Path

import pytest

from tests.unit.pulumi_cli.test_processes import write_lock
from topologies.errors import Busy, Unreachable, UsageError
from topologies.stack import program_state, pulumi
from topologies.stack.lock import RESTORE, alone

STACK = "shop-prod-cache"
COMPONENT = {
    "urn": f"urn:pulumi:prod::shop::{program_state.COMPONENT_TYPE}::cache",
    "type": program_state.COMPONENT_TYPE,
    "outputs": {"inventory": {"stack": STACK}, "credentials": {}},
}
FAKE_PULUMI = f"""#!/bin/sh
echo "$*" >> calls
case "$*" in
"stack export"*) echo '{json.dumps({"deployment": {"resources": [COMPONENT]}})}' ;;
"stack --show-name"*) cat selected ;;
esac
"""


@pytest.fixture(autouse=True)
def program(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Iterator[Path]:
    """The folder of a program, with a `pulumi` that notes its calls there and reaches no backend."""
    (tmp_path / "Pulumi.yaml").write_text("name: shop\n")
    (tmp_path / "selected").write_text("acme/shop/prod\n")
    (tmp_path / "pulumi").write_text(FAKE_PULUMI)
    (tmp_path / "pulumi").chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    monkeypatch.setenv("PULUMI_HOME", str(tmp_path))
    monkeypatch.setenv("PULUMI_BACKEND_URL", "https://pulumi.invalid")
    monkeypatch.setenv(program_state.PROJECT, str(tmp_path))
    monkeypatch.setenv(program_state.PULUMI_STACK, "")
    pulumi.other_stacks.cache_clear()
    yield tmp_path
    pulumi.other_stacks.cache_clear()


def stacks_of_all_commands(program: Path) -> set[str]:
    """Run every kind of command; returns the values of their --stack."""
    (program / "calls").write_text("")
    pulumi.query(["config", "set", "a", "b"], STACK)
    pulumi.up(STACK)
    pulumi.import_state(STACK, pulumi.export(STACK))
    pulumi.run_in_terminal(["refresh"], STACK)
    pulumi.run_in_other_project(["destroy"])
    pulumi.other_stacks()
    calls = [line.split() for line in (program / "calls").read_text().splitlines()]
    assert len(calls) == 7
    return {words[words.index("--stack") + 1] for words in calls}


def test_the_organization_of_a_named_stack_reaches_every_command(program: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(program_state.PULUMI_STACK, "acme/prod")
    assert stacks_of_all_commands(program) == {"acme/prod"}


def test_selecting_another_stack_does_not_redirect_a_command_that_has_begun(program: Path) -> None:
    pulumi.other_stacks()
    (program / "selected").write_text("me/shop/prod\n")
    assert stacks_of_all_commands(program) == {"acme/shop/prod"}


def test_a_self_managed_backend_is_not_asked_for_a_name_that_the_state_has(
    program: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PULUMI_BACKEND_URL", f"file://{program}")
    pulumi.other_stacks()
    assert "--show-name" not in (program / "calls").read_text()
    assert stacks_of_all_commands(program) == {"prod"}


@pytest.mark.parametrize(("locked", "is_busy"), [("shop/prod", True), ("shop/dev", False), ("blog/prod", False)])
def test_a_plain_pulumi_up_of_the_program_excludes_a_restore(
    program: Path, monkeypatch: pytest.MonkeyPatch, locked: str, is_busy: bool
) -> None:
    monkeypatch.delenv("PULUMI_BACKEND_URL")
    (program / "Pulumi.yaml").write_text("name: shop\nbackend: {url: 'file://./state'}\n")
    (folder := program / "state/.pulumi/locks/organization" / locked).mkdir(parents=True)
    write_lock(folder, 1, "some-other-machine")
    pulumi.other_stacks()
    with pytest.raises(Busy, match="pulumi cancel --stack prod`") if is_busy else nullcontext(), alone(STACK, RESTORE):
        assert not is_busy


def test_saved_outputs_are_refused_for_what_needs_the_program(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv(program_state.OUTPUTS, "outputs.json")
    with pytest.raises(Unreachable, match="use --project in place of --outputs"):
        pulumi.query(["config", "--json"], STACK)


def test_a_checkout_does_not_ignore_a_pulumi_stack_that_was_named(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.delenv(program_state.PROJECT)
    monkeypatch.setenv(program_state.PULUMI_STACK, "acme/prod")
    monkeypatch.setattr(pulumi, "run", lambda *_: pytest.fail("Pulumi was called for another stack"))
    with pytest.raises(UsageError, match="add --project DIR"):
        pulumi.query(["config", "--json"], "prod")


def test_a_message_names_the_backend_without_its_password(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PULUMI_BACKEND_URL", "postgres://me:hunter2@db.invalid/states?password=hunter2")
    message = str(pulumi.error_of("error: no stack named 'prod' found", STACK))
    assert "postgres://db.invalid/states" in message
    assert "hunter2" not in message
