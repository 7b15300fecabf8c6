"""Repairs objects that were stopped, renamed or removed by hand, which Pulumi misses because it trusts its state.

Existing containers are revived in place, because they may hold data in memory. Only the other objects are refreshed: refreshing a
stopped or disconnected container would replace it.
"""

from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any

import docker
from docker.errors import APIError, NotFound

from topologies.docker.containers.revival import revive
from topologies.errors import CheckFailed
from topologies.provision.lifecycle.deployed_objects import DeployedObject
from topologies.provision.lifecycle.recovery import StackState, refresh
from topologies.stack.inventory import Access
from topologies.stack.pulumi_cli.pulumi_stack import PulumiStack
from topologies.util.progress import Report
lazy from topologies.operations.converge.hand_back import hand_back

Engines = Sequence[docker.DockerClient]


def heal(home: PulumiStack, state: StackState, engines: Engines, report: Report) -> None:
    """Before an update, revive containers and refresh missing objects so that Pulumi recreates them.

    A container that cannot start is only reported: the update may restore its network or move its node.
    """
    for problem in _revive_all(state.objects, engines, report):
        report(problem)
    present = _present_ids(engines)
    gone = [one for one in state.objects if one.kind != "image" and one.id not in present]
    if gone:
        report(f"gone, and created again by Pulumi: {', '.join(f'{one.kind} {one.name}' for one in gone)}")
        unsure = [one for one in state.objects if one.id not in present or one.kind == "volume"]
        refresh(home, [option for one in unsure for option in ("--target", one.urn)])


def finish_healing(state: StackState, engines: Engines, report: Report, stacks: Callable[[], Iterable[Access]]) -> None:
    """After an update, revive the remaining containers and hand the primary role back to the published node.

    `state` is from before the update, and `stacks` reads its outputs. Raises CheckFailed if a container does not run.
    """
    if problems := list(_revive_all(state.objects, engines, report)):
        raise CheckFailed(f"not everything runs: {'; '.join(problems)}")
    for access in stacks() if state.publishes_primary else ():
        if published := access.inventory.published_primary:
            hand_back(access, published, report)


def _present_ids(engines: Engines) -> set[str]:
    """A volume's id is its name. Docker would create a missing one for its container, but without our labels."""
    volumes = {entry["Name"] for engine in engines for entry in engine.api.volumes()["Volumes"] or ()}
    return volumes | {entry["Id"] for engine in engines for entry in (*engine.api.containers(all=True), *engine.api.networks())}


def _revive_all(objects: Sequence[DeployedObject], engines: Engines, report: Report) -> Iterator[str]:
    """Revive containers, and yield an error for each that cannot run. Matching by the state's ids ensures that they are ours."""
    apis = {entry["Id"]: engine.api for engine in engines for entry in engine.api.containers(all=True)}
    for container in objects:
        if container.kind == "container" and container.id in apis and (problem := _revive(apis[container.id], container, report)):
            yield problem


def _revive(api: Any, container: DeployedObject, report: Report) -> str | None:
    try:
        found = api.inspect_container(container.id)
        if (name := found["Name"].lstrip("/")) != container.name:
            api.rename(container.id, container.name)
            report(f"{name} has its name {container.name} again")
            found = api.inspect_container(container.id)
    except NotFound:
        return None
    except APIError as error:
        return f"{container.name} does not get its name back: {error.explanation or error}"
    return revive(api, found, container.attachment, report) if container.must_run else None
