"""Refuses an update that gives the name of a Docker host to another machine: nodes would run on both."""

from collections.abc import Iterable, Mapping
from typing import Any

from topologies.docker.engine.docker_client import docker_client
from topologies.errors import CheckFailed
from topologies.plan.nodes import LABEL_PREFIX
from topologies.remedies import Remedy
from topologies.spec.fields.stack import HostSpec
from topologies.stack.absent_hosts import HOST_PROVIDER, name_of

PROVIDER_TYPE = "pulumi:providers:docker"


def deployed_engines(resources: Iterable[Mapping[str, Any]], prefix: str) -> dict[str, str]:
    """The Docker address of each host in a state, for the stack whose resource names begin with `prefix`. Pure."""
    start = f"{prefix}{HOST_PROVIDER}"
    engines = {}
    for resource in resources:
        address = resource.get("inputs", {}).get("host")
        if resource.get("type") == PROVIDER_TYPE and address and name_of(resource).startswith(start):
            engines[name_of(resource).removeprefix(start)] = str(address)
    return engines


def require_same_machines(stack: str, owner: str, deployed: Mapping[str, str], hosts: Mapping[str, HostSpec]) -> None:
    """Raises CheckFailed if a host has another address than the `deployed` one, and no container of the stack is there."""
    labels = {"label": [f"{LABEL_PREFIX}.stack={stack}", f"{LABEL_PREFIX}.owner={owner}"]}
    for name in sorted(deployed.keys() & hosts.keys()):
        before = deployed[name]
        now = hosts[name].docker
        if now != before and not docker_client(now).api.containers(all=True, filters=labels):
            raise CheckFailed(
                f"host {name} is another machine now, and its containers are on the one at {before}. Set that address again, "
                "and give the new machine another name",
                Remedy.DRAIN_HOST(stack, name, when="to empty the old one"),
                Remedy.FORGET_HOST(stack, name, when="if it is lost for good", then="change the address"),
            )
