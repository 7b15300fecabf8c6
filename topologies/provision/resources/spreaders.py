"""The spreaders of a cluster on several Docker hosts; `topologies/spreader/agent.py` is their program."""

import base64
import hashlib
from collections.abc import Mapping
from contextlib import ExitStack
from typing import Any

import pulumi
import pulumi_docker as docker

from topologies.backup.stack_backups import inside
from topologies.docker.containers.container import ContainerDescription, Mount
from topologies.docker.containers.container_code import bootstrap, pack
from topologies.plan.config_files import CONFIG
from topologies.plan.nodes import CLIENT_IMAGE, LABEL_PREFIX, Plan
from topologies.provision.resources.container_resource import container_resource
from topologies.provision.resources.docker_hosts import HostResources, named_image
from topologies.servers.announcements import announced_operation
from topologies.spreader import agent
from topologies.stack.inventory import Inventory, parse_access
from topologies.stack.state_resources import SPREADER

MEMORY_MIB = 192
_until_exit = ExitStack()


def spreader_files(inventory: Mapping[str, Any]) -> dict[str, str]:
    """The files of a spreader by their path on the configuration volume. Its password is the one that the nodes' scripts use."""
    return {agent.CODE: _code(), agent.INVENTORY: inside(Inventory.model_validate(inventory)).model_dump_json(exclude={"logins"})}


def announce_update(outputs: dict[str, Any]) -> None:
    """Keep the spreaders from acting until this program ends: a plain `pulumi up` holds none of our locks."""
    _until_exit.enter_context(announced_operation(parse_access(outputs, outputs["inventory"]["stack"])))


def spreaders(
    plan: Plan, hosts: Mapping[str, HostResources], network: docker.Network, after: pulumi.Resource, parent: pulumi.Resource
) -> None:
    """Declare a spreader on each host with nodes."""
    release = hashlib.sha256(_code().encode()).hexdigest()[:16]  # new code replaces the container
    for name in plan.hosts_with_nodes(hosts):
        host = hosts[name]
        image = named_image(plan.shared_resource_name(f"{SPREADER}-image", name), CLIENT_IMAGE, host.provider, parent)
        description = ContainerDescription(
            image=CLIENT_IMAGE,
            command=["python3", "-c", bootstrap(agent.__name__, f"pathlib.Path('{CONFIG}/{agent.CODE}').read_text()"), name],
            labels={**plan.labels, f"{LABEL_PREFIX}.release": release},
            name=f"redis-{plan.stack}-{SPREADER}-{name}",
            mounts=[Mount(plan.config_volume, CONFIG)],
            network=plan.network,
            memory_mib=MEMORY_MIB,
            restart="unless-stopped",
        )
        opts = pulumi.ResourceOptions(parent=parent, provider=host.provider, depends_on=[after, host.config, image])
        container_resource(plan.shared_resource_name(SPREADER, name), description, host.state, {plan.network: network.name}, opts)


def _code() -> str:
    return base64.b64encode(pack(agent.__name__)).decode()
