"""How the containers of a stack differ from what its spec asks for: image, limits, hardening, addresses, mounts."""

import re
from collections.abc import Collection, Iterator, Mapping
from typing import Any

from docker.errors import APIError, NotFound

from topologies.docker.containers.container_comparison import (
    declared_container,
    declared_endpoint,
    live_container,
    transformed_settings,
)
from topologies.docker.containers.foreign_limits import foreign_limits
from topologies.docker.containers.node_containers import Containers
from topologies.docker.engine.docker_client import docker_client
from topologies.docker.engine.stack_engines import StackEngines
from topologies.endpoint.container import endpoint_memory_mib
from topologies.errors import Unreachable
from topologies.health.observing.drift import Drift
from topologies.plan.nodes import LABEL_PREFIX
from topologies.stack.endpoint_entry import EndpointEntry
from topologies.stack.inventory import Inventory, NodeEntry


def container_drift(inventory: Inventory, answering: Collection[str] | None = None) -> Iterator[Drift]:
    """Containers that are not as the spec asks for them: all, or only those of the nodes that are `answering`."""
    containers, engines = Containers(inventory), StackEngines(inventory)
    for node in inventory.nodes:
        if answering is not None and node.name not in answering:
            continue
        try:
            yield from _drift_of(containers, engines, node, is_answering=answering is not None)
        except (Unreachable, APIError) as error:
            yield Drift(node.name, "container", "as declared", f"not known: {error!s}", is_known=False)


def endpoint_drift(inventory: Inventory) -> Iterator[Drift]:
    """Containers of endpoints that are not as the spec asks for them."""
    for entry in inventory.endpoints:
        try:
            yield from _endpoint_drift(inventory, entry)
        except NotFound:
            yield Drift(entry.name, "container", entry.container, "missing")
        except (Unreachable, APIError) as error:
            yield Drift(entry.name, "container", "as declared", f"not known: {error!s}", is_known=False)


def _endpoint_drift(inventory: Inventory, entry: EndpointEntry) -> Iterator[Drift]:
    """An endpoint holds no data, so a changed one is simply created again."""
    engine = inventory.engine_address(entry.docker_host)
    api = docker_client(engine).api
    inspection = api.inspect_container(entry.container)
    live = live_container(inspection)
    if not entry.address:  # Docker chooses it
        live["networks"] = re.sub(r" [0-9.]+", " ", live["networks"])
    declared = declared_endpoint(inventory, entry, endpoint_memory_mib(inventory.declared))
    for fact, wanted, found in _differences(inventory, declared, live, _foreign(api, inspection, declared)):
        yield Drift(entry.name, fact, wanted, found, obsolete="" if fact == "state" else entry.container, engine=engine)


def _foreign(api: Any, inspection: Mapping[str, Any], declared: Mapping[str, str]) -> dict[str, str]:
    return {limit.name: limit.value for limit in foreign_limits(api, inspection, has_cpu_limit="CPUs" in declared)}


def _differences(
    inventory: Inventory, declared: Mapping[str, str], live: Mapping[str, str], foreign: Mapping[str, str]
) -> list[tuple[str, str, str]]:
    """Each setting with its declared and its live value, except those that a transform decides."""
    differences = [(fact, wanted, live[fact]) for fact, wanted in declared.items() if live[fact] != wanted]
    differences += [(fact, "none", value) for fact, value in foreign.items()]
    transformed = transformed_settings(inventory)
    return [difference for difference in differences if difference[0] not in transformed]


def _drift_of(containers: Containers, engines: StackEngines, node: NodeEntry, is_answering: bool) -> Iterator[Drift]:
    inspection = containers.inspect(node)
    if inspection is not None:
        declared, live = declared_container(containers.inventory, node), live_container(inspection)
        declared["image"] = containers.image_id(node)
        foreign = _foreign(engines.of(node).api, inspection, declared)
        for difference in _differences(containers.inventory, declared, live, foreign):
            yield Drift(node.name, *difference)
        return
    renamed = next(containers.labelled(f"{LABEL_PREFIX}.node={node.name}"), None)
    if renamed is None and is_answering:
        raise Unreachable("the servers answer, but do not run on the Docker engine that this environment uses")
    yield Drift(node.name, "container", node.container, renamed.name if renamed else "missing")
