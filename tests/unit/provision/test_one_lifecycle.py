"""`up` and its dry run guard a stack on several hosts in the same way, whether a spec file or a program declares it."""

from types import SimpleNamespace

import pytest

from tests.unit.projects import checkout, program
from topologies.docker.state.state_guard import StateGuard
from topologies.errors import CheckFailed, ExitCode, Unreachable
from topologies.provision.lifecycle import bring_up, preview, recovery, update_hosts
from topologies.provision.lifecycle.program_deployment import ProgramDeployment
from topologies.provision.lifecycle.spec_deployment import SpecDeployment
from topologies.provision.preflight import same_machines
from topologies.spec.fields.stack import Spec
from topologies.stack.absent_hosts import absent_hosts
from topologies.stack.program_project import ProgramProject, ProgramStack
from topologies.stack.pulumi_cli.pulumi_stack import PulumiStack
from topologies.stack.spec_project import SpecStack

NAME = "shop-prod-cache"


def with_first_host(address):
    addresses = {"a": address, "b": "ssh://b", "c": "ssh://c"}
    hosts = {name: {"docker": docker, "address": f"{name}.example"} for name, docker in addresses.items()}
    return Spec.model_validate({"topology": "sentinel", "hosts": hosts})


def of_spec(declared, monkeypatch, folder):
    monkeypatch.setattr(SpecStack, "spec", lambda *_: declared)
    monkeypatch.setattr(SpecStack, "take_over_settings", lambda *_: [])
    return SpecDeployment(checkout(folder, **{NAME: "topology: sentinel"}).stack(NAME))


def of_program(declared, monkeypatch, folder):
    project = program(folder)
    monkeypatch.setattr(ProgramProject, "outputs", lambda _: {NAME: {"component": "cache"}})
    monkeypatch.setattr(ProgramProject, "declared_specs", lambda *_: {NAME: declared})
    monkeypatch.setattr(ProgramStack, "spec", lambda *_: with_first_host("ssh://old"))
    monkeypatch.setattr(ProgramDeployment, "stacks_in_state", lambda _: [project.with_owner(NAME, "owner")])
    return ProgramDeployment(project, None)


@pytest.fixture(params=[of_spec, of_program])
def moved_to(request, monkeypatch, tmp_path):
    """Makes a deployment whose host `a` was deployed at ssh://old, which is silent. Only ssh://same has its containers."""

    def clients(hosts):
        return {name: Unreachable("silent") if host.docker == "ssh://old" else object() for name, host in hosts.items()}

    def client(address):
        return SimpleNamespace(api=SimpleNamespace(containers=lambda **_: ["node"] if address == "ssh://same" else []))

    state = recovery.StackState(engines={"a": "ssh://old", "b": "ssh://b", "c": "ssh://c"})
    monkeypatch.setenv("PULUMI_BACKEND_URL", f"file://{tmp_path}")
    monkeypatch.setattr(PulumiStack, "state", {})
    monkeypatch.setattr(PulumiStack, "export", lambda _: {})
    monkeypatch.setattr(PulumiStack, "exists", lambda _: True)
    monkeypatch.setattr(StateGuard, "of", lambda _: SimpleNamespace(require_current=lambda: None, is_saved=lambda: True))
    monkeypatch.setattr(update_hosts, "await_leader", lambda _: None)
    monkeypatch.setattr(update_hosts, "clients_or_errors", clients)
    monkeypatch.setattr(same_machines, "docker_client", client)
    monkeypatch.setattr(bring_up, "recover", lambda *_: [])
    monkeypatch.setattr(bring_up, "clean_former_places", lambda *_: None)
    for module in (bring_up, preview):
        monkeypatch.setattr(module, "state_of", lambda _: state)

    def make(address):
        deployment = request.param(with_first_host(address), monkeypatch, tmp_path)
        deployment.runs = []
        for method in ("update", "preview"):
            monkeypatch.setattr(deployment, method, lambda *_: deployment.runs.append("pulumi") or ExitCode.OK)
        for method in ("store", "engines_to_repair", "stacks_with_outputs"):
            monkeypatch.setattr(deployment, method, lambda *_: [])
        return deployment

    return make


@pytest.mark.parametrize("command", [bring_up.bring_up, preview.preview])
@pytest.mark.parametrize(("declared", "left_out"), [("ssh://same", set()), ("ssh://old", {"a"})])
def test_a_silent_host_is_left_out_unless_it_has_another_address_by_now(declared, left_out, command, moved_to):
    deployment = moved_to(declared)
    command(deployment, [], {})
    assert (absent_hosts(deployment.home), deployment.runs) == (left_out, ["pulumi"])


def test_the_name_of_a_host_is_not_given_to_another_machine(moved_to):
    deployment = moved_to("ssh://another")
    with pytest.raises(CheckFailed, match="host a is another machine now"):
        bring_up.bring_up(deployment)
    assert deployment.runs == []
