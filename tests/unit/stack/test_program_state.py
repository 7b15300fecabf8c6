"""Stacks of other Pulumi projects: found in their state or in saved outputs, and named by people."""

import json
from pathlib import Path
from typing import Any

import pytest

from tests.program.test_components import plan_of
from topologies.errors import InvalidInput, UsageError
from topologies.plan import outputs
from topologies.stack.inventory import Inventory
from topologies.stack.program_state import (
    COMPONENT_TYPE,
    CONTAINER_TYPE,
    CREDENTIALS_TYPE,
    FILES_TYPE,
    choose,
    read_outputs,
    stacks_in_state,
)

INVENTORY = {"stack": "shop-dev-cache", "topology": "cluster"}
STACK = {"inventory": INVENTORY, "credentials": {"app": "secret"}}


def secret(value: Any) -> dict[str, str]:
    """As `pulumi stack export --show-secrets` writes it."""
    return {"4dabf18193072939515e22adb298388d": "1b47061264138c4ac30d75fd1eb44270", "plaintext": json.dumps(value)}


def test_stacks_are_found_in_the_state_with_their_secrets() -> None:
    component = {
        "urn": f"urn:pulumi:dev::shop::{COMPONENT_TYPE}::cache",
        "type": COMPONENT_TYPE,
        "outputs": {"inventory": INVENTORY, "credentials": secret({"app": "secret"})},
    }
    unfinished = {"urn": f"urn:pulumi:dev::shop::{COMPONENT_TYPE}::queue", "type": COMPONENT_TYPE}
    other = {"urn": "urn:pulumi:dev::shop::docker:index/container:Container::web", "type": "docker:index/container:Container"}
    state = {"deployment": {"resources": [other, component, unfinished]}}
    assert stacks_in_state(state) == {"shop-dev-cache": {**STACK, "pulumi_stack": "dev", "component": "cache"}}


def test_an_empty_state_has_none() -> None:
    assert stacks_in_state({"version": 3}) == {}


@pytest.mark.parametrize("outputs", [STACK, {"cache": STACK, "url": "http://x", "port": 8080}])
def test_saved_outputs_hold_a_stack_by_itself_or_among_others(tmp_path: Path, outputs: dict[str, Any]) -> None:
    (tmp_path / "outputs.json").write_text(json.dumps(outputs))
    assert read_outputs(tmp_path / "outputs.json") == {"shop-dev-cache": STACK}


@pytest.mark.parametrize(
    "text",
    ["", "[]", "{}", "null", '{"cache": {"inventory": "[secret]"}}', '{"inventory": {"stack": "a"}, "credentials": "[secret]"}'],
)
def test_other_files_are_refused_with_the_command_that_writes_them(tmp_path: Path, text: str) -> None:
    (tmp_path / "outputs.json").write_text(text)
    with pytest.raises(InvalidInput, match="pulumi stack output --json --show-secrets"):
        read_outputs(tmp_path / "outputs.json")


def test_a_stack_is_named_in_full_or_as_in_the_program_and_the_only_one_not_at_all() -> None:
    two = {"shop-dev-cache": STACK, "shop-dev-queue": STACK}
    assert choose("cache", two) == choose("shop-dev-cache", two) == choose(None, {"shop-dev-cache": STACK}) == "shop-dev-cache"
    for name in (None, "web", "dev", "che"):
        with pytest.raises(UsageError, match="shop-dev-cache, shop-dev-queue"):
            choose(name, two)


def test_a_name_that_docker_does_not_allow_is_that_of_the_program_all_the_same() -> None:
    assert choose("cache.v1", {"shop-dev-cache-v1-4dc1ae": {"component": "cache.v1"}, "shop-dev-queue": {}}).endswith("4dc1ae")


@pytest.mark.parametrize(
    ("before", "after", "created", "topology", "shown"),
    [
        (("replication", 1), ("replication", 3), "node-3", "replication", "node-1 node-2 node-3"),
        (("standalone", 0), ("replication", 1), "node-2", "replication", "node-1 node-2"),
        (("standalone", 0), ("sentinel", 1), "node-1", "standalone", "node-1"),
        (("standalone", 0), ("sentinel", 1), "node-2", "sentinel", "node-1 node-2 sentinel-1 sentinel-2 sentinel-3"),
        (("replication", 2), ("sentinel", 1), "sentinel-2", "sentinel", "node-1 node-2 node-3 sentinel-1 sentinel-2 sentinel-3"),
        (("cluster", 0), ("standalone", 0), "node-1", "standalone", "node-1"),
        (("sentinel", 1), ("replication", 2), "node-3", "sentinel", "node-1 node-2 node-3 sentinel-1 sentinel-2 sentinel-3"),
    ],
)
def test_commands_get_the_nodes_of_an_unfinished_update_in_a_topology_that_fits(before, after, created, topology, shown):
    deployed, planned = (outputs.inventory(plan_of(kind, replicas=count), "", "8.8.0") for kind, count in (before, after))
    urn = f"urn:pulumi:dev::shop::{COMPONENT_TYPE}::cache"
    resources = [
        {"urn": urn, "type": COMPONENT_TYPE, "outputs": {"inventory": deployed, "credentials": {"app": "old"}}},
        {"parent": urn, "type": CREDENTIALS_TYPE, "outputs": {"passwords": {"app": "old", "added": "new"}}},
        {"parent": urn, "type": FILES_TYPE, "inputs": {"inventory_json": json.dumps(planned), "image": "sha256:1"}},
        {"parent": urn, "type": CONTAINER_TYPE, "inputs": {"name": f"redis-shop-{created}"}},
    ]
    stack = stacks_in_state({"deployment": {"resources": resources}})["shop"]
    found = Inventory.model_validate(stack["inventory"])
    assert ("added" in stack["credentials"]) == (found.nodes != Inventory.model_validate(deployed).nodes)
    assert sorted(node.name for node in found.nodes) == shown.split()
    assert found.topology == found.declared.topology == topology
    assert bool(found.sentinel) == bool(found.users["sentinel"]) == bool(found.parameters["sentinel"]) == bool(found.sentinels)
