"""Lowers the limits of a production spec to what a small Docker engine allows, so that a throwaway stack can start there."""

import re
from typing import Any

from docker.errors import APIError

from topologies.docker.containers import owned_objects
from topologies.docker.containers.container import ContainerDescription, run_container
from topologies.docker.engine.engine_state import limitable_cpus
from topologies.docker.images.image_facts import NO_STACK
from topologies.plan.nodes import DEFAULT_LIMITS, image_of
from topologies.spec.fields.stack import RESERVED_FILES, Spec

PURPOSE = "limit-trial"
ROWS = {"nofile": "Max open files", "nproc": "Max processes"}
"""The row of each ulimit in /proc/self/limits."""


def fitted_to_engine(spec: Spec, client: Any) -> tuple[Spec, list[str]]:
    """The spec with limits that the engine accepts, and a sentence for each one that was lowered. Raises docker's APIError."""
    limits = spec.limits
    lowered: dict[str, float | None] = {}
    if limits.cpus:
        cpus = limitable_cpus(client.info())
        if cpus is not None and limits.cpus > cpus:
            lowered["cpus"] = float(cpus) or None

    if limits.processes > DEFAULT_LIMITS.processes:
        processes = _allowed(client, image_of(spec), "nproc", limits.processes)
        if processes < limits.processes:
            lowered["processes"] = processes

    needed_files = limits.proxy_files if spec.endpoint else limits.files
    if needed_files > DEFAULT_LIMITS.files:
        files = _allowed(client, image_of(spec), "nofile", needed_files)
        clients = files // 2 if spec.endpoint else files - RESERVED_FILES
        if files < limits.files:
            lowered["files"] = files
        if clients < limits.maxclients:
            lowered["clients"] = clients

    sentences = []
    for name, value in lowered.items():
        declared = limits.maxclients if name == "clients" else getattr(limits, name)
        shown = "not set" if value is None else f"{value:.0f}"
        sentences.append(f"limits.{name} is {shown} in place of {declared:.10g}, to fit this Docker engine")
    return spec.model_copy(update={"limits": limits.model_copy(update=lowered)}), sentences


def _allowed(client: Any, image: str, ulimit: str, wanted: int) -> int:
    """`wanted` if a container starts with that ulimit, else the hard limit that containers inherit. No API tells either."""
    owned_objects.remove_abandoned(client, PURPOSE, NO_STACK)
    try:
        _read_limits(client, image, {ulimit: wanted})
    except APIError as error:
        if "rlimit" not in str(error.explanation).lower():
            raise
        inherited = re.search(rf"^{ROWS[ulimit]} +\S+ +(\d+)", _read_limits(client, image, {}), re.MULTILINE)
        if inherited is None:
            raise
        return int(inherited[1])
    return wanted


def _read_limits(client: Any, image: str, ulimits: dict[str, int]) -> str:
    labels = owned_objects.labels(PURPOSE, NO_STACK)
    description = ContainerDescription(image=image, command=["cat", "/proc/self/limits"], labels=labels, ulimits=ulimits)
    return run_container(client, description).decode()
