"""Runs `pulumi up` in the middle of another command, such as a rotation."""

from topologies.errors import Unreachable
from topologies.hosts.docker_client import clients_or_errors, use_no_certificates
from topologies.stack.absent_hosts import excluded, leave_out, resources_on
from topologies.stack.lock import UPDATE
from topologies.stack.stack import Stack


def update_stack(stack: Stack, refresh: bool = False) -> str:
    """Update without questions and output; returns what changed.

    With `refresh`, Pulumi first reads what exists, and creates again what is missing. Docker hosts without nodes of the stack
    need not answer: they may be drained and switched off.
    """
    inventory, home = stack.access().inventory, stack.home
    if not (hosts := inventory.declared.hosts):
        use_no_certificates()
    unused = {name: host for name, host in hosts.items() if name not in inventory.docker_hosts}
    silent = [name for name, client in clients_or_errors(unused).items() if isinstance(client, Unreachable)] if unused else []
    leave_out(home, silent)
    with stack.locks.hold(UPDATE):
        home.release_stale_locks(stack.name)
        options = excluded(resources_on(home.state["deployment"]["resources"], silent)) if silent else []
        return home.up(*(["--refresh"] if refresh else []), *options)
