"""Cleans up after a killed Pulumi, so that the next `up` or `down` can run.

It removes Docker objects by their labels alone, and never a data volume. It respects the lock of a running Pulumi.
"""

import contextlib
from collections.abc import Collection, Iterable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from typing import Any, Literal

import docker
from docker.errors import APIError, NotFound

from topologies.docker.containers import owned_objects
from topologies.docker.engine.agent_engine import agent_elsewhere, this_engine
from topologies.docker.engine.docker_client import docker_client
from topologies.docker.network.remove_network import remove_network
from topologies.docker.volumes.copy_to_volume import VOLUME_WRITER
from topologies.docker.volumes.volume_files import VOLUME_READER
from topologies.errors import CheckFailed, ExitCode, InvalidInput, Unreachable
from topologies.plan.nodes import LABEL_PREFIX, TEMPORARY_REPLICA
from topologies.provision.lifecycle.deployed_objects import DeployedObject, deployed_objects
from topologies.provision.lifecycle.update_progress import run_update
from topologies.provision.preflight.parameter_trial import PARAMETER_TRIAL
from topologies.remedies import Remedy, by_hand
from topologies.spec.fields.stack import HostSpec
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
from topologies.stack.consent import has_consent
from topologies.stack.pulumi_cli.processes import end_orphaned_plugins
from topologies.stack.pulumi_cli.pulumi_stack import PulumiStack
from topologies.stack.stack import Stack

SHARD_LABEL = f"{LABEL_PREFIX}.shard"
CONTAINER_TYPE = "docker:index/container:Container"
VOLUME_TYPE = "docker:index/volume:Volume"
PROVIDER_TYPE = "pulumi:providers:docker"
CREDENTIALS_TYPE = "pulumi-python:dynamic/redis:Credentials"
PRIMARY_TYPE = "pulumi-python:dynamic/redis:Primary"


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

    `engines` and `volumes` are those of the stack whose resource names begin with `prefix`.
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
    engines = {
        name_of(resource).removeprefix(host_provider): str(resource["inputs"]["host"])
        for resource in resources
        if resource.get("type") == PROVIDER_TYPE and resource.get("inputs", {}).get("host")
        if name_of(resource).startswith(host_provider) and resource.get("urn") not in absent
    }
    ids = frozenset(str(resource["id"]) for resource in resources)
    noted = [resource.get("inputs", {}).get("agent_engine") for resource in resources if resource.get("type") == CREDENTIALS_TYPE]
    volumes = frozenset(
        (provider.removeprefix(host_provider), str(resource["id"]))
        for resource in resources
        if resource.get("type") == VOLUME_TYPE and (provider := provider_of(resource)).startswith(host_provider)
    )
    objects = tuple(found for found in deployed_objects(resources) if found.urn not in absent)
    publishes = any(resource.get("type") == PRIMARY_TYPE for resource in resources)
    return StackState(pending, ids, running, engines, absent, next(filter(None, noted), {}), volumes, objects, publishes)


@dataclass(frozen=True)
class StackObject:
    """A container or network that carries the labels of the stack and its owner.

    `status` is that of a container ("running", "paused", …), `shard` that of a data node, 0 for everything else.
    """

    kind: Literal["container", "network"]
    id: str
    name: str
    status: str = ""
    shard: int = 0


def unknown_objects(found: Iterable[StackObject], state: StackState) -> tuple[StackObject, ...]:
    """Objects that are not in the state; containers before the networks that they use."""
    unknown = (one for one in found if one.id not in state.ids)
    return tuple(sorted(unknown, key=lambda one: (one.kind != "container", one.name)))


def only_copies(found: Collection[StackObject], state: StackState) -> tuple[StackObject, ...]:
    """Data nodes that are not in the state, and may have data in memory that no node in the state has."""
    running = [one for one in found if one.shard and one.status in ("running", "paused")]
    served = {one.shard for one in running if one.id in state.ids}
    return tuple(one for one in running if one.id not in state.ids and one.shard not in served)


def recover(stack: Stack, keeps_data: bool = True) -> StackState:
    """Do all repairs, on all hosts that answer; returns the state that the next command starts from.

    Raises Busy when another process changes the stack, Unreachable for a wrong passphrase or an unknown stack, and when the
    backup agent is on another machine: Pulumi would take it for gone. Raises CheckFailed when data would be lost, if it
    `keeps_data`.
    """
    home, prefix = stack.home, stack.resource_prefix
    home.release_stale_locks(stack.name)
    end_orphaned_plugins(home.workspace.folder)
    before = parse_state(home.state, absent_hosts(home), prefix)
    present = this_engine() if before.agent_engine else None
    if reason := agent_elsewhere(stack.name, before.agent_engine, present, forgotten_hosts(home)):
        raise Unreachable(reason)
    state = finish_pending(home, before, prefix)
    engines = open_engines(stack, state)
    for client in engines:
        for purpose in (VOLUME_READER, VOLUME_WRITER, PARAMETER_TRIAL):
            owned_objects.remove_abandoned(client, purpose, stack.name)
    certain = bool(before.pending) or home.workspace.backend_folder is not None
    remove_unknown(engines, stack, state, certain, keeps_data)
    return state


def require_same_machines(stack: Stack, state: StackState, hosts: Mapping[str, HostSpec]) -> None:
    """Raises CheckFailed when the spec gives the name of a host to another machine: nodes would run on both."""
    for name in sorted(state.engines.keys() & hosts.keys()):
        before, now = state.engines[name], hosts[name].docker
        if now != before and not docker_client(now).api.containers(all=True, filters=labels_of(stack)):
            raise CheckFailed(
                f"host {name} is another machine now, and its containers are on the one at {before}. Set that address again, "
                "and give the new machine another name",
                Remedy.DRAIN_HOST(stack, name, when="to empty the old one"),
                Remedy.FORGET_HOST(stack, name, when="if it is lost for good", then="change the address"),
            )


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


def finish_pending(home: PulumiStack, state: StackState, prefix: str = "") -> StackState:
    """Refresh the state if it has pending operations, and return the result."""
    if not state.pending:
        return state
    print(f"recover: an earlier run was interrupted ({', '.join(state.pending)}); reading what exists", flush=True)
    refresh(home, ["--clear-pending-creates", *state.options])
    return parse_state(home.state, absent_hosts(home), prefix)


def refresh(home: PulumiStack, options: Sequence[str]) -> None:
    """Run `pulumi refresh`, showing only problems. Raises the reason if it fails."""
    arguments = ["refresh", "--yes", "--skip-preview", "--non-interactive", "--suppress-outputs", *options]
    if run_update(home, arguments, lambda _line: None, by_hand("run the same command again")) == ExitCode.INTERRUPTED:
        raise KeyboardInterrupt


def labels_of(stack: Stack, owner: str | None = None) -> dict[str, list[str]]:
    """Docker's filter for the objects of this stack in this backend, or of another `owner`."""
    return {"label": [f"{LABEL_PREFIX}.stack={stack}", f"{LABEL_PREFIX}.owner={owner or stack.owner}"]}


def volumes_of(clients: Iterable[docker.DockerClient], stack: Stack, owner: str | None = None) -> tuple[str, ...]:
    """Names of the stack's volumes on these engines."""
    wanted = labels_of(stack, owner)
    found = (volume for client in clients for volume in client.api.volumes(filters=wanted).get("Volumes") or ())
    return tuple(sorted({volume["Name"] for volume in found}))


def _objects_of(client: docker.DockerClient, stack: Stack, owner: str | None) -> tuple[StackObject, ...]:
    """Containers and networks of the stack.

    Without temporary replicas: they are never in the state, may hold a shard's only copy, and leave with the next `up`.
    """
    containers = client.api.containers(all=True, filters=labels_of(stack, owner))
    networks = client.api.networks(filters=labels_of(stack, owner))
    return (
        *(
            StackObject("container", one["Id"], one["Names"][0].lstrip("/"), one["State"], int(labels.get(SHARD_LABEL, 0)))
            for one in containers
            if TEMPORARY_REPLICA not in (labels := one.get("Labels") or {})
        ),
        *(StackObject("network", one["Id"], one["Name"]) for one in networks),
    )


def remove_unknown(
    engines: Iterable[docker.DockerClient],
    stack: Stack,
    state: StackState,
    certain: bool,
    keeps_data: bool,
    owner: str | None = None,
) -> None:
    """Remove the stack's containers and networks that are not in its state.

    They are only reported unless it is `certain` that no other Pulumi is creating them: a remote backend's locks are not visible
    here. With `keeps_data`, raises CheckFailed before removing any if a node has unsaved data.
    """
    found = {one: client for client in engines for one in _objects_of(client, stack, owner)}
    unknown = unknown_objects(found, state)
    if not unknown:
        return
    if keeps_data and not _accepts_loss(stack):
        _require_files(stack, {one: found[one] for one in only_copies(found, state)})
    names = ", ".join(f"{one.kind} {one.name}" for one in unknown)
    if not certain:
        print(
            f"recover: not in the state of stack {stack}: {names}; if no other Pulumi is creating them, remove them with docker"
        )
        return
    print(f"recover: removing what is not in the state of stack {stack}: {names}; data volumes stay", flush=True)
    for one in unknown:
        _remove(found[one], one)


def _accepts_loss(stack: Stack) -> bool:
    try:
        return has_consent(stack.name, stack.home.variables) or stack.spec().change.accept_loss
    except (InvalidInput, Unreachable):  # no spec, or a program's stack that never came up
        return False


def _require_files(stack: Stack, nodes: Mapping[StackObject, docker.DockerClient]) -> None:
    with ThreadPoolExecutor() as pool:
        losses = [f"{node.name} {loss}" for node, loss in zip(nodes, pool.map(_loss, nodes.values(), nodes), strict=True) if loss]
    if losses:
        raise CheckFailed(
            f"Pulumi's state does not know running nodes of stack {stack}, and data would be lost with them: "
            f"{'; '.join(losses)}. Nothing was removed. Bring the state back",
            Remedy.UP_WITH_LOSS(stack, when="if it is lost"),
        )


def _loss(client: docker.DockerClient, node: StackObject) -> str | None:
    from topologies.operations.converge.data_files import loss_without_state  # noqa: PLC0415 - slow, and rarely needed

    if node.status == "paused":
        return "is paused (docker unpause)"
    try:
        return loss_without_state(client.containers.get(node.id))
    except NotFound:
        return None
    except APIError as error:
        return f"cannot be asked: {error.explanation or error}"


def _remove(client: docker.DockerClient, found: StackObject) -> None:
    try:
        if found.kind == "network":
            remove_network(client, found.id)
            return
        container = client.containers.get(found.id)
        if container.status == "running":
            container.stop()  # with the container's own time limit: a server may have data to write
        container.remove(force=True, v=False)
    except NotFound:
        return
    except APIError as error:
        raise Unreachable(
            f"the {found.kind} {found.name} was left by an interrupted run and cannot be removed: {error.explanation or error}"
        ) from None
