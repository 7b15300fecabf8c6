"""Deletes volumes that nodes have left on their former Docker hosts.

A volume may be the last copy of its data. It is safe to delete only if this update moved its node, because a move waits until
another node has all the data. A volume left by `down`, or on an absent or forgotten host, may be newer.
"""

from collections.abc import Callable, Iterator, Mapping, Sequence, Set
from dataclasses import dataclass
from typing import Any

from docker.errors import APIError

from topologies.data.forgotten_files import MARK, files_on
from topologies.docker.engine.docker_client import clients_or_errors
from topologies.docker.engine.engine_state import managed_swarm
from topologies.docker.volumes.data_volumes import delete_volume
from topologies.docker.volumes.volume_files import read_from
from topologies.errors import CheckFailed, Unreachable
from topologies.health.observing.observation import Observation, observe_stack
from topologies.operations.converge.leaving_nodes import takes_no_part
from topologies.provision.lifecycle.recovery import volumes_of
from topologies.remedies import Advice, Message, Part, Remedy, advised
from topologies.stack.inventory import Inventory, NodeEntry
from topologies.stack.stack import Stack

IN_USE = 409


@dataclass(frozen=True)
class OldCopy:
    """A volume on a host which its `node` has left."""

    host: str
    volume: str
    node: NodeEntry


def old_copies(inventory: Inventory, volumes: Mapping[str, Sequence[str]]) -> Iterator[OldCopy]:
    """Those of the `volumes` by host whose nodes run elsewhere. Others are kept data, which the next `up` uses again. Pure."""
    nodes = {node.volume: node for node in inventory.nodes}
    for host, names in volumes.items():
        for name in names:
            if name in nodes and nodes[name].docker_host != host:
                yield OldCopy(host, name, nodes[name])


def needed_copies(observation: Observation, found: Sequence[OldCopy]) -> Iterator[str]:
    """Yield a reason for each old volume that must stay because its node is not in sync on the new host. Pure."""
    for old in found:
        state = observation.of(old.node.name)
        link = state.replication
        has_data = state.is_primary and not takes_no_part(state)
        if old.node.is_sentinel:  # a sentinel has no data of its own
            has_data = state.reachable
        if not has_data and not (link and link.link_up):
            yield (
                f"host {old.host} has an older copy of {old.node.name}, which is not in sync on {old.node.docker_host}. Fix "
                f"that first, or give the older copy up on {old.host}: docker volume rm {old.volume}"
            )


def require_no_old_copies(stack: Stack, host: str, engine: Any) -> None:
    """Raises CheckFailed when a host that comes back, and is to have nodes again, has data of nodes that run elsewhere.

    A node that moves there would start with it. Nothing proves that the others had a copy when the host was forgotten.
    """
    if found := _find(stack, {host: engine}):
        raise CheckFailed(
            f"host {host} has data of {', '.join(old.node.name for old in found)} from an earlier time, which may be the only "
            "copy",
            *_unmerged(stack.access().inventory, host, engine),
            *_deletion(engine, found),
            Remedy.UP(stack, when="after that"),
        )


def returned_hosts(stack: Stack, inventory: Inventory) -> Iterator[Message]:
    """What to do with each forgotten host that answers again. It is known by its old copies, which a drain would have deleted."""
    drained = {name: host for name, host in inventory.declared.hosts.items() if host.drained}
    for name, engine in clients_or_errors(drained).items() if drained else ():
        if isinstance(engine, Unreachable) or not (found := _find(stack, {name: engine})):
            continue
        rejoin = (
            Remedy.DOCKER(drained[name].docker, "swarm", "leave", "--force", when="after that"),
            Remedy.JOIN_HOSTS(stack, when="after that"),
        )
        yield advised(
            f"host {name} is back, but its nodes run elsewhere. It has old data of {', '.join(old.node.name for old in found)}",
            *_still_serving(engine, found),
            *_unmerged(inventory, name, engine),
            *_deletion(engine, found),
            *(() if managed_swarm(engine.info()) else rejoin),
            Remedy.RESUME_HOST(stack, name, when="to use the host again"),
        )


def _still_serving(engine: Any, found: Sequence[OldCopy]) -> tuple[Part, ...]:
    """A node stops by itself, unless it has the scripts of an earlier release or cannot reach the other hosts' ports."""
    running = engine.containers.list(filters={"volume": [old.volume for old in found]}, ignore_removed=True)
    names = {old.node.container for old in found}
    serving = sorted(container.name for container in running if container.name in names and read_from(container, MARK) is None)
    if not serving:
        return ()
    return f". Clients may still write to {', '.join(serving)} there", Remedy.DOCKER(engine.api.address, "stop", *serving)


def _unmerged(inventory: Inventory, host: str, engine: Any) -> tuple[Part, ...]:
    """What the old data has that the stack may lack, and how to bring that back."""
    try:
        undecided = [files for files in files_on(inventory, host, engine) if files.is_undecided]
    except Unreachable as error:
        return ". It may hold writes that the stack lacks, but ", error
    if not undecided:
        return ()
    merge = Remedy.MERGE_KEPT(inventory.stack, *(files.name for files in undecided), when="to bring the lost writes back")
    return *(f". The files {files.name} {files.meaning}" for files in undecided), merge


def _deletion(engine: Any, found: Sequence[OldCopy]) -> tuple[Advice, ...]:
    """The commands that delete old copies. Docker deletes no volume that a container still has, even a stopped one."""
    docker, volumes, unneeded = engine.api.address, [old.volume for old in found], "if nobody needs it"
    users = sorted(entry["Names"][0].lstrip("/") for entry in engine.api.containers(all=True, filters={"volume": volumes}))
    removal = (Remedy.DOCKER(docker, "rm", "--force", *users, when=unneeded),) if users else ()
    return (*removal, Remedy.DELETE_VOLUMES(docker, *volumes, when="after that" if users else unneeded, gives_up="that data"))


def delete_old_copies(
    stack: Stack, engines: Mapping[str, Any], known_before: Set[tuple[str, str]], report: Callable[[str], None]
) -> None:
    """Delete old copies on these Docker hosts. Raises CheckFailed before deleting any if one may still be needed.

    `known_before` has host and name of the volumes that Pulumi knew when the update began. Others are reported, and stay.
    """
    every = _find(stack, engines)
    found = tuple(old for old in every if (old.host, old.volume) in known_before)
    for old in every:
        if old not in found:
            report(
                f"host {old.host} has data of {old.node.name} from an earlier time, which stays; if nobody needs it, delete it "
                f"there: docker volume rm {old.volume}"
            )
    if problems := list(needed_copies(observe_stack(stack.access()), found) if found else ()):
        raise CheckFailed("; ".join(problems))
    for old in found:
        try:
            delete_volume(engines[old.host], old.volume)
        except APIError as error:
            if error.status_code == IN_USE:  # the node still uses it: its host was only renamed
                continue
            raise
        report(f"deleted {old.volume} on host {old.host}: {old.node.name} runs on {old.node.docker_host}, with newer data")


def _find(stack: Stack, engines: Mapping[str, Any]) -> tuple[OldCopy, ...]:
    """Find the volumes on these Docker hosts whose nodes run elsewhere."""
    try:
        inventory = stack.access().inventory
    except Unreachable:  # its first `up` has not ended, so no node has moved
        return ()
    return tuple(old_copies(inventory, {name: volumes_of([client], stack) for name, client in engines.items()}))
