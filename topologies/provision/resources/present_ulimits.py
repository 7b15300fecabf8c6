"""Finds the containers whose ulimits are as declared. The provider cannot tell: the engine mixes in its `default-ulimits`."""

from collections.abc import Iterable, Mapping
from typing import Any

from topologies.docker.containers.node_description import node_description
from topologies.docker.engine.engine_state import EngineState
from topologies.endpoint.container import endpoint_description
from topologies.plan.endpoints import planned_endpoints
from topologies.plan.nodes import Plan


def with_declared_ulimits(plan: Plan, states: Iterable[EngineState], clients: Mapping[str, Any]) -> frozenset[str]:
    """The names of the nodes and endpoints whose containers have the declared ulimits. `clients` are keyed by Docker host."""
    present = {(state.docker_host, found.name) for state in states for found in state.containers}
    planned = [
        *((node.name, node.docker_host, node_description(plan, node)) for node in plan.nodes),
        *((entry.name, entry.docker_host, endpoint_description(plan, entry)) for entry in planned_endpoints(plan)),
    ]
    return frozenset(
        name
        for name, host, container in planned
        if (host, container.name) in present and _has(clients[host].api.inspect_container(container.name), container.ulimits)
    )


def _has(inspection: Mapping[str, Any], declared: Mapping[str, int]) -> bool:
    live = {limit["Name"]: limit["Hard"] for limit in inspection["HostConfig"].get("Ulimits") or ()}
    return declared.items() <= live.items()
