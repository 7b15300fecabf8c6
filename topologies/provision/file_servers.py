"""Containers that give the backup agent the files of nodes on other machines, for point-in-time recovery."""

import hashlib
from collections.abc import Mapping, Sequence

import pulumi
import pulumi_docker as docker

from topologies.backup.job.run_job import LABEL
from topologies.backup.point_in_time.file_server import NODES, PORT
from topologies.plan.config_files import CONFIG
from topologies.plan.nodes import CLIENT_IMAGE, LABEL_PREFIX, Plan
from topologies.provision.backup_agent import OF_HELPERS
from topologies.provision.backup_agent_files import SERVE_FILES, file_server_code, file_server_name
from topologies.provision.docker_hosts import HostResources, label_args


def file_servers(
    plan: Plan, hosts: Mapping[str, HostResources], after: Sequence[pulumi.Resource], parent: pulumi.Resource
) -> list[docker.Container]:
    """One on each Docker host with data nodes. It runs as root without capabilities, apart from that to read files of others."""
    return [_file_server(plan, name, hosts[name], after, parent) for name in hosts if plan.on_host(name).data_nodes]


def _file_server(
    plan: Plan, docker_host: str, host: HostResources, after: Sequence[pulumi.Resource], parent: pulumi.Resource
) -> docker.Container:
    image = docker.RemoteImage(
        plan.shared_resource_name("client-image", docker_host),
        name=CLIENT_IMAGE,
        keep_locally=True,
        opts=pulumi.ResourceOptions(parent=parent, provider=host.provider),
    )
    release = hashlib.sha256(file_server_code().encode()).hexdigest()[:16]  # another one replaces the container
    return docker.Container(
        plan.shared_resource_name("file-server", docker_host),
        name=file_server_name(plan),
        image=image.image_id,
        command=["-c", SERVE_FILES],
        tmpfs={"/tmp": "rw,noexec,nosuid,nodev,size=16m"},  # noqa: S108 - inside the container
        capabilities=docker.ContainerCapabilitiesArgs(drops=["ALL"], adds=["DAC_READ_SEARCH"]),
        labels=label_args({**plan.labels, LABEL: plan.stack, f"{LABEL_PREFIX}.release": release}),
        volumes=[
            docker.ContainerVolumeArgs(volume_name=plan.config_volume, container_path=CONFIG, read_only=True),
            *(
                docker.ContainerVolumeArgs(volume_name=node.volume, container_path=f"{NODES}/{node.name}", read_only=True)
                for node in plan.on_host(docker_host).data_nodes
            ),
        ],
        ports=[docker.ContainerPortArgs(internal=PORT, external=plan.file_server_port, ip=plan.host_address(docker_host))],
        **OF_HELPERS,
        opts=pulumi.ResourceOptions(parent=parent, provider=host.provider, depends_on=list(after), delete_before_replace=True),
    )
