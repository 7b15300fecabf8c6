"""The steps of `up` for multi-host stacks: handling unreachable, returning and drained hosts."""

from collections.abc import Sequence

from topologies.docker.engine.docker_client import clients_or_errors, docker_client
from topologies.docker.swarm.membership import await_leader, rejoining, removed_hosts
from topologies.errors import CheckFailed, ExitCode, Unreachable
from topologies.provision.lifecycle.recovery import StackState
from topologies.provision.lifecycle.unknown_objects import objects_of, remove_leftovers
from topologies.remedies import Remedy
from topologies.spec.fields.stack import Spec
from topologies.spec.majority_after_loss import survives_loss
from topologies.stack.absent_hosts import absent_hosts, leave_out
from topologies.stack.stack import Stack
lazy from topologies.provision.lifecycle.old_copies import delete_old_copies, require_no_old_copies

# `old_copies` is imported where it is needed: it loads the Redis client, and most stacks have one host.


def require_members(stack: Stack, spec: Spec, state: StackState) -> None:
    """Raises CheckFailed when a host still has nodes, but no place in the swarm, as after an interrupted `hosts forget`.

    Its nodes can then neither start nor move.
    """
    names = sorted({host for host, _ in state.volumes} & (spec.hosts.keys() - absent_hosts(stack.home)))
    clients = {name: docker_client(spec.hosts[name].docker) for name in names}
    infos = {name: client.info() for name, client in clients.items()}
    if removed := removed_hosts(clients, infos):
        join = Remedy.JOIN_HOSTS(stack, when="after that", then="this command again")
        raise CheckFailed(*rejoining(removed[0], spec.hosts[removed[0]]), join)
    if outside := [name for name, info in infos.items() if info["Swarm"]["LocalNodeState"] == "inactive"]:
        reason = f"host {' and '.join(outside)} has nodes of stack {stack}, but is in no swarm"
        raise CheckFailed(reason, Remedy.JOIN_HOSTS(stack, then="this command again"))


def clean_newcomers(stack: Stack, spec: Spec, state: StackState) -> None:
    """Remove the containers that a forgotten host still has when it comes back.

    Raises CheckFailed when it is to have nodes again, and still has data.
    """
    known = {*state.engines, *absent_hosts(stack.home)}
    names = [name for name in spec.hosts if name not in known] if state.engines else []
    engines = {name: docker_client(spec.hosts[name].docker) for name in names}
    leftovers = [found for found in objects_of(engines.values(), stack) if found.id not in state.ids]
    remove_leftovers(stack, leftovers)  # other nodes took over its shards
    for name, client in engines.items():
        if not spec.hosts[name].drained:
            require_no_old_copies(stack, name, client)


def leave_out_silent_hosts(stack: Stack, spec: Spec) -> tuple[str, ...]:
    """Exclude unreachable hosts from this update, and return their names. Raises Unreachable if too many are down.

    Drained hosts are not reported as missing.
    """
    found = clients_or_errors(spec.hosts) if spec.hosts else {}
    errors = {name: error for name, error in found.items() if isinstance(error, Unreachable)}
    for name, error in errors.items():
        if not spec.hosts[name].drained:
            _report(f"host {name} is left as it is: {error!s}")
    if errors and not survives_loss(len(spec.hosts), len(errors)):
        raise Unreachable(f"{len(errors)} of {len(spec.hosts)} hosts of stack {stack} do not answer, so nothing was changed")
    await_leader(found[name] for name, host in spec.hosts.items() if name not in errors and not host.drained)
    leave_out(stack.home, {*absent_hosts(stack.home), *errors})
    return tuple(name for name in errors if not spec.hosts[name].drained)


def clean_former_places(stack: Stack, spec: Spec, state: StackState) -> None:
    """After an update that began with `state`: delete the data that moved nodes have left behind, if no host is missing."""
    absent = absent_hosts(stack.home)
    if spec.hosts and all(spec.hosts[name].drained for name in absent & spec.hosts.keys()):
        engines = {name: docker_client(host.docker) for name, host in spec.hosts.items() if name not in absent}
        delete_old_copies(stack, engines, state.volumes, _report)


def report_absent(stack: Stack, absent: Sequence[str]) -> ExitCode:
    _report(f"host {' and '.join(absent)} was left as it is: run `{Remedy.UP(stack).command()}` again when it answers")
    return ExitCode.MISSED


def _report(line: str) -> None:
    print(f"up: {line}", flush=True)
