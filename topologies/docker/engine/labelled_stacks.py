"""Finds the stacks on a Docker engine by the labels of their objects, whichever Pulumi state they belong to."""

import logging
from collections import Counter
from dataclasses import dataclass
from typing import Any

from docker.errors import DockerException

from topologies.docker.engine.docker_client import docker_client, is_without_engine
from topologies.errors import Unreachable
from topologies.plan.nodes import LABEL_PREFIX
from topologies.spec.host_names import LOCAL_HOST
from topologies.stack.ownership import THROWAWAY_OWNER

STACK, OWNER, NODE = (f"{LABEL_PREFIX}.{name}" for name in ("stack", "owner", "node"))
ANSWER_SECONDS = 10

log = logging.getLogger(__name__)


@dataclass(frozen=True, order=True)
class LabelledStack:
    """`nodes` counts its containers, running or not, and `volumes` names the volumes of its nodes."""

    name: str
    owner: str
    nodes: int
    volumes: tuple[str, ...]


def labelled_stacks(client: Any, name: str | None = None) -> list[LabelledStack]:
    """The stacks that have nodes or data on an engine, or only those called `name`. Sandboxes are left out."""
    filters = {"label": [f"{STACK}={name}" if name else STACK, OWNER, NODE]}
    nodes = Counter(map(_identity, client.api.containers(all=True, filters=filters)))
    volumes: dict[tuple[str, str], list[str]] = {}
    for volume in client.api.volumes(filters=filters).get("Volumes") or ():
        volumes.setdefault(_identity(volume), []).append(volume["Name"])
    found = (LabelledStack(*key, nodes[key], tuple(sorted(volumes.get(key, ())))) for key in {*nodes, *volumes})
    return sorted(stack for stack in found if stack.owner != THROWAWAY_OWNER)


def stacks_on_chosen_engine(name: str | None = None) -> list[LabelledStack]:
    """The same for the engine of this environment, for hints: an engine that does not answer has none."""
    try:
        return [] if is_without_engine() else labelled_stacks(docker_client(LOCAL_HOST, ANSWER_SECONDS), name)
    except (Unreachable, DockerException) as error:
        log.info("the stacks on the Docker engine cannot be listed: %s", error)
        return []


def _identity(entry: dict[str, Any]) -> tuple[str, str]:
    return entry["Labels"][STACK], entry["Labels"][OWNER]
