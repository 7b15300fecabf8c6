"""Other machines

Docker before 28 forwards their packets to containers, also behind ports on loopback.
"""

from typing import Any

import pytest

from topologies.backup.docker_objects import agent_container
from topologies.docker.engine.exposure import forwards_from_neighbours
from topologies.health.observing.open_containers import describe_open, is_open, open_servers
from topologies.monitoring import image
from topologies.plan.nodes import is_for_this_machine
from topologies.remedies import Remedy, advised
from topologies.spec.host_names import LOCAL_HOST
from topologies.stack.inventory import Inventory

pytestmark = pytest.mark.only_if.with_args(lambda inventory: is_for_this_machine(inventory.declared))


def agents_of(inventory: Inventory) -> list[str]:
    containers = []
    if inventory.declared.backup.needs_agent:
        containers.append(agent_container(inventory.stack))
    if inventory.declared.monitoring is not None:
        containers.append(image.CONTAINER)
    return containers


def test_an_engine_that_lets_other_machines_in_is_reported(inventory: Inventory, engines: dict[str, Any]) -> None:
    names = list(open_servers(engines[LOCAL_HOST], inventory))
    assert not names, str(describe_open(names, inventory))


@pytest.mark.only_if.with_args(agents_of)
def test_no_other_machine_can_connect_to_an_agent(inventory: Inventory, engines: dict[str, Any]) -> None:
    engine = engines[LOCAL_HOST]
    if not forwards_from_neighbours(engine.info()):
        return
    for container in agents_of(inventory):
        problem = advised(f"other machines in the network segment can connect to {container}", Remedy.UP(inventory.stack))
        assert not is_open(engine.api.inspect_container(container)), str(problem)
