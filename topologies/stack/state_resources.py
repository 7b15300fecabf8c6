"""Finds the resources of one stack in an exported Pulumi state, which may hold other stacks and a user's own resources. Pure."""

from collections.abc import Collection, Iterable, Mapping
from graphlib import TopologicalSorter
from typing import Any

from topologies.stack.kept import stack_of

State = Mapping[str, Any]
Resource = dict[str, Any]
SPREADER = "spreader"
"""Part of the names of the resources for `topologies/spreader`."""


def resources_in(state: State) -> list[Resource]:
    return list((state.get("deployment") or {}).get("resources") or ())


def own_resources(state: State, stack: str) -> list[Resource]:
    """The stack's component and its children."""
    resources = resources_in(state)
    components = {resource["parent"] for resource in resources if stack_of(resource) == stack}
    return [resource for resource in resources if components & {resource.get("urn"), resource.get("parent")}]


def inputs_of(resources: Iterable[Resource], kind: str) -> dict[str, Any]:
    """The inputs of the first resource of a type; empty without one."""
    return next((resource.get("inputs") or {} for resource in resources if resource["type"] == kind), {})


def outputs_of(resources: Iterable[Resource], kind: str) -> dict[str, Any]:
    return next((resource.get("outputs") or {} for resource in resources if resource["type"] == kind), {})


def provider_urn(resource: Resource) -> str:
    return str(resource.get("provider", "")).rpartition("::")[0]


def prerequisites(resource: Resource) -> set[str]:
    """URNs that must stand before this resource in a state."""
    by_property = (urn for urns in (resource.get("propertyDependencies") or {}).values() for urn in urns or ())
    single = (resource.get("parent"), provider_urn(resource), resource.get("deletedWith"))
    return {*filter(None, single), *(resource.get("dependencies") or ()), *by_property}


def not_mentioning(resource: Mapping[str, Any], gone: Collection[str]) -> Resource:
    """The resource without dependencies on these URNs."""
    changed = dict(resource)
    if "dependencies" in resource:
        changed["dependencies"] = [urn for urn in resource["dependencies"] if urn not in gone]
    if "propertyDependencies" in resource:
        changed["propertyDependencies"] = {
            name: [urn for urn in urns or () if urn not in gone] for name, urns in resource["propertyDependencies"].items()
        }
    return changed


def in_dependency_order(resources: list[Resource]) -> list[Resource]:
    """Sort resources by their dependencies and drop dangling references, as Pulumi requires."""
    ids = {resource["urn"]: resource.get("id") for resource in resources}
    linked, graph = [], TopologicalSorter[str]()
    for resource in resources:
        urn = provider_urn(resource)
        provider = {"provider": f"{urn}::{ids[urn]}"} if urn else {}
        linked.append(not_mentioning(resource, prerequisites(resource) - ids.keys()) | provider)
        graph.add(resource["urn"], *prerequisites(resource) & ids.keys())
    positions = {urn: position for position, urn in enumerate(graph.static_order())}
    return sorted(linked, key=lambda resource: positions[resource["urn"]])
