"""Containers that give the backup agent the files of nodes on other machines, for point-in-time recovery."""

import hashlib
from collections.abc import Mapping, Sequence

import pulumi
import pulumi_docker as docker

from topologies.backup.docker_objects import LABEL, file_server_container
from topologies.backup.job.resource_limits import MEMORY_MIB
from topologies.backup.point_in_time.file_server import PORT
from topologies.docker.containers.container import DEFAULT_NETWORK, ROOT, ContainerDescription, Mount, Port
from topologies.plan.config_files import CONFIG
from topologies.plan.nodes import CLIENT_IMAGE, LABEL_PREFIX, Plan
from topologies.provision.resources.backup_agent import READ_NODE_FILES, node_mounts
from topologies.provision.resources.backup_agent_files import SERVE_FILES, file_server_code
from topologies.provision.resources.container_resource import container_resource
from topologies.provision.resources.docker_hosts import HostResources, named_image


def file_servers(
    plan: Plan, hosts: Mapping[str, HostResources], after: Sequence[pulumi.Resource], parent: pulumi.Resource
) -> list[docker.Container]:
    """Declare a file server on each host with data nodes. It runs as root, with DAC_READ_SEARCH as its only capability."""
    return [_file_server(plan, name, hosts[name], after, parent) for name in hosts if plan.on_host(name).data_nodes]


def _file_server(
    plan: Plan, docker_host: str, host: HostResources, after: Sequence[pulumi.Resource], parent: pulumi.Resource
) -> docker.Container:
    image = named_image(plan.shared_resource_name("client-image", docker_host), CLIENT_IMAGE, host.provider, parent)
    release = hashlib.sha256(file_server_code().encode()).hexdigest()[:16]  # new code replaces the container
    description = ContainerDescription(
        image=CLIENT_IMAGE,
        command=["python3", "-c", SERVE_FILES],
        labels={**plan.labels, LABEL: plan.stack, f"{LABEL_PREFIX}.release": release},
        name=file_server_container(plan.stack),
        user=ROOT,
        capabilities=READ_NODE_FILES,
        mounts=[Mount(plan.config_volume, CONFIG), *node_mounts(plan.on_host(docker_host).data_nodes)],
        network=DEFAULT_NETWORK,
        ports=[Port(PORT, plan.file_server_port, plan.host_address(docker_host))],
        memory_mib=MEMORY_MIB,
        restart="unless-stopped",
    )
    opts = pulumi.ResourceOptions(parent=parent, provider=host.provider, depends_on=[*after, image])
    name = plan.shared_resource_name("file-server", docker_host)
    return container_resource(name, description, host.state, {}, opts)
