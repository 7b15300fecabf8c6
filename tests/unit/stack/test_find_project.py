"""Which stack a command means, from an installed package. A wrong guess would take the wrong stack down."""

import json
from pathlib import Path

import pytest

from tests.unit.projects import checkout, program
from topologies.commands import pulumi
from topologies.commands._command import exit_code
from topologies.commands._spec_file import deployed_from, refuse_secrets, spec_argument, stack_of_file
from topologies.errors import UsageError
from topologies.provision.lifecycle.spec_deployment import SpecDeployment
from topologies.stack import deployed_settings
from topologies.stack import find_project as module
from topologies.stack.deployed_settings import Deployed
from topologies.stack.find_project import ProjectOptions, find_project, project_for_files
from topologies.stack.program_project import ProgramProject
from topologies.stack.pulumi_cli.workspace import Workspace
from topologies.stack.spec_project import built_in_folder


@pytest.fixture(autouse=True)
def installed(monkeypatch, tmp_path):
    monkeypatch.setattr(module, "PROJECT_FOLDER", tmp_path / "site-packages")
    monkeypatch.chdir(tmp_path)


def brought_up(file: str, name: str | None = None):
    path = Path(file).resolve()
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_text("topology: standalone\n")
    stack = stack_of_file(project_for_files(), file, name)
    stack.config.create(path)
    return stack


def test_state_is_local_whoever_is_logged_in(monkeypatch, tmp_path):
    (tmp_path / "credentials.json").write_text('{"current": "https://api.pulumi.com"}')
    monkeypatch.setenv("PULUMI_HOME", str(tmp_path))
    assert find_project().workspace.backend_folder == built_in_folder().with_name("pulumi")
    monkeypatch.setenv("PULUMI_BACKEND_URL", "s3://states")
    assert find_project().workspace.backend_url == "s3://states"


def test_the_passphrase_is_private_and_stays(monkeypatch):
    monkeypatch.delenv("PULUMI_CONFIG_PASSPHRASE", raising=False)
    monkeypatch.delenv("PULUMI_CONFIG_PASSPHRASE_FILE", raising=False)
    file = Path(find_project().workspace.variables["PULUMI_CONFIG_PASSPHRASE_FILE"])
    first = file.read_text()
    assert find_project().workspace.variables["PULUMI_CONFIG_PASSPHRASE_FILE"] == str(file)
    assert (file.read_text(), len(first), file.stat().st_mode & 0o077) == (first, 64, 0)


def test_the_only_stack_needs_no_name_and_of_several_the_one_in_this_folder(monkeypatch):
    with pytest.raises(UsageError, match="redis-topologies init"):
        find_project().stack(None)
    brought_up("a/My Shop.yaml")
    assert find_project().stack(None).name == "my-shop"
    brought_up("b/blog.yaml")
    with pytest.raises(UsageError, match="these stacks: blog, my-shop"):
        find_project().stack(None)
    monkeypatch.chdir("b")
    assert find_project().stack(None).name == "blog"


def test_a_file_finds_its_stack_under_any_name_and_no_other():
    brought_up("a/redis.yaml", "prod")
    assert stack_of_file(project_for_files(), "a/redis.yaml", None).name == "prod"
    with pytest.raises(UsageError, match="not the spec of any stack"):
        deployed_from(project_for_files(), "b/prod.yaml", None)
    brought_up("a/redis.yaml", "test")
    with pytest.raises(UsageError, match="stacks prod, test"):
        deployed_from(project_for_files(), "a/redis.yaml", None)


def test_a_file_of_the_same_name_does_not_change_a_deployed_stack(monkeypatch):
    stack = brought_up("a/redis.yaml")
    monkeypatch.setattr(stack.home, "export", dict)
    config = json.dumps({f"{deployed_settings.PROJECT}:{key}": {"value": value} for key, value in stack.settings().items()})
    monkeypatch.setattr(stack.home, "run", lambda *_, **__: config)
    monkeypatch.setattr(deployed_settings, "_deployed", lambda *_: Deployed(values=stack.settings()))
    SpecDeployment(stack, Path("a/redis.yaml").resolve()).next_specs({}, print)
    with pytest.raises(UsageError, match="there is a stack redis already"):
        SpecDeployment(stack, Path("b/redis.yaml").resolve()).next_specs({}, print)


def test_specs_in_the_folder_of_a_program_are_told_apart_from_it(tmp_path):
    program(tmp_path)
    assert isinstance(find_project(), ProgramProject)
    brought_up("redis/shop.yaml")
    assert find_project("shop").is_built_in
    assert isinstance(find_project("cache"), ProgramProject)
    assert isinstance(find_project(None, ProjectOptions(project=".")), ProgramProject)
    with pytest.raises(UsageError, match="--stack shop"):
        find_project()


@pytest.mark.parametrize("option", ["--stack {}", "--stack={}", "-s {}"])
def test_pulumi_runs_in_the_project_of_the_stack_that_its_arguments_name(option, monkeypatch, tmp_path):
    program(tmp_path)
    brought_up("redis/shop.yaml")
    folders = []
    monkeypatch.setattr(Workspace, "run_in_terminal", lambda workspace, _arguments: folders.append(workspace.folder))
    for name in ("shop", "acme/prod"):
        assert exit_code(pulumi.app, ["config", *option.format(name).split()]) == 0
    assert folders == [built_in_folder(), tmp_path]


def test_the_stack_of_a_program_is_found_from_any_folder_by_its_full_name(tmp_path):
    program(tmp_path / "shop", "acme/prod").by_full_name("shop-prod-cache")
    found = find_project("shop-prod-cache")
    assert (found.folder, found.home.name) == (tmp_path / "shop", "acme/prod")
    assert find_project("cache").is_built_in


def test_a_checkout_does_not_ignore_a_pulumi_stack_that_was_named(tmp_path):
    checkout(tmp_path)
    with pytest.raises(UsageError, match="add --project DIR"):
        find_project("prod", ProjectOptions(pulumi_stack="acme/prod"))


def test_files_that_a_spec_names_are_beside_it():
    stack = brought_up("a/shop.yaml")
    assert stack.spec({"tls": "{mode: required, ca: authority}"}).tls.ca == str(Path("a/authority").resolve())


@pytest.mark.parametrize(
    ("arguments", "file"),
    [
        ("shop.yaml --refresh", "shop.yaml"),
        ("--yes shop.yaml", "shop.yaml"),
        ("--config-file x.yaml", None),
        ("-p=2 a", "a"),
        ("--continue-on-error shop.yaml", "shop.yaml"),
        ("--parallel 2", None),
    ],
)
def test_the_value_of_one_of_pulumis_options_is_no_spec(arguments, file):
    assert spec_argument(arguments.split()) == (file, [word for word in arguments.split() if word != file])


@pytest.mark.parametrize("changes", [{"monitoring.webhook": "https://h/t0ken"}, {"monitoring": "{webhook: 'https://h/t0ken'}"}])
def test_a_secret_is_not_stored_as_a_plain_override(changes):
    with pytest.raises(UsageError, match=r"config set --secret monitoring\.webhook --stack shop") as refusal:
        refuse_secrets(changes, "shop")
    assert "t0ken" not in str(refusal.value)
    refuse_secrets({"monitoring": "{}", "monitoring.webhook": None, "shards": "5"}, "shop")
