"""Points the outputs of a plain replication at its new primary, after a switchover.

It edits Pulumi's state directly. An update would also start the old primary, and may not be able to run after a takeover.
"""

import json
from collections.abc import Mapping
from copy import deepcopy
from typing import Any

from topologies.docker.state.state_guard import StateGuard
from topologies.errors import CheckFailed
from topologies.plan.outputs import with_primary
from topologies.provision.lifecycle.deployed_objects import PRIMARY_TYPE
from topologies.stack.generation import Generation
from topologies.stack.inventory import Inventory
from topologies.stack.program_state import COMPONENT_TYPE, CREDENTIALS_TYPE, stacks_in_state
from topologies.stack.pulumi_cli.state_file import SECRET, STACK_TYPE
from topologies.stack.stack import Stack
from topologies.stack.state_resources import inputs_of, own_resources


def publish_primary(stack: Stack, inventory: Inventory, name: str) -> None:
    """Point the stack's outputs at node `name`. The caller must hold a lock that excludes updates.

    Raises CheckFailed while an update is unfinished, and passes on Pulumi's errors.
    """
    stack.home.forget()  # the lock covers neither other machines nor the other stacks of a program
    state = stack.home.state
    if state["deployment"].get("pending_operations"):
        raise CheckFailed(f"an update of stack {stack} is running or was interrupted")
    guard = StateGuard.of(stack)
    state = _with_generation(state, stack.name, guard.require_current(name))
    stack.home.import_state(with_published_primary(state, inventory, name))
    guard.save()


def _with_generation(state: Mapping[str, Any], stack: str, generation: Generation) -> dict[str, Any]:
    """Set the generation, so that a state from before the switchover counts as outdated: its `up` would switch back."""
    changed = deepcopy(dict(state))
    inputs_of(own_resources(changed, stack), CREDENTIALS_TYPE)["generation"] = str(generation)
    return changed


def with_published_primary(state: Mapping[str, Any], inventory: Inventory, name: str) -> dict[str, Any]:
    """An exported state in which the stack's URLs lead to `name`, wherever the program has exported them. Pure."""
    connection = stacks_in_state(state)[inventory.stack].get("connection", {})
    urls = dict(zip(_urls(connection), _urls(with_primary(connection, inventory, name)), strict=True))

    def edited(value: Any) -> Any:
        if isinstance(value, list):
            return [edited(item) for item in value]
        if not isinstance(value, dict):
            return urls.get(value, value) if isinstance(value, str) else value
        if _is_secret(value):
            return {**value, "plaintext": json.dumps(edited(json.loads(value["plaintext"])))}
        return {**value, "primary": name} if _is_inventory(value, inventory) else {key: edited(one) for key, one in value.items()}

    resources = [dict(resource) for resource in state["deployment"]["resources"]]
    for resource in resources:
        if resource["type"] in (STACK_TYPE, COMPONENT_TYPE) and "outputs" in resource:
            resource["outputs"] = edited(resource["outputs"])
    own = {one["urn"] for one in resources if inventory.stack in stacks_in_state({"deployment": {"resources": [one]}})}
    for resource in resources:
        if resource["type"] == PRIMARY_TYPE and resource.get("parent") in own:
            resource["outputs"] = {**resource["outputs"], "node": name}
    return {**state, "deployment": {**state["deployment"], "resources": resources}}


def _is_secret(value: Mapping[str, Any]) -> bool:
    return len(value) == 2 and SECRET in value.values() and "plaintext" in value


def _is_inventory(value: Mapping[str, Any], inventory: Inventory) -> bool:
    return "schema_version" in value and (value.get("stack"), value.get("owner")) == (inventory.stack, inventory.owner)


def _urls(connection: Mapping[str, Any]) -> list[str]:
    both = (connection, connection.get("plaintext", {}))
    return [sides[side]["url"] for sides in both for side in ("inside", "host") if side in sides]
