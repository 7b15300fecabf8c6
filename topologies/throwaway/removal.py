"""Removes throwaway stacks, by their labels alone: those of this process, and those whose owner is dead."""

from collections import defaultdict
from collections.abc import Mapping, Sequence
from contextlib import suppress
from datetime import UTC, datetime, timedelta
from typing import Any

from docker.errors import NotFound

from topologies.docker.containers import owned_objects
from topologies.docker.engine.engine_state import stack_of
from topologies.stack.runs import is_alive, is_dead
from topologies.throwaway.lease import is_carrier

SANDBOX = "sandbox"
"""The purpose of a throwaway stack that belongs to no other stack. It counts as made for itself."""
WITHOUT_LEASE = timedelta(minutes=10)
"""A sandbox has its lease within seconds of its first object. One that has none for so long was left halfway."""

Listed = Mapping[str, Any]
"""A container, network or volume, as the Docker API lists it."""


def remove_stack(client: Any, name: str, purpose: str, for_stack: str) -> None:
    """Remove a stack of this process. Raises CheckFailed when something cannot be removed."""
    _remove_helpers(client, name, purpose)
    owned_objects.remove_own(client, purpose, for_stack)


def remove_abandoned(client: Any, purpose: str, for_stack: str) -> list[str]:
    """Remove what killed processes left of their stacks for a purpose; returns the names. Raises CheckFailed."""
    ended = _runs_with_ended_lease(client, purpose, for_stack)

    def is_gone(run: str) -> bool:
        return run in ended or is_dead(run)

    dead = (found for found in owned_objects.find(client, purpose, for_stack) if is_gone(found.run))
    for name in {stack_of(found.labels) for found in dead}:
        if name:
            _remove_helpers(client, name, purpose)
    return [found.name for found in owned_objects.remove_abandoned(client, purpose, for_stack, is_gone)]


def _runs_with_ended_lease(client: Any, purpose: str, for_stack: str) -> set[str]:
    labels = [f"{owned_objects.PURPOSE}={purpose}", f"{owned_objects.STACK}={for_stack}", owned_objects.RUN]
    exited = client.api.containers(all=True, filters={"label": labels, "status": "exited"})
    runs = {container["Labels"][owned_objects.RUN] for container in exited if is_carrier(container)}
    return {run for run in runs if not is_alive(run)}


def abandoned_sandboxes(client: Any) -> set[str]:
    """Sandboxes whose owner is dead."""
    filters = {"label": [f"{owned_objects.PURPOSE}={SANDBOX}", owned_objects.STACK, owned_objects.RUN]}
    containers = client.api.containers(all=True, filters=filters)
    volumes = client.api.volumes(filters=filters).get("Volumes") or ()
    by_sandbox: dict[str, list[Listed]] = defaultdict(list)
    for found in (*containers, *client.api.networks(filters=filters), *volumes):
        by_sandbox[found["Labels"][owned_objects.STACK]].append(found)
    if not by_sandbox:
        return set()
    now = datetime.fromisoformat(client.info()["SystemTime"])  # the engine's clock has dated the objects
    return {name for name, objects in by_sandbox.items() if is_abandoned(objects, now)}


def is_abandoned(objects: Sequence[Listed], now: datetime) -> bool:
    """Whether the owner of a sandbox is dead. Of a process in another container, such as a CI job, only the lease tells."""
    runs = {found["Labels"][owned_objects.RUN] for found in objects}
    if any(is_dead(run) for run in runs):
        return True
    leases = {found["State"] for found in objects if is_carrier(found)}
    if "exited" in leases:
        return True
    if leases & {"running", "paused"} or any(is_alive(run) for run in runs):
        return False
    return now - max(_created(found) for found in objects) > WITHOUT_LEASE


def _created(found: Listed) -> datetime:
    created = found.get("Created") or found["CreatedAt"]
    return datetime.fromisoformat(created) if isinstance(created, str) else datetime.fromtimestamp(created, UTC)


def remove_sandbox(client: Any, name: str) -> None:
    """Remove a sandbox of any process, with all stacks in it. Raises CheckFailed."""
    objects = owned_objects.find(client, SANDBOX, name)
    stacks = {stack_of(found.labels) or name for found in objects}
    for stack in stacks | {name}:
        _remove_helpers(client, stack, SANDBOX)
    for found in objects:
        if found.kind == "network":
            _disconnect_guests(client, found.id)
    owned_objects.remove_all(client, SANDBOX, name)


def _disconnect_guests(client: Any, network: str) -> None:
    """The user's own containers are not ours to remove, but they must not keep the network and its subnet for ever."""
    for container in client.api.containers(filters={"network": network}):
        if owned_objects.PURPOSE not in (container["Labels"] or {}):
            with suppress(NotFound):
                client.api.disconnect_container_from_network(container["Id"], network, force=True)


def _remove_helpers(client: Any, name: str, own_purpose: str) -> None:
    """Remove what drills and other operations made for the throwaway stack. It may use the stack's network and volumes."""
    filters = {"label": [f"{owned_objects.STACK}={name}", owned_objects.PURPOSE]}
    helpers = (*client.api.containers(all=True, filters=filters), *(client.api.volumes(filters=filters).get("Volumes") or ()))
    for purpose in {helper["Labels"][owned_objects.PURPOSE] for helper in helpers} - {own_purpose}:
        owned_objects.remove_all(client, purpose, name)
