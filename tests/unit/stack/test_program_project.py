"""Every Pulumi command about a stack of the user's own program goes to the Pulumi stack that was meant at the start."""

import json
import os
from contextlib import nullcontext
from pathlib import Path

import pytest

from tests.unit.observations import inventory_of
from tests.unit.stack.pulumi_cli.test_processes import write_lock
from topologies.errors import Busy, Unreachable
from topologies.spec.checks import check
from topologies.stack import program_state
from topologies.stack.lock import RESTORE
from topologies.stack.program_project import ProgramProject, SavedOutputs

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
def program(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> Path:
    """The folder of a program, with a `pulumi` that notes its calls there and reaches no backend."""
    (tmp_path / "Pulumi.yaml").write_text("name: shop\n")
    (tmp_path / "selected").write_text("acme/shop/prod\n")
    (tmp_path / "pulumi").write_text(FAKE_PULUMI)
    (tmp_path / "pulumi").chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    monkeypatch.setenv("PULUMI_HOME", str(tmp_path))
    monkeypatch.setenv("PULUMI_BACKEND_URL", "https://pulumi.invalid")
    return tmp_path


def stacks_of_all_commands(project: ProgramProject) -> set[str]:
    """Run every kind of command; returns the values of their --stack."""
    (project.folder / "calls").write_text("")
    project.home.configure({"a": "b"})
    project.home.up()
    project.home.import_state(project.home.state)
    project.home.run_in_terminal(["refresh"])
    project.stacks()
    calls = [line.split() for line in (project.folder / "calls").read_text().splitlines()]
    assert len(calls) == 6
    return {words[words.index("--stack") + 1] for words in calls}


def test_the_organization_of_a_named_stack_reaches_every_command(program: Path) -> None:
    assert stacks_of_all_commands(ProgramProject(program, "acme/prod")) == {"acme/prod"}


def test_selecting_another_stack_does_not_redirect_a_command_that_has_begun(program: Path) -> None:
    (project := ProgramProject(program)).stacks()
    (program / "selected").write_text("me/shop/prod\n")
    assert stacks_of_all_commands(project) == {"acme/shop/prod"}


def test_a_self_managed_backend_is_not_asked_for_a_name_that_the_state_has(
    program: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("PULUMI_BACKEND_URL", f"file://{program}")
    (project := ProgramProject(program)).stacks()
    assert "--show-name" not in (program / "calls").read_text()
    assert stacks_of_all_commands(project) == {"prod"}


@pytest.mark.parametrize(("locked", "is_busy"), [("shop/prod", True), ("shop/dev", False), ("blog/prod", False)])
def test_a_plain_pulumi_up_of_the_program_excludes_a_restore(
    program: Path, monkeypatch: pytest.MonkeyPatch, locked: str, is_busy: bool
) -> None:
    monkeypatch.delenv("PULUMI_BACKEND_URL")
    (program / "Pulumi.yaml").write_text("name: shop\nbackend: {url: 'file://./state'}\n")
    (folder := program / "state/.pulumi/locks/organization" / locked).mkdir(parents=True)
    write_lock(folder, 1, "some-other-machine")
    (project := ProgramProject(program)).stacks()
    with (
        pytest.raises(Busy, match="pulumi cancel --stack prod`") if is_busy else nullcontext(),
        project.stack(STACK).locks.hold(RESTORE),
    ):
        assert not is_busy


def test_saved_outputs_are_refused_for_what_needs_the_program() -> None:
    with pytest.raises(Unreachable, match="use --project in place of --outputs"):
        SavedOutputs(Path("outputs.json")).by_full_name(STACK).overrides()


def test_a_command_in_another_process_finds_the_same_saved_outputs() -> None:
    words, variables = SavedOutputs(Path("outputs.json")).by_full_name(STACK).command("status")
    assert (words[-3:], variables["REDIS_TOPOLOGIES_OUTPUTS"]) == (["status", "--stack", STACK], "outputs.json")


def test_a_message_names_the_backend_without_its_password(program: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PULUMI_BACKEND_URL", "postgres://me:hunter2@db.invalid/states?password=hunter2")
    (program / "pulumi").write_text("#!/bin/sh\necho \"error: no stack named 'prod' found\" >&2; exit 6\n")
    with pytest.raises(Unreachable, match=r"in postgres://db\.invalid/states;"):
        ProgramProject(program).stack(None)


def test_the_state_is_read_once_and_again_under_a_lock(program: Path) -> None:
    stack = ProgramProject(program, "prod").stack("cache")
    assert (stack.outputs()["component"], stack.resource_prefix) == ("cache", "cache-")
    with stack.locks.hold(RESTORE):
        stack.outputs()
    assert (program / "calls").read_text().count("stack export --show-secrets") == 2


@pytest.mark.parametrize("topology", ["standalone", "replication", "sentinel", "cluster"])
def test_the_deployed_spec_is_as_valid_as_the_declared_one(program: Path, topology: str) -> None:
    outputs = {"inventory": inventory_of(topology, monitoring={}, tls="required").model_dump(mode="json"), "credentials": {}}
    (program / "outputs.json").write_text(json.dumps(outputs))
    stack = SavedOutputs(program / "outputs.json").stack(None)
    assert check(stack.spec(), stack.name).problems == ()
    assert stack.spec({"parameters.hz": "20"}).monitoring == stack.spec().monitoring is not None
