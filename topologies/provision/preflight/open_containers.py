"""Which containers stay although other machines can reach them, because only a new container can be closed.

Releases before 0.10 made such containers on Docker before 28 (`docker/engine/exposure.py`).
"""

import dataclasses
from collections.abc import Iterator

from topologies.docker.containers.node_description import node_description
from topologies.docker.containers.revision import is_outdated
from topologies.docker.engine.engine_state import EngineState
from topologies.endpoint.container import endpoint_description
from topologies.plan.endpoints import planned_endpoints
from topologies.plan.nodes import Plan
from topologies.provision.preflight.survey import Clients
from topologies.provision.preflight.update import Update
lazy from topologies.provision.preflight.change_preview import only_copies


def with_open_containers(update: Update, clients: Clients, is_deployed: bool) -> Update:
    """Leave open the nodes that have the only copy of their data, and everything if the spec `is_deployed` again.

    A command that deploys the same spec again, such as a scheduled `rotate`, promises to replace no node.
    """
    plan = update.plan
    if not plan.sysctls:
        return update
    (host,) = update.hosts
    staying = tuple(outdated_only_by_exposure(plan, host))
    if staying and not is_deployed:
        at_risk = only_copies(clients[host.docker_host], host, plan)
        staying = tuple(container for container in staying if container in at_risk)
    if not staying:
        return update
    return dataclasses.replace(update, plan=dataclasses.replace(plan, left_open=staying))


def outdated_only_by_exposure(plan: Plan, host: EngineState) -> Iterator[str]:
    """The existing containers of nodes and endpoints that are open, and otherwise as planned. Pure."""
    open_plan = dataclasses.replace(plan, sysctls={})
    nodes = [node_description(open_plan, node) for node in plan.nodes]
    endpoints = [endpoint_description(open_plan, entry) for entry in planned_endpoints(plan)]
    for description in (*nodes, *endpoints):
        name = description.name or ""
        if name in host.inspections and not is_outdated(description, host):
            yield name
