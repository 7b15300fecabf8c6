"""Runs `pulumi up` in the middle of another command, such as a rotation."""

from collections.abc import Mapping

from topologies.docker.engine.docker_client import clients_or_errors, use_no_certificates
from topologies.docker.engine.http_proxy import bypass_proxy_for_engine
from topologies.docker.state.state_guard import StateGuard, require_current_state
from topologies.errors import Unreachable
from topologies.stack.absent_hosts import excluded, leave_out, resources_on
from topologies.stack.inventory import Inventory
from topologies.stack.lock import UPDATE
from topologies.stack.pending_edits import as_deployed, program_options
from topologies.stack.stack import Stack


def update_stack(stack: Stack, refresh: bool = False, changes: Mapping[str, str] | None = None) -> str:
    """Deploy the deployed spec again, with `changes` to single fields; returns what changed. Pending edits stay pending.

    With `refresh`, Pulumi first reads what exists, and creates again what is missing. Docker hosts without nodes of the stack
    need not answer: they may be drained and switched off.
    """
    home = stack.home
    with stack.locks.hold(UPDATE):
        home.release_stale_locks(stack.name)
        require_current_state(stack)
        inventory = stack.access().inventory  # under the lock: a host may have been drained during a grace period
        if not inventory.is_on_hosts:
            use_no_certificates()
        for host in inventory.declared.hosts.values():
            bypass_proxy_for_engine(host.docker)
        silent = _silent_unused_hosts(inventory)
        leave_out(home, silent)
        options = excluded(resources_on(home.state["deployment"]["resources"], silent)) if silent else []
        with as_deployed(stack, changes):
            try:
                return home.up(*(["--refresh"] if refresh else []), *options, *program_options(stack, options))
            finally:
                StateGuard.of(stack).save()


def _silent_unused_hosts(inventory: Inventory) -> list[str]:
    unused = {name: host for name, host in inventory.declared.hosts.items() if name not in inventory.docker_hosts}
    return [name for name, client in clients_or_errors(unused).items() if isinstance(client, Unreachable)] if unused else []
