"""The last step of the convergence: every endpoint runs, and leads to the primary."""

from docker.errors import NotFound

from topologies.docker.containers.revival import OWNER_LABEL, revive
from topologies.docker.engine.docker_client import docker_client
from topologies.errors import CheckFailed
from topologies.health.observing.endpoint_routes import misrouted_endpoints
from topologies.health.observing.observation import observe_stack
from topologies.remedies import Remedy
from topologies.stack.endpoint_entry import EndpointEntry
from topologies.stack.inventory import Access, Inventory
from topologies.util.progress import Report
from topologies.util.waiting import wait_until

READY_SECONDS = 30.0


def await_endpoints(access: Access, report: Report) -> None:
    """Start endpoints that were stopped or paused, and wait for them. Raises CheckFailed."""
    if not access.inventory.endpoints:
        return
    for entry in access.inventory.endpoints:
        _revive(access.inventory, entry, report)

    def problems() -> str:
        return "; ".join(misrouted_endpoints(access, observe_stack(access)).values())

    wait_until("the endpoint", problems, READY_SECONDS)


def _revive(inventory: Inventory, entry: EndpointEntry, report: Report) -> None:
    api = docker_client(inventory.engine_address(entry.docker_host)).api
    try:
        found = api.inspect_container(entry.container)
    except NotFound:
        raise CheckFailed(f"the container {entry.container} is gone", Remedy.UP(inventory.stack, when="to put it back")) from None
    if found["Config"]["Labels"].get(OWNER_LABEL) == inventory.owner and (problem := revive(api, found, None, report)):
        raise CheckFailed(problem)
