"""Finds the Docker hosts that have the events of a stack, also while it is down or half created. It decrypts nothing."""

from collections.abc import Mapping
from dataclasses import dataclass

from topologies.spec.fields.stack import Spec
from topologies.spec.host_names import LOCAL_HOST
from topologies.stack.deployed_spec import deployed_spec
from topologies.stack.inventory import Inventory
from topologies.stack.kept import CONVERGENCE_TYPE, read_record
from topologies.stack.stack import Stack
from topologies.stack.state_resources import outputs_of, own_resources


@dataclass(frozen=True)
class Location:
    """`engines` has the address of each Docker host by its name. `spec` is the deployed one; a stack that is down has none."""

    stack: str
    owner: str
    engines: Mapping[str, str]
    spec: Spec | None = None
    inventory: Inventory | None = None

    @classmethod
    def of(cls, inventory: Inventory, spec: Spec | None = None) -> Location:
        engines = {host: inventory.engine_address(host) for host in inventory.docker_hosts}
        return cls(inventory.stack, inventory.owner, engines, spec or inventory.declared, inventory)


def locate(stack: Stack) -> Location:
    """Raises a ToolkitError if the backend does not know the stack."""
    if not stack.has_state:
        return Location.of(stack.access().inventory)
    state = stack.home.export()
    spec = deployed_spec(state, stack.name)
    if inventory := outputs_of(own_resources(state, stack.name), CONVERGENCE_TYPE).get("inventory"):
        return Location.of(Inventory.model_validate(inventory), spec)
    if spec is None and (kept := read_record(stack.home, stack.name)):
        return Location(stack.name, kept.owner, {address: address for address in kept.engines})
    hosts = spec.hosts if spec else {}
    engines = {name: host.docker for name, host in hosts.items()} or {LOCAL_HOST: LOCAL_HOST}
    return Location(stack.name, stack.owner, engines, spec)
