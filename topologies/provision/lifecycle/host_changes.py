"""Drains, resumes or forgets a Docker host of a stack."""

from collections.abc import Iterator, Mapping
from fnmatch import fnmatch
from typing import Any

from topologies.backup.docker_objects import agent_container
from topologies.docker.engine.docker_client import clients_or_errors, docker_client
from topologies.docker.state.state_guard import require_current_state
from topologies.docker.swarm.membership import remove_host
from topologies.errors import CheckFailed, ExitCode, InvalidInput, Unreachable, UsageError
from topologies.health.observing.observation import Observation, observe_stack
from topologies.health.observing.shards import live_shards
from topologies.operations.converge.leaving_nodes import takes_no_part
from topologies.operations.converge.restart_order import accepts_loss
from topologies.operations.converge.spread_primaries import spread_primaries
from topologies.provision.lifecycle.bring_up import bring_up
from topologies.provision.lifecycle.find_deployment import deployment_of
from topologies.provision.lifecycle.old_copies import require_no_old_copies
from topologies.remedies import Remedy
from topologies.spec.checks import check
from topologies.spec.fields.stack import HostSpec, Spec
from topologies.spec.host_names import LOCAL_HOST
from topologies.stack import absent_hosts
from topologies.stack.deployed_spec import deployed_spec
from topologies.stack.inventory import Inventory
from topologies.stack.lock import UPDATE
from topologies.stack.pending_edits import as_deployed
from topologies.stack.stack import Stack
from topologies.stack.state_resources import not_mentioning
from topologies.util.progress import Report


def drain(stack: Stack, host: str) -> int:
    """Move all nodes of a host to others, one after the other; returns one of our exit codes.

    If that is not possible, raises ToolkitError before marking the host as drained, which would make every later `up` fail.
    """
    _require_idle(stack)
    spec = _spec(stack)
    _require_host(spec, host)
    _require_enough_others(stack, spec, host)
    _require_all_answer(stack, spec)
    _set_drained(stack, host, True)
    return _bring_up(stack, {})


def resume(stack: Stack, host: str, report: Report = print) -> int:
    """Let a drained host have its share of the nodes again, also of the primaries.

    Raises CheckFailed when it has data from before it was forgotten.
    """
    _require_idle(stack)
    spec = _spec(stack)
    _require_host(spec, host)
    _set_drained(stack, host, False)
    machine = (_declared_host(stack, host) if spec.hosts[host].drained else None) or spec.hosts[host]
    require_no_old_copies(stack, host, docker_client(machine.docker))
    code = _bring_up(stack, {f"hosts.{host}": machine.model_dump_json(), _drained(host): "false"})
    if code == ExitCode.OK:
        spread_primaries(stack.access(), report)
    return code


def forget(stack: Stack, host: str, accept_loss: bool = False, report: Report = print) -> int:
    """Recreate the nodes of a permanently lost host on the others. The machine cannot rejoin if it comes back.

    Raises CheckFailed if no other host has a copy of their data, unless `accept_loss` is set. LOCAL_HOST stands for the lost
    machine that ran the backup agent, which this machine replaces.
    """
    _require_idle(stack)
    spec = _spec(stack)
    if host == LOCAL_HOST and spec.hosts:
        report(f"if the former machine comes back, remove its backup agent: docker rm --force {agent_container(stack.name)}")
        return _without_host(stack, host)
    _require_host(spec, host)
    _require_enough_others(stack, spec, host)
    _require_lost(stack, spec, host, accept_loss)
    remove_host({name: one for name, one in spec.hosts.items() if name != host}, spec.hosts[host])
    report(f"host {host} is no member of the swarm any more, so its nodes stop if it comes back")
    _set_drained(stack, host, True)
    return _without_host(stack, host)


def _without_host(stack: Stack, host: str) -> int:
    """Remove a host's resources from Pulumi's state, then bring the stack up."""
    with stack.locks.hold(UPDATE):
        stack.home.release_stale_locks(stack.name)
        stack.home.import_state(without(stack.home.export(), host, stack.resource_prefix))
    absent_hosts.forget(stack.home, host)
    return _bring_up(stack, {})


def without(exported: dict[str, Any], host: str, prefix: str = "") -> dict[str, Any]:
    """Remove a host's resources, and all references to them, from an exported state. Pure."""
    resources = exported["deployment"]["resources"]
    gone = frozenset(absent_hosts.resources_on(resources, [host], prefix))
    kept = [not_mentioning(one, gone) for one in resources if one["urn"] not in gone]
    return {**exported, "deployment": {**exported["deployment"], "resources": kept}}


def _require_idle(stack: Stack) -> None:
    """Raises Busy and OlderState when `bring_up` would, before the configuration or the swarm is changed."""
    stack.locks.require_none(UPDATE)
    stack.locks.require_no_rival(UPDATE)
    require_current_state(stack)


def _spec(stack: Stack) -> Spec:
    """The deployed spec, plus the drain overrides that have not been deployed yet."""
    return deployed_spec(stack.home.export(), stack.name, _drained_hosts(stack)) or stack.spec(stack.overrides())


def _declared_host(stack: Stack, host: str) -> HostSpec | None:
    """The host as currently declared: a drained host's name may point to a new machine. None if it cannot be read."""
    try:
        return stack.project.declared(stack.name)[1].hosts.get(host)
    except InvalidInput:  # `as_deployed` reports the invalid spec
        return None


def _drained(host: str) -> str:
    return f"hosts.{host}.drained"


def _drained_hosts(stack: Stack) -> dict[str, str]:
    return {path: value for path, value in stack.overrides().items() if fnmatch(path, _drained("*"))}


def _set_drained(stack: Stack, host: str, is_drained: bool) -> None:
    stack.override({_drained(host): "true" if is_drained else None})


def _bring_up(stack: Stack, changes: Mapping[str, str]) -> int:
    with as_deployed(stack, {**_drained_hosts(stack), **changes}):
        return bring_up(deployment_of(stack.project, stack.name))


def _require_host(spec: Spec, host: str) -> None:
    if host not in spec.hosts:
        raise UsageError(f"there is no host {host!r} in the deployed spec; its hosts are {', '.join(spec.hosts) or 'none'}")


def _require_all_answer(stack: Stack, spec: Spec) -> None:
    found = clients_or_errors({name: one for name, one in spec.hosts.items() if not one.drained})
    if silent := [name for name, client in found.items() if isinstance(client, Unreachable)]:
        raise Unreachable(
            f"nodes move only while all hosts answer, and {' and '.join(silent)} does not. Nothing was changed",
            Remedy.FORGET_HOST(stack, silent[0], when="if the machine is lost for good"),
        )


def _require_enough_others(stack: Stack, spec: Spec, host: str) -> None:
    """Raises InvalidInput when the other hosts cannot have all nodes."""
    hosts = {**spec.hosts, host: spec.hosts[host].model_copy(update={"drained": True})}
    # A deployed spec has every default, also of sections that a spec of its topology must not name.
    without_defaults = spec.model_copy(update={"hosts": hosts}).model_dump(mode="json", exclude_defaults=True)
    check(Spec.model_validate(without_defaults), stack.name).raise_if_invalid(f"the spec of stack {stack} without host {host}")


def _require_lost(stack: Stack, spec: Spec, host: str, accept_loss: bool) -> None:
    """Raises CheckFailed while the engine or a node of a host answers, and when data would be lost with the host."""
    access = stack.access()
    observation = observe_stack(access)
    alive = [node.name for node in observation.answering if access.inventory.node(node.name).docker_host == host]
    if alive or _answers(spec.hosts[host]):
        what = f"{', '.join(alive)} on it answers" if alive else "its Docker engine answers"
        raise CheckFailed(f"host {host} is not lost: {what}", Remedy.DRAIN_HOST(stack, host, when="to move its nodes"))
    if accept_loss or accepts_loss(access.inventory):
        return
    if only := tuple(without_copy(observation, access.inventory, host)):
        raise CheckFailed(
            f"no other host that answers has the data of {', '.join(only)}, so the stack would go on without it. Nothing was "
            "changed",
            Remedy.FORGET_HOST_WITH_LOSS(stack, host, when="if the machine cannot be repaired", gives_up="that data"),
        )


def _answers(host: HostSpec) -> bool:
    try:
        docker_client(host.docker)
    except Unreachable:
        return False
    return True


def without_copy(observation: Observation, inventory: Inventory, host: str) -> Iterator[str]:
    """Data nodes on a lost host whose shard has its data on no other host. Pure."""
    on_host = {node.name for node in inventory.data_nodes if node.docker_host == host}
    for shard in live_shards(observation, inventory).values():
        others = (observation.of(name) for name in shard.nodes if name not in on_host)
        if not any(node.holds_data or (node.is_primary and not takes_no_part(node)) for node in others):
            yield from (name for name in shard.nodes if name in on_host)
