"""Docker objects that a run of a command makes for itself: temporary stacks, scratch servers, helpers.

They carry labels for their purpose, the stack that they belong to and the run that created them. Only these labels decide what
may be removed, never a name: a run removes its own objects, and those of runs that are certainly dead.
"""

import json
import os
from collections.abc import Callable, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from typing import Any, Literal

from docker.errors import APIError, NotFound

from topologies.docker.network.remove_network import NetworkInUse, remove_network
from topologies.errors import CheckFailed
from topologies.stack.runs import is_dead, this_run
from topologies.util.waiting import Deadline

PURPOSE = "redis-topologies.purpose"
STACK = "redis-topologies.for-stack"
"""The stack that an object belongs to. `redis-topologies.stack` marks the parts of the stack itself."""
RUN = "redis-topologies.run"
ENVIRONMENT = "REDIS_TOPOLOGIES_LABELS"
"""Labels as JSON for everything that Pulumi creates: how a temporary stack is marked."""
ONLY_FOR_BACKEND = "REDIS_TOPOLOGIES_LABELS_BACKEND"
"""Limits those labels to the stacks of one Pulumi backend, so that a real stack never gets them."""
REMOVAL_SECONDS = 10.0
"""How long an object may still be in use, for example by a container that is just ending."""
POLL_SECONDS = 0.2
AT_ONCE = 4
"""Objects that are removed at the same time. Docker mostly waits for processes and networks meanwhile."""


@dataclass(frozen=True, eq=False)
class OwnedObject:
    """A Docker object with our labels."""

    kind: Literal["container", "network", "volume"]
    id: str
    name: str
    labels: Mapping[str, str]

    @property
    def run(self) -> str:
        return self.labels[RUN]


def labels(purpose: str, stack: str) -> dict[str, str]:
    """What this run puts on everything that it makes for `purpose` and removes again."""
    return {PURPOSE: purpose, STACK: stack, RUN: str(this_run())}


def inherited_labels() -> dict[str, str]:
    """The labels that the environment asks for; none for a stack of its own right."""
    if os.environ.get(ONLY_FOR_BACKEND) not in (None, os.environ.get("PULUMI_BACKEND_URL")):
        return {}
    found: dict[str, str] = json.loads(os.environ.get(ENVIRONMENT) or "{}")
    return found


def find(client: Any, purpose: str, stack: str) -> list[OwnedObject]:
    """All objects of a purpose and a stack, of any run; containers first, because they use the others."""
    filters = {"label": [f"{PURPOSE}={purpose}", f"{STACK}={stack}", RUN]}
    containers = client.api.containers(all=True, filters=filters)
    networks = client.api.networks(filters=filters)
    volumes = client.api.volumes(filters=filters).get("Volumes") or ()
    return [
        *(OwnedObject("container", one["Id"], one["Names"][0].lstrip("/"), one["Labels"]) for one in containers),
        *(OwnedObject("network", one["Id"], one["Name"], one["Labels"]) for one in networks),
        *(OwnedObject("volume", one["Name"], one["Name"], one["Labels"]) for one in volumes),
    ]


def remove_own(client: Any, purpose: str, stack: str, name: str | None = None) -> list[OwnedObject]:
    """Remove what this run made, or only the object `name`; returns that. Raises CheckFailed when something cannot be removed."""
    own = str(this_run())
    return _remove(client, purpose, stack, lambda run: run == own, name)


def remove_abandoned(client: Any, purpose: str, stack: str, is_gone: Callable[[str], bool] | None = None) -> list[OwnedObject]:
    """Remove what dead runs have left; returns that. Raises CheckFailed when something cannot be removed."""
    return _remove(client, purpose, stack, is_gone or is_dead)


def remove_all(client: Any, purpose: str, stack: str) -> list[OwnedObject]:
    """Remove what any run made; returns that. For commands with which a user asks for it. Raises CheckFailed as above."""
    return _remove(client, purpose, stack, lambda _run: True)


def _remove(client: Any, purpose: str, stack: str, wanted: Callable[[str], bool], name: str | None = None) -> list[OwnedObject]:
    chosen = [one for one in find(client, purpose, stack) if wanted(one.run) and name in (None, one.name)]
    left, deadline = list(chosen), Deadline(f"the removal of a {purpose} of stack {stack}", REMOVAL_SECONDS, POLL_SECONDS)
    while True:
        problems = _removal_problems(client, left)
        # An empty network that Docker has miscounted is in nobody's way. A run after the engine's next start removes it.
        if all(isinstance(problem, NetworkInUse) and not problem.containers for problem in problems.values()):
            return [one for one in chosen if one not in problems]
        listed = "; ".join(f"{one.kind} {one.name}: {_reason(problem)}" for one, problem in problems.items())
        if not deadline.pause(listed):
            raise CheckFailed(f"what was made for a {purpose} of stack {stack} cannot be removed: {listed}")
        left = list(problems)


def _removal_problems(client: Any, objects: Sequence[OwnedObject]) -> dict[OwnedObject, Exception]:
    """Remove objects, several at a time, containers before what they use; returns why some cannot be removed now."""
    problems: dict[OwnedObject, Exception] = {}
    with ThreadPoolExecutor(AT_ONCE) as pool:
        for kind in ("container", "network", "volume"):
            several = [one for one in objects if one.kind == kind]
            found = pool.map(lambda one: _removal_problem(client, one), several)
            problems |= {one: problem for one, problem in zip(several, found, strict=True) if problem}
    return problems


def _removal_problem(client: Any, found: OwnedObject) -> Exception | None:
    """Remove an object; returns why that is not possible now."""
    try:
        if found.kind == "container":
            client.api.remove_container(found.id, force=True, v=True)
        elif found.kind == "network":
            remove_network(client, found.id)
        else:
            client.api.remove_volume(found.id)
    except NotFound:
        return None
    except (APIError, NetworkInUse) as error:
        return error
    return None


def _reason(problem: Exception) -> str:
    return str(problem.explanation or problem) if isinstance(problem, APIError) else str(problem)
