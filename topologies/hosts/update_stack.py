"""Runs `pulumi up` in the middle of another command, such as a rotation."""

from topologies.errors import Unreachable
from topologies.hosts.docker_client import clients_or_errors
from topologies.spec.fields.stack import Spec
from topologies.stack import other_project, pulumi
from topologies.stack.absent_hosts import leave_out
from topologies.stack.inventory import Inventory


def update_stack(inventory: Inventory, refresh: bool = False) -> str:
    """`pulumi.up`, also while Docker hosts without nodes of the stack do not answer: they may be drained and switched off."""
    if inventory.is_on_hosts and not other_project.is_meant():
        hosts = Spec.model_validate(inventory.spec).hosts
        unused = {name: host for name, host in hosts.items() if name not in inventory.docker_hosts}
        found = clients_or_errors(unused) if unused else {}
        leave_out([name for name, client in found.items() if isinstance(client, Unreachable)])
    return pulumi.up(inventory.stack, refresh=refresh)
