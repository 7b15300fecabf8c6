"""`up` of a user's own program whose stack is on several hosts."""

import pytest

from tests.unit.projects import program
from topologies.errors import ExitCode, Unreachable
from topologies.provision.lifecycle import bring_up_program as module
from topologies.provision.lifecycle import update_hosts
from topologies.spec.fields.stack import Spec
from topologies.stack.absent_hosts import absent_hosts
from topologies.stack.program_project import ProgramProject, ProgramStack
from topologies.stack.pulumi_cli.pulumi_stack import PulumiStack


def with_first_host(address):
    addresses = {"a": address, "b": "ssh://b", "c": "ssh://c"}
    hosts = {name: {"docker": docker, "address": f"{name}.example"} for name, docker in addresses.items()}
    return Spec.model_validate({"topology": "sentinel", "hosts": hosts})


@pytest.mark.parametrize(("declared", "left_out"), [("ssh://new", set()), ("ssh://old", {"a"})])
def test_a_silent_host_is_left_out_unless_the_program_has_another_address_for_it(declared, left_out, monkeypatch, tmp_path):
    def clients(hosts):
        return {name: Unreachable("silent") if host.docker == "ssh://old" else object() for name, host in hosts.items()}

    monkeypatch.setattr(ProgramProject, "outputs", lambda _: {"shop-prod-cache": {}})
    monkeypatch.setattr(ProgramProject, "declared", lambda _, name: (name, with_first_host(declared)))
    monkeypatch.setattr(ProgramStack, "spec", lambda *_: with_first_host("ssh://old"))
    monkeypatch.setattr(ProgramStack, "overrides", lambda _: {})
    monkeypatch.setattr(PulumiStack, "state", {})
    monkeypatch.setattr(PulumiStack, "run_in_terminal", lambda *_: ExitCode.OK)
    monkeypatch.setattr(module, "_engines", lambda _: None)
    monkeypatch.setattr(update_hosts, "await_leader", lambda _: None)
    for user in (module, update_hosts):
        monkeypatch.setattr(user, "clients_or_errors", clients)
    project = program(tmp_path)
    module._update(project, {"shop-prod-cache": "owner"}, ["up"])
    assert absent_hosts(project.home) == left_out
