"""Removes throwaway stacks, by their labels alone: those of this process, and those whose owner is dead."""

from typing import Any

from topologies.docker.containers import owned_objects
from topologies.docker.engine.engine_state import stack_of
from topologies.stack.runs import is_dead
from topologies.throwaway.older_releases import remove_pulumi_leftovers

SANDBOX = "sandbox"
"""The purpose of a throwaway stack that belongs to no other stack. It counts as made for itself."""


def remove_stack(client: Any, name: str, purpose: str, for_stack: str) -> None:
    """Remove a stack of this process. Raises CheckFailed when something cannot be removed."""
    _remove_helpers(client, name, purpose)
    owned_objects.remove_own(client, purpose, for_stack)


def remove_abandoned(client: Any, purpose: str, for_stack: str) -> list[str]:
    """Remove what killed processes left of their stacks for a purpose; returns the names. Raises CheckFailed."""
    removed = remove_pulumi_leftovers(purpose, for_stack)
    dead = (found for found in owned_objects.find(client, purpose, for_stack) if is_dead(found.run))
    for name in {stack_of(found.labels) for found in dead}:
        if name:
            _remove_helpers(client, name, purpose)
    return removed + [found.name for found in owned_objects.remove_abandoned(client, purpose, for_stack)]


def abandoned_sandboxes(client: Any) -> set[str]:
    """Sandboxes whose owner is dead.

    Nothing is known of a process in another container, such as an earlier CI job. There, a carrier that has exited proves it.
    """
    filters = {"label": [f"{owned_objects.PURPOSE}={SANDBOX}", owned_objects.STACK, owned_objects.RUN]}
    containers = client.api.containers(all=True, filters=filters)
    objects = (*containers, *client.api.networks(filters=filters), *(client.api.volumes(filters=filters).get("Volumes") or ()))
    dead = [found for found in objects if is_dead(found["Labels"][owned_objects.RUN])]
    released = [found for found in containers if found["State"] == "exited" and found["Command"].endswith("lease.sh hold")]
    return {found["Labels"][owned_objects.STACK] for found in (*dead, *released)}


def remove_sandbox(client: Any, name: str) -> None:
    """Remove a sandbox of any process. Raises CheckFailed."""
    _remove_helpers(client, name, SANDBOX)
    owned_objects.remove_all(client, SANDBOX, name)


def _remove_helpers(client: Any, name: str, own_purpose: str) -> None:
    """Remove what drills and other operations made for the throwaway stack. It may use the stack's network and volumes."""
    filters = {"label": [f"{owned_objects.STACK}={name}", owned_objects.PURPOSE]}
    helpers = (*client.api.containers(all=True, filters=filters), *(client.api.volumes(filters=filters).get("Volumes") or ()))
    for purpose in {helper["Labels"][owned_objects.PURPOSE] for helper in helpers} - {own_purpose}:
        owned_objects.remove_all(client, purpose, name)
