"""Finds the stacks that a user's own Pulumi program declares with the components, in its state or its saved outputs."""

import json
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

from topologies.errors import InvalidInput, UsageError
from topologies.stack.pulumi_cli.state_file import revealed
from topologies.util.user_files import read_user_json

COMPONENT_TYPE = "redis:topology:Topology"
"""Part of the URN of every resource below it: a type per topology would replace everything when the topology changes."""
CREDENTIALS_TYPE = "pulumi-python:dynamic/redis:Credentials"
FILES_TYPE = "pulumi-python:dynamic/redis:Files"
CONTAINER_TYPE = "docker:index/container:Container"
GROWTH = ("standalone", "replication", "sentinel")
"""Each of these topologies has room for the nodes of those before it."""


def read_outputs(path: Path) -> dict[str, dict[str, Any]]:
    """The stacks in a file of saved outputs, by name: exported on their own, or each as one output."""
    try:
        data = read_user_json(path)
    except (OSError, ValueError) as error:
        raise InvalidInput(f"--outputs {path} cannot be read: {error}; write it with `{SAVE}`") from None
    values = [data, *data.values()] if isinstance(data, dict) else []
    found = {str(one["inventory"]["stack"]): one for one in values if _is_stack(one)}
    if found:
        return found
    raise InvalidInput(
        f"{path} has no stack: the program must export its inventory and credentials, for example "
        'pulumi.export("cache", {"inventory": cache.inventory, "credentials": cache.credentials}), and the file must be written '
        f"with `{SAVE}`"
    )


SAVE = "pulumi stack output --json --show-secrets"


def _is_stack(value: Any) -> bool:
    return (
        isinstance(value, dict)
        and isinstance(value.get("credentials"), dict)
        and isinstance(value.get("inventory"), dict)
        and "stack" in value["inventory"]
    )


def stacks_in_state(exported: Mapping[str, Any]) -> dict[str, dict[str, Any]]:
    """The stacks in a state that `pulumi stack export --show-secrets` printed, by name.

    Each has its outputs, `pulumi_stack`, and the name that it has in the program as `component`. A stack whose first update has
    not ended has no output `connection`.
    """
    found = {}
    resources = (exported.get("deployment") or {}).get("resources") or ()
    for resource in (resource for resource in resources if resource.get("type") == COMPONENT_TYPE):
        outputs = revealed(resource.get("outputs") or {})
        children = [child for child in resources if child.get("parent") == resource["urn"]]
        if _is_stack(outputs):
            outputs |= _new_nodes(outputs, children)
        else:
            outputs = _planned_outputs(children)
        if outputs:
            beginning, *_, component = resource["urn"].split("::")
            names = {"pulumi_stack": beginning.split(":")[-1], "component": component}
            found[str(outputs["inventory"]["stack"])] = {**outputs, **names}
    return found


def _planned_outputs(children: Sequence[Mapping[str, Any]]) -> dict[str, Any]:
    """The inventory and the credentials of a stack whose first update has failed or still runs; empty if no node can exist yet.

    Pulumi writes outputs only after a successful update, but `status`, `logs` and `switchover` are needed most after a failed
    one. The version of the servers is not known yet, so the declared one stands in.
    """
    files = _files_with_inventory(children)
    credentials = next((child for child in children if child["type"] == CREDENTIALS_TYPE), None)
    if files is None or credentials is None:
        return {}
    inventory = json.loads(files["inventory_json"])
    inventory["engine"] |= {"image_id": files["image"], "version": inventory["spec"]["engine"]["version"]}
    return {"inventory": inventory, "credentials": revealed(credentials["outputs"]["passwords"])}


def _new_nodes(outputs: Mapping[str, Any], children: Sequence[Mapping[str, Any]]) -> dict[str, Any]:
    """The outputs for the nodes that an update has created before it failed, or while it still runs.

    They may serve slots already, so they join the inventory of the last successful update. If they belong to a larger topology,
    that topology comes with them, and so do its parameters and users.
    """
    of_update = _planned_outputs(children)
    if not of_update:
        return {}
    inventory, planned = outputs["inventory"], of_update["inventory"]
    created = [child.get("inputs", {}).get("name") for child in children if child["type"] == CONTAINER_TYPE]
    known = {node["name"] for node in inventory["nodes"]}
    unknown = [node for node in planned["nodes"] if node["name"] not in known]
    new = [node for node in unknown if node["container"] in created]
    if not new:
        return {}
    before, after = inventory["topology"], planned["topology"]
    if (before == "cluster") != (after == "cluster"):  # `up` allows that only when all former nodes are gone
        return of_update
    if before != after and GROWTH.index(after) > GROWTH.index(before):
        inventory, new = _with_topology_of(planned, inventory), unknown  # a part of the sentinels would be no topology
    spec = inventory["spec"]
    if spec.get("hosts"):  # a new node may be on a new host
        spec = {**spec, "hosts": {**planned["spec"]["hosts"], **spec["hosts"]}}
    return {
        "inventory": {**inventory, "nodes": [*inventory["nodes"], *new], "spec": spec},
        "credentials": of_update["credentials"] | outputs["credentials"],
    }


def _with_topology_of(planned: Mapping[str, Any], inventory: Mapping[str, Any]) -> dict[str, Any]:
    shape = ("topology", "replicas", "sentinel")
    return {
        **inventory,
        **{name: planned[name] for name in (*shape, "parameters", "users")},
        "spec": {**inventory["spec"], **{name: planned["spec"][name] for name in (*shape, "replication")}},
    }


def _files_with_inventory(children: Sequence[Mapping[str, Any]]) -> dict[str, Any] | None:
    """The inputs of the resource that stores the inventory which the last update has planned."""
    inputs = (revealed(child.get("inputs") or {}) for child in children if child["type"] == FILES_TYPE)
    return next((found for found in inputs if found.get("inventory_json")), None)


def choose(name: str | None, known: Mapping[str, Mapping[str, Any]]) -> str:
    """The full name of a stack; a program names it `cache`, its containers `shop-dev-cache`. The only one needs no name."""
    names = sorted(known)
    listed = ", ".join(str(known[one].get("component", one)) for one in names) or "none"
    if name is None:
        if len(names) == 1:
            return names[0]
        raise UsageError(f"--stack is missing; the program has these stacks: {listed}")
    matching = (
        [one for one in names if one == name]
        or [one for one in names if known[one].get("component") == name]
        or [one for one in names if one.endswith(f"-{name}")]
    )
    if len(matching) != 1:
        raise UsageError(f"--stack is {name!r}, but the program has these stacks: {listed}")
    return matching[0]
