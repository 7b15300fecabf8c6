"""Forgetting a lost host removes its resources, and all references to them, from Pulumi's state."""

import json
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from tests.unit.observations import blank, formed, inventory_of, observed, primary, replica, silent
from tests.unit.projects import checkout
from tests.unit.states import state_of
from topologies.errors import InvalidInput, Unreachable
from topologies.health.observing.observation import NodeState
from topologies.provision.lifecycle import host_changes
from topologies.provision.lifecycle.host_changes import without, without_copy
from topologies.spec.fields.stack import Spec
from topologies.stack import absent_hosts
from topologies.stack.deployed_spec import edited_fields
from topologies.stack.inventory import Inventory
from topologies.stack.pulumi_cli.pulumi_stack import PulumiStack
from topologies.stack.spec_project import SpecStack

PREFIX = "urn:pulumi:shop::redis-topologies::redis:topology:Topology$"
CONTAINER = "docker:index/container:Container"


@pytest.fixture(autouse=True)
def current_state(monkeypatch):
    monkeypatch.setattr(host_changes, "require_current_state", lambda _: None)
    monkeypatch.setattr(SpecStack, "take_over_settings", lambda _: [])


def made(kind: str, name: str, host: str = "", needs: tuple[str, ...] = ()) -> dict[str, Any]:
    provider = {"provider": f"{PREFIX}pulumi:providers:docker::host-{host}::id"} if host else {}
    mentions = {"dependencies": list(needs), "propertyDependencies": {"x": list(needs), "y": None}}
    return {"urn": f"{PREFIX}{kind}::{name}", "type": kind, **mentions, **provider}


def test_the_state_forgets_a_host_and_keeps_the_others() -> None:
    first, second = (f"{PREFIX}{CONTAINER}::node-{number}-1" for number in (1, 2))
    resources = [
        made(CONTAINER, "node-1-1", "a"),
        made(CONTAINER, "node-2-1", "b", needs=(first,)),
        made("pulumi-python:dynamic/redis:Convergence", "convergence", needs=(first, second)),
    ]
    left = without({"version": 3, "deployment": {"resources": resources, "manifest": {}}}, "a")
    assert (left["version"], left["deployment"]["manifest"]) == (3, {})
    assert [one["urn"].rpartition("::")[2] for one in left["deployment"]["resources"]] == ["node-2-1", "convergence"]
    assert [one["dependencies"] for one in left["deployment"]["resources"]] == [[], [second]]
    assert first not in str(left)


def test_the_machine_with_the_backup_agent_is_given_up_for_this_one(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    resources = [made(CONTAINER, "node-1-1", "a"), made(CONTAINER, "backup-agent", "local")]
    imported = []
    hosts = {name: {"docker": f"ssh://{name}", "address": "10.0.0.1"} for name in "ab"}
    stack = checkout(tmp_path).stack("shop")
    monkeypatch.setattr(host_changes, "_spec", lambda _: Spec.model_validate({"topology": "cluster", "hosts": hosts}))
    monkeypatch.setattr(stack.home, "export", lambda: {"deployment": {"resources": resources}})
    monkeypatch.setattr(stack.home, "import_state", lambda state: imported.append(json.dumps(state)))
    monkeypatch.setattr(host_changes, "bring_up", lambda _: 0 if absent_hosts.forgotten_hosts(stack.home) == {"local"} else 1)
    assert host_changes.forget(stack, "local") == 0
    (state,) = imported
    assert "node-1-1" in state and "backup-agent" not in state


@pytest.mark.parametrize(
    ("replicas", "silent", "error", "reason"),
    [(2, None, InvalidInput, "which is drained"), (1, "c", Unreachable, "c does not. .*redis-topologies hosts forget c")],
)
def test_a_host_that_cannot_be_emptied_now_is_not_noted_as_drained(
    monkeypatch: pytest.MonkeyPatch, replicas: int, silent: str | None, error: type[Exception], reason: str, tmp_path: Path
) -> None:
    """Every later `up` would fail."""
    hosts = {name: {"docker": f"ssh://{name}", "address": f"10.0.0.{number}"} for number, name in enumerate("abc", start=1)}
    spec = Spec.model_validate({"topology": "cluster", "replicas": replicas, "tls": "required", "hosts": hosts})
    monkeypatch.setattr(host_changes, "_spec", lambda _: spec)
    monkeypatch.setattr(host_changes, "clients_or_errors", lambda _: {silent: Unreachable("timed out")} if silent else {})
    monkeypatch.setattr(PulumiStack, "run", lambda *_: pytest.fail("the configuration was changed"))
    with pytest.raises(error, match=reason):
        host_changes.drain(checkout(tmp_path).stack("shop"), "a")


HOSTS = {name: {"docker": f"ssh://{name}", "address": f"10.0.0.{number}"} for number, name in enumerate("abc", start=1)}


@pytest.mark.parametrize("topology", ["sentinel", "cluster"])
def test_a_host_is_drained_and_resumed_without_the_edits_of_the_spec(topology, monkeypatch, tmp_path):
    fields = {"topology": topology, "tls": "required", "hosts": {**HOSTS, "d": {"docker": "ssh://d", "address": "10.0.0.4"}}}
    specs, overrides = [Spec.model_validate({**fields, "users": {"reports": "+get"}})], {}
    stack = checkout(tmp_path).stack("shop")
    fields["hosts"]["d"]["docker"] = "ssh://another"
    stack.spec_file().write_text(json.dumps(fields))
    monkeypatch.setattr(stack.home, "export", lambda: state_of(spec=specs[-1]))
    monkeypatch.setattr(stack, "override", overrides.update)
    monkeypatch.setattr(stack, "overrides", lambda: {path: value for path, value in overrides.items() if value})
    monkeypatch.setattr(host_changes, "bring_up", lambda _: specs.append(stack.spec()))
    for name in ("clients_or_errors", "docker_client", "require_no_old_copies"):
        monkeypatch.setattr(host_changes, name, lambda *_: {})
    host_changes.drain(stack, "d")
    host_changes.resume(stack, "d")
    assert [edited_fields(specs[0], spec) for spec in specs[1:]] == [["hosts.d.drained"], ["hosts.d.docker"]]


def only_there(host: str, topology: str, states: Callable[[Inventory], dict[str, NodeState]], **fields: Any) -> list[str]:
    """Nodes whose only copy is on a host that does not answer; `states` are those of all nodes before."""
    inventory = inventory_of(topology, tls="required", hosts=HOSTS, **fields)
    gone = {node.name: silent(node.name) for node in inventory.nodes if node.docker_host == host}
    return list(without_copy(observed(inventory, states(inventory) | gone), inventory, host))


def test_a_host_with_the_only_copy_of_data_is_found() -> None:
    def following(inventory: Inventory) -> dict[str, NodeState]:
        return {"node-2": replica("node-2", inventory.node("node-1").address, keys=5, offset=9, up=False)}

    assert only_there("a", "standalone", lambda _: {}) == ["node-1"]
    assert only_there("b", "standalone", lambda _: {"node-1": primary("node-1")}) == []
    assert only_there("a", "replication", following, replicas=1) == []
    assert only_there("a", "replication", lambda _: {"node-2": blank("node-2")}, replicas=1) == ["node-1"]
    never_synced = replica("node-2", "10.0.0.1", offset=1, up=False)
    assert only_there("a", "replication", lambda _: {"node-2": never_synced}, replicas=1) == ["node-1"]
    assert only_there("a", "cluster", formed) == []
    assert only_there("a", "cluster", lambda found: formed(found) | {"node-1-2": silent("node-1-2")}) == ["node-1-1"]
    assert only_there("a", "cluster", formed, replicas=0) == ["node-1-1"]
