"""Cleans up after a killed Pulumi, so that the next `up` or `down` can run. It respects the lock of a running Pulumi."""

import contextlib
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

import docker

from topologies.docker.containers import owned_objects
from topologies.docker.engine.agent_engine import agent_elsewhere, this_engine
from topologies.docker.engine.docker_client import docker_client
from topologies.docker.volumes.copy_to_volume import VOLUME_WRITER
from topologies.docker.volumes.volume_files import VOLUME_READER
from topologies.errors import ExitCode, InvalidInput, Unreachable
from topologies.provision.lifecycle.deployed_objects import CONTAINER_TYPE, PRIMARY_TYPE, DeployedObject, deployed_objects
from topologies.provision.lifecycle.unknown_objects import clear_unknown, labels_of
from topologies.provision.lifecycle.update_progress import run_update
from topologies.provision.preflight.parameter_trial import PARAMETER_TRIAL
from topologies.provision.preflight.same_machines import deployed_engines
from topologies.remedies import by_hand
from topologies.spec.host_names import LOCAL_HOST
from topologies.stack.absent_hosts import (
    HOST_PROVIDER,
    absent_hosts,
    excluded,
    forgotten_hosts,
    name_of,
    provider_of,
    resources_on,
)
from topologies.stack.program_state import CREDENTIALS_TYPE
from topologies.stack.pulumi_cli.processes import end_orphaned_plugins
from topologies.stack.pulumi_cli.pulumi_stack import PulumiStack
from topologies.stack.stack import Stack

VOLUME_TYPE = "docker:index/volume:Volume"

Engines = Sequence[docker.DockerClient]


@dataclass(frozen=True)
class StackState:
    """A summary of Pulumi's state: pending operations, all ids, and by id the containers that should be running.

    `engines` are the Docker addresses by host; empty for a single-engine stack. Resources on absent hosts are left out of
    `running`, `engines` and `objects`; `absent` has their URNs. `agent_engine` is where a multi-host stack's backup agent runs.
    `volumes` are (host, name) pairs on the spec's hosts. `publishes_primary`: there is a plain replication, whose URL points to
    one node.
    """

    pending: tuple[str, ...] = ()
    ids: frozenset[str] = frozenset()
    running: Mapping[str, str] = field(default_factory=dict)
    engines: Mapping[str, str] = field(default_factory=dict)
    absent: tuple[str, ...] = ()
    agent_engine: Mapping[str, str] = field(default_factory=dict)
    volumes: frozenset[tuple[str, str]] = frozenset()
    objects: tuple[DeployedObject, ...] = ()
    publishes_primary: bool = False

    @property
    def options(self) -> list[str]:
        """Options of `pulumi up` and `pulumi refresh` that leave out what cannot be reached."""
        return excluded(self.absent)


def parse_state(exported: Mapping[str, Any], absent_hosts: Collection[str] = (), prefix: str = "") -> StackState:
    """Read the output of `pulumi stack export`. A stack that was never up has no deployment.

    `engines`, `agent_engine` and `volumes` are those of the stack whose resource names begin with `prefix`.
    """
    host_provider = f"{prefix}{HOST_PROVIDER}"
    deployment = exported.get("deployment") or {}
    absent = tuple(resources_on(deployment.get("resources") or (), absent_hosts)) if absent_hosts else ()
    pending = tuple(
        f"{operation.get('type', 'unknown')} {str(operation.get('resource', {}).get('urn', '?')).rsplit('::', 1)[-1]}"
        for operation in deployment.get("pending_operations") or ()
    )
    resources = [resource for resource in deployment.get("resources") or () if resource.get("id")]
    running = {
        str(resource["id"]): str(resource.get("inputs", {}).get("name", resource["id"]))
        for resource in resources
        if resource.get("type") == CONTAINER_TYPE and resource.get("inputs", {}).get("mustRun", True)
        if resource.get("urn") not in absent
    }
    engines = deployed_engines((resource for resource in resources if resource.get("urn") not in absent), prefix)
    ids = frozenset(str(resource["id"]) for resource in resources)
    noted = [
        resource.get("inputs", {}).get("agent_engine")
        for resource in resources
        if resource.get("type") == CREDENTIALS_TYPE and name_of(resource) == f"{prefix}credentials"
    ]
    volumes = frozenset(
        (provider.removeprefix(host_provider), str(resource["id"]))
        for resource in resources
        if resource.get("type") == VOLUME_TYPE and (provider := provider_of(resource)).startswith(host_provider)
    )
    objects = tuple(found for found in deployed_objects(resources) if found.urn not in absent)
    publishes = any(resource.get("type") == PRIMARY_TYPE for resource in resources)
    return StackState(pending, ids, running, engines, absent, next(filter(None, noted), {}), volumes, objects, publishes)


def state_of(stack: Stack) -> StackState:
    """The stack's state. Decrypting it finds a wrong passphrase before anything changes."""
    return parse_state(stack.home.state, absent_hosts(stack.home), stack.resource_prefix)


def recover(stacks: Sequence[Stack], connect: Callable[[], Engines], yes: bool = False) -> Engines:
    """Do all repairs that an update of these stacks needs, on the engines that `connect` finds; returns those.

    The stacks share one Pulumi stack. Raises what `finish_interrupted` and `clear_unknown` raise.
    """
    is_certain = finish_interrupted(stacks)
    engines = connect()
    for stack in stacks:
        remove_helpers(engines, stack)
        clear_unknown(engines, stack, is_certain=is_certain, yes=yes)
    return engines


def finish_interrupted(stacks: Sequence[Stack]) -> bool:
    """Clear the locks, processes and pending operations of a killed run, in the Pulumi stack that holds these stacks.

    Returns whether it is certain that no other Pulumi runs: in a remote backend, only a refresh shows that.

    Raises Busy when another process changes the stack, Unreachable for a wrong passphrase or an unknown stack, and when a
    backup agent is on another machine: Pulumi would take it for gone.
    """
    if not stacks:
        return False
    home = stacks[0].home
    home.release_stale_locks(stacks[0].name)
    end_orphaned_plugins(home.workspace.folder)
    for stack in stacks:
        _require_agent_here(stack)
    state = state_of(stacks[0])
    if state.pending:
        print(f"recover: an earlier run was interrupted ({', '.join(state.pending)}); reading what exists", flush=True)
        refresh(home, ["--clear-pending-creates", *state.options])
    return bool(state.pending) or home.workspace.backend_folder is not None


def _require_agent_here(stack: Stack) -> None:
    noted = state_of(stack).agent_engine
    present = this_engine() if noted else None
    if reason := agent_elsewhere(stack.name, noted, present, forgotten_hosts(stack.home)):
        raise Unreachable(reason)


def remove_helpers(engines: Engines, stack: Stack) -> None:
    """Remove the short-lived containers that a killed run has left."""
    for client in engines:
        for purpose in (VOLUME_READER, VOLUME_WRITER, PARAMETER_TRIAL):
            owned_objects.remove_abandoned(client, purpose, stack.name)


def open_engines(stack: Stack, state: StackState) -> list[docker.DockerClient]:
    """A client of every Docker engine of a stack.

    While nothing runs, the state may lack engines, but the hosts of the spec keep the stack's data. The spec may have another
    address for a host by now. Nodes in a state without engines are on the one that this environment uses, whatever the spec says.

    Raises Unreachable.
    """
    addresses = dict(state.engines)
    if addresses or not state.running:
        with contextlib.suppress(InvalidInput):
            hosts = stack.spec().hosts
            known = {name: host.docker for name, host in hosts.items() if name not in absent_hosts(stack.home)}
            addresses = {name: known.get(name, address) for name, address in addresses.items()}
            addresses |= {} if state.running else known
    return [docker_client(address) for address in addresses.values() or (LOCAL_HOST,)]


def refresh(home: PulumiStack, options: Sequence[str]) -> None:
    """Run `pulumi refresh`, showing only problems. Raises the reason if it fails."""
    arguments = ["refresh", "--yes", "--skip-preview", "--non-interactive", "--suppress-outputs", *options]
    if run_update(home, arguments, lambda _line: None, by_hand("run the same command again")) == ExitCode.INTERRUPTED:
        raise KeyboardInterrupt


def volumes_of(clients: Iterable[docker.DockerClient], stack: Stack) -> tuple[str, ...]:
    """Names of the stack's volumes on these engines."""
    wanted = labels_of(stack)
    found = (volume for client in clients for volume in client.api.volumes(filters=wanted).get("Volumes") or ())
    return tuple(sorted({volume["Name"] for volume in found}))
