"""Deals with containers and networks that have the labels of a stack, but are not in Pulumi's state.

Containers are imported into the state wherever that is possible. Only the rest is removed, and never a data volume.
"""

from collections.abc import Collection, Iterable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from dataclasses import dataclass, field
from itertools import product
from typing import Literal

import docker
from docker.errors import APIError, NotFound

from topologies.docker.engine.docker_client import address_of, address_of_client
from topologies.docker.engine.docker_context import is_same_address
from topologies.docker.network.remove_network import remove_network
from topologies.errors import CheckFailed, InvalidInput, Unreachable
from topologies.plan.nodes import LABEL_PREFIX, TEMPORARY_REPLICA
from topologies.provision.lifecycle.confirmation import confirm
from topologies.provision.lifecycle.container_import import LiveContainer, with_imports
from topologies.provision.lifecycle.deployed_objects import deployed_objects
from topologies.remedies import Remedy
from topologies.stack.consent import has_consent
from topologies.stack.stack import Stack
from topologies.stack.state_resources import State, own_resources, resources_in
lazy from topologies.operations.converge.data_files import loss_without_state

SHARD_LABEL = f"{LABEL_PREFIX}.shard"
Engines = Collection[docker.DockerClient]


@dataclass(frozen=True)
class StackObject:
    """A container or network that carries the labels of the stack and its owner.

    `status` is that of a container ("running", "paused", …), `shard` that of a data node, 0 for everything else.
    """

    kind: Literal["container", "network"]
    id: str
    name: str
    client: docker.DockerClient = field(compare=False, repr=False)
    status: str = ""
    shard: int = 0

    @property
    def is_running(self) -> bool:
        return self.status in ("running", "paused")


@dataclass(frozen=True)
class Unknown:
    """What a state lacks of a stack. `state` is that state with the `importable` containers, and the `leftovers` have no place.

    Without `has_stack`, the state lacks the stack's passwords or its network, so its nodes can be neither imported nor gated.
    """

    state: State
    has_stack: bool = True
    importable: Sequence[StackObject] = ()
    leftovers: Sequence[StackObject] = ()

    @property
    def running_leftovers(self) -> list[StackObject]:
        return [leftover for leftover in self.leftovers if leftover.is_running]


def labels_of(stack: Stack) -> dict[str, list[str]]:
    """Docker's filter for the objects of this stack in this backend."""
    return {"label": [f"{LABEL_PREFIX}.stack={stack}", f"{LABEL_PREFIX}.owner={stack.owner}"]}


def objects_of(engines: Engines, stack: Stack) -> list[StackObject]:
    """The containers of a stack, followed by the networks that they use.

    Without temporary replicas: they are never in the state, may hold a shard's only copy, and leave with the next `up`.
    """
    found = set()  # every host lists an overlay network
    for client in engines:
        for entry in client.api.containers(all=True, filters=labels_of(stack)):
            labels = entry.get("Labels") or {}
            if TEMPORARY_REPLICA not in labels:
                name, shard = entry["Names"][0].lstrip("/"), int(labels.get(SHARD_LABEL, 0))
                found.add(StackObject("container", entry["Id"], name, client, entry["State"], shard))
        for entry in client.api.networks(filters=labels_of(stack)):
            found.add(StackObject("network", entry["Id"], entry["Name"], client))
    return sorted(found, key=lambda stack_object: (stack_object.kind != "container", stack_object.name))


def find_unknown(engines: Engines, stack: Stack) -> Unknown:
    """Compare the stack's objects with its state. They are listed first, so that the state has those of a finished update."""
    found = objects_of(engines, stack)
    state = stack.home.export()
    missing = _missing_in(state, found)
    if not missing:
        return Unknown(state)
    if not own_resources(state, stack.name) or any(stack_object.kind == "network" for stack_object in missing):
        return Unknown(state, has_stack=False, leftovers=missing)
    completed = with_imports(state, stack.name, list(_inspected(engines, found, state)))
    leftovers = _missing_in(completed, found)
    return Unknown(completed, importable=[container for container in missing if container not in leftovers], leftovers=leftovers)


def _missing_in(state: State, found: Iterable[StackObject]) -> list[StackObject]:
    ids = {resource.get("id") for resource in resources_in(state)}
    return [stack_object for stack_object in found if stack_object.id not in ids]


def _inspected(engines: Engines, found: Iterable[StackObject], state: State) -> Iterator[LiveContainer]:
    """Each container once for every address that the state has for its engine. That of the backup agent may have two."""
    ids = [stack_object.id for stack_object in found if stack_object.kind == "container"]
    addresses = {deployed.engine for deployed in deployed_objects(resources_in(state))}
    for client, address in product(engines, addresses):
        if not is_same_address(address_of(address), address_of_client(client)):
            continue
        for container_id in ids:
            with suppress(NotFound):  # it is on another engine
                yield LiveContainer(client.api.inspect_container(container_id), address)


def describe_unknown(unknown: Unknown) -> Iterator[str]:
    """What `up` would do about them, for a dry run."""
    if unknown.importable:
        yield f"would import {_names(unknown.importable)} into Pulumi's state, without a restart"
    if unknown.leftovers:
        yield f"would remove {_names(unknown.leftovers)}, which Pulumi's state lacks; data volumes stay"


def import_unknown(engines: Engines, stack: Stack) -> Unknown:
    """Import the containers that the state has a place for. That changes nothing on the Docker hosts."""
    unknown = find_unknown(engines, stack)
    if unknown.importable:
        stack.home.import_state(unknown.state)
        print(f"recover: imported {_names(unknown.importable)} into Pulumi's state, without a restart", flush=True)
    return unknown


def require_no_duplicates(stack: Stack, unknown: Unknown) -> None:
    """Raises CheckFailed if a running container has no place in a stack that the state has. Clients may be using it."""
    if not (unknown.has_stack and unknown.running_leftovers):
        return
    duplicate = unknown.running_leftovers[0]
    engine = address_of_client(duplicate.client)
    raise CheckFailed(
        f"{duplicate.name} runs with the labels of stack {stack}, but is none of its containers, so no node was changed",
        Remedy.DOCKER(engine, "stop", duplicate.name, when="if it is a copy", then="this command again"),
    )


def clear_unknown(engines: Engines, stack: Stack, *, is_certain: bool, yes: bool) -> None:
    """Prepare for an update: import what the state has a place for, and remove the rest. Raises CheckFailed and Declined.

    Running nodes are removed only if the state has lost their stack, and at a terminal the user is asked first.
    """
    unknown = import_unknown(engines, stack)
    require_no_duplicates(stack, unknown)
    require_files(stack, unknown.leftovers)
    if unknown.running_leftovers and is_certain:
        statement = f"recover: Pulumi's state lacks stack {stack}, so all its nodes stop at once, until `up` creates them again"
        confirm(statement, "Stop them?", yes)
    remove_leftovers(stack, unknown.leftovers, is_certain)


def require_files(stack: Stack, leftovers: Collection[StackObject]) -> None:
    """Raises CheckFailed if a data node among the `leftovers` has data in memory alone, unless the user accepts that loss."""
    nodes = [leftover for leftover in leftovers if leftover.shard and leftover.is_running]
    if not nodes or _accepts_loss(stack):
        return
    with ThreadPoolExecutor() as pool:
        losses = [f"{node.name} {loss}" for node, loss in zip(nodes, pool.map(_loss, nodes), strict=True) if loss]
    if losses:
        raise CheckFailed(
            f"Pulumi's state does not know running nodes of stack {stack}, and data would be lost with them: "
            f"{'; '.join(losses)}. Nothing was removed. Bring the state back",
            Remedy.UP_WITH_LOSS(stack, when="if it is lost"),
        )


def _accepts_loss(stack: Stack) -> bool:
    try:
        return has_consent(stack.name, stack.home.variables) or stack.spec().change.accept_loss
    except (InvalidInput, Unreachable):  # fmt: skip
        return False  # no spec, or a program's stack that never came up


def _loss(node: StackObject) -> str | None:
    if node.status == "paused":
        return "is paused (docker unpause)"
    try:
        return loss_without_state(node.client.containers.get(node.id))
    except NotFound:
        return None
    except APIError as error:
        return f"cannot be asked: {error.explanation or error}"


def remove_leftovers(stack: Stack, leftovers: Collection[StackObject], is_certain: bool = True) -> None:
    """Stop and remove containers, then networks. The caller answers for those that run. Raises Unreachable.

    They are only reported unless it `is_certain` that no other Pulumi is creating them: a remote backend's locks are not visible
    here.
    """
    if not leftovers:
        return
    names = _names(leftovers)
    if not is_certain:
        print(
            f"recover: not in the state of stack {stack}: {names}; if no other Pulumi is creating them, remove them with docker"
        )
        return
    print(f"recover: removing what is not in the state of stack {stack}: {names}; data volumes stay", flush=True)
    for leftover in leftovers:
        try:
            _remove(leftover)
        except NotFound:
            continue
        except APIError as error:
            raise Unreachable(
                f"the {leftover.kind} {leftover.name} was left by an interrupted run and cannot be removed: "
                f"{error.explanation or error}"
            ) from None


def _remove(leftover: StackObject) -> None:
    if leftover.kind == "network":
        remove_network(leftover.client, leftover.id)
        return
    container = leftover.client.containers.get(leftover.id)
    if container.status == "running":
        container.stop()  # with the container's own time limit: a server may have data to write
    container.remove(force=True, v=False)


def _names(objects: Iterable[StackObject]) -> str:
    return ", ".join(f"{stack_object.kind} {stack_object.name}" for stack_object in objects)
