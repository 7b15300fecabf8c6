"""Slow imports that commands must not wait for."""

import json
import subprocess
import sys

import pytest

from tests.unit.fake_node import PASSWORD, PRIMARY, at_ports, cluster_info, fake_node
from tests.unit.observations import inventory_of
from tests.unit.stack.pulumi_cli.test_state_file import SALT
from topologies.commands.main import COMMANDS
from topologies.plan.addresses import addressing
from topologies.plan.nodes import make_plan
from topologies.plan.outputs import connection
from topologies.spec.fields.stack import Spec
from topologies.stack.pulumi_cli.state_file import STACK_TYPE
from topologies.stack.spec_project import FOLDER_VARIABLE, built_in_folder
from topologies.stack.stack_config import PROJECT, StackConfig


@pytest.mark.parametrize("module", ["topologies.provision.program", "topologies.commands.status", "topologies.commands.up"])
def test_slow_libraries_are_not_imported_at_the_start(module):
    program = f"import sys, {module}; print(*sys.modules)"
    imported = subprocess.check_output([sys.executable, "-c", program], text=True).split()
    assert not {"redis", "rich", "cryptography.x509"}.intersection(imported)


def test_the_first_resource_of_an_update_waits_for_no_library():
    program = "import sys, topologies.providers, topologies.security.password_generations; print(*sys.modules)"
    imported = subprocess.check_output([sys.executable, "-c", program], text=True).split()
    assert not {"pydantic", "docker", "redis"}.intersection(imported)


SLOW_LIBRARIES = {"asyncio", "docker", "jinja2", "opentelemetry", "pulumi", "pytest", "redis", "requests", "rich"}
MOST_FOR_HELP, MOST_FOR_A_CLIENT, MOST_WITH_DOCKER = 260, 460, 690
RUN_AND_LIST = """
import os, sys
from topologies.commands.main import main

def list_modules(*_):
    print("\\nimported:", *sys.modules, flush=True)
    os._exit(0)

os.execvpe = list_modules
try:
    main()
except SystemExit as end:
    assert end.code == 0
    list_modules()
"""


def run_and_list(*arguments):
    """What a command prints, and the modules that it has imported when it ends or starts another program in its place."""
    printed = subprocess.check_output([sys.executable, "-c", RUN_AND_LIST, *arguments], text=True)
    output, _, imported = printed.rpartition("\nimported:")
    return output, set(imported.split())


@pytest.mark.parametrize("command", ["", *COMMANDS])
def test_a_help_page_imports_no_library_but_typer(command):
    output, imported = run_and_list(*command.split(), "--help")
    assert output.startswith("Usage:")
    assert not imported & {*SLOW_LIBRARIES, "cryptography", "pydantic", "yaml"}
    assert len(imported) <= MOST_FOR_HELP


def test_the_list_of_drills_imports_no_fault():
    output, imported = run_and_list("drill", "list")
    assert "crash-primary" in output
    assert not imported & (SLOW_LIBRARIES - {"rich"})


@pytest.fixture(params=["cluster", "standalone"])
def healthy_stack(request, tmp_path, monkeypatch):
    """The only stack of an installed package, in Pulumi's state. `docker` says that each container runs."""
    plan = make_plan(Spec(topology=request.param), "shop", addressing(7), "0123456789ab")
    passwords = dict.fromkeys(("admin", "app"), PASSWORD)
    with fake_node(cluster_info("ok") if request.param == "cluster" else PRIMARY) as port:
        inventory = inventory_of(request.param)
        outputs = {
            "inventory": at_ports(inventory, [port] * len(inventory.nodes)).model_dump(mode="json"),
            "credentials": passwords,
            "connection": connection(plan, passwords, ""),
        }
        latest = {
            "secrets_providers": {"type": "passphrase", "state": {"salt": SALT}},
            "resources": [{"type": STACK_TYPE, "urn": "urn:pulumi:shop", "outputs": outputs}],
        }
        files = {
            tmp_path / f".pulumi/stacks/{PROJECT}/shop.json": json.dumps({"version": 3, "checkpoint": {"latest": latest}}),
            StackConfig("shop", built_in_folder()).file: "config: {}",
            tmp_path / "docker": "#!/bin/sh\necho true",
        }
        for file, text in files.items():
            file.parent.mkdir(parents=True, exist_ok=True)
            file.write_text(text)
        (tmp_path / "docker").chmod(0o755)
        monkeypatch.setenv("PATH", str(tmp_path))
        monkeypatch.setenv("DOCKER_HOST", f"unix://{tmp_path}/no.sock")
        monkeypatch.setenv("PULUMI_BACKEND_URL", f"file://{tmp_path}")
        monkeypatch.setenv("PULUMI_CONFIG_PASSPHRASE", "open sesame")
        monkeypatch.setenv(FOLDER_VARIABLE, str(built_in_folder()))
        monkeypatch.chdir(tmp_path)
        yield


@pytest.mark.usefixtures("healthy_stack")
def test_cli_imports_no_client_library_and_no_spec():
    _, imported = run_and_list("cli", "PING")
    assert not imported & {*SLOW_LIBRARIES, "topologies.spec.fields.stack"}
    assert len(imported) <= MOST_FOR_A_CLIENT


@pytest.mark.usefixtures("healthy_stack")
def test_connection_imports_no_redis_client_and_no_spec():
    """It asks Docker whether this machine reaches the containers."""
    output, imported = run_and_list("connection", "--url")
    assert output.startswith("redis://")
    assert not imported & {*SLOW_LIBRARIES - {"docker", "requests"}, "topologies.spec.fields.stack"}
    assert len(imported) <= MOST_WITH_DOCKER
