"""Decides whether an existing container must be replaced. Pure.

A container carries a digest of the description from which it was created: its revision. The decision compares two of our own
digests, so it does not depend on how an engine or Pulumi's provider reads a setting back.
"""

import dataclasses
import hashlib
import json
from collections.abc import Mapping
from typing import Any

from topologies.docker.containers.container_description import ContainerDescription
from topologies.docker.containers.earlier_containers import was_created_from
from topologies.docker.engine.engine_state import EngineState
from topologies.plan.nodes import LABEL_PREFIX

REVISION_LABEL = f"{LABEL_PREFIX}.revision"
IMPORTED = "imported"
"""The revision in Pulumi's state of a container from outside. It equals no digest, so the provider can always replace it."""
CHANGED_IN_PLACE = ("memory_mib", "cpu_shares", "restart")
"""The fields of a description that Docker changes on a running container."""


def revision(description: ContainerDescription) -> str:
    """A digest of every setting that only a new container can have, apart from the image.

    This is a stored format. Empty fields do not count, so a new field replaces only the containers that set it.
    """
    settings = dataclasses.asdict(description)
    for name in CHANGED_IN_PLACE:
        del settings[name]
    del settings["image"]  # its id counts, not its name
    if settings["health"]:
        del settings["health"]["interval_seconds"]  # it grows with the number of nodes, and a new node must not replace others
    filled = {name: value for name, value in settings.items() if value}
    with_floats = json.loads(json.dumps(filled), parse_int=float)  # 1 and 1.0 are one limit
    return hashlib.sha256(json.dumps(with_floats, sort_keys=True).encode()).hexdigest()[:16]


def with_transforms(revision: str, digest: str) -> str:
    """The value of the label. `digest` stands for what the transforms of a Pulumi program change, and is empty without any."""
    return f"{revision}+{digest}" if digest else revision


def transforms_in(inspection: Mapping[str, Any] | None) -> str:
    """The digest of the transforms with which a container was created."""
    labels = inspection["Config"]["Labels"] if inspection else {}
    return str(labels.get(REVISION_LABEL, "")).partition("+")[2]


def is_outdated(description: ContainerDescription, host: EngineState) -> bool:
    """Whether the container exists on this Docker host, and only a new one can match the description."""
    inspection = host.inspections.get(description.name or "")
    if inspection is None:
        return False
    if description.name in host.edited or inspection["Image"] != host.images[description.image]:
        return True
    recorded: str | None = inspection["Config"]["Labels"].get(REVISION_LABEL)
    if recorded is None:
        return not was_created_from(description, inspection)
    return recorded.partition("+")[0] != revision(description)
