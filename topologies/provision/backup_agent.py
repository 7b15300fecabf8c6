"""The container of the backup agent, on volumes that outlive the stack."""

from collections.abc import Sequence
from dataclasses import dataclass, replace
from typing import Any

import pulumi
import pulumi_docker as docker

from topologies.backup.job.job_context import HOME, LOCAL
from topologies.backup.job.resource_limits import MEMORY_MIB
from topologies.backup.job.run_job import LABEL, archive_volume, home_volume, repository_mount
from topologies.backup.point_in_time.follow_nodes import ARCHIVE, NODES
from topologies.plan.config_files import CONFIG
from topologies.plan.nodes import CLIENT_IMAGE, Plan
from topologies.provision.backup_agent_files import COMMAND, HEALTH, address, container_name
from topologies.provision.config_volume import config_files
from topologies.provision.docker_hosts import HostResources, label_args, own_engine, volume_labels
from topologies.provision.node_container import LOG_OPTIONS
from topologies.spec.fields.stack import LOOPBACK
from topologies.spec.host_names import LOCAL_HOST
from topologies.spec.ports_and_subnets import AGENT_METRICS_PORT

OF_HELPERS: dict[str, Any] = {
    "entrypoints": ["python3"],
    "user": "0:0",
    "init": True,
    "read_only": True,
    "security_opts": ["no-new-privileges:true"],
    "memory": MEMORY_MIB,
    "memory_swap": MEMORY_MIB,
    "restart": "unless-stopped",
    "log_driver": "json-file",
    "log_opts": LOG_OPTIONS,
    "must_run": True,
    "wait": False,
}
"""What the containers of the agent and of its file servers have in common."""


@dataclass(frozen=True)
class _Place:
    """Where the agent finds its files, and how it is reached."""

    config_volume: str
    networks: Sequence[docker.ContainerNetworksAdvancedArgs] = ()
    ports: Sequence[docker.ContainerPortArgs] = ()
    after: Sequence[pulumi.Resource] = ()


def _beside_nodes(plan: Plan, network: docker.Network) -> _Place:
    return _Place(plan.config_volume, [docker.ContainerNetworksAdvancedArgs(name=network.name, ipv4_address=address(plan))])


def _apart_from_nodes(
    plan: Plan,
    files: pulumi.Output[dict[str, str]],
    engine: docker.Provider,
    image: docker.RemoteImage,
    parent: pulumi.Resource,
) -> _Place:
    """On the engine of this environment, where the jobs of backups are, too: no host takes the agent with it when it fails.

    That engine may be one of the hosts, so the names are others than there.
    """
    name = container_name(plan)
    own = replace(plan, config_volume=f"{name}-config", carrier=f"{name}-carrier", carrier_labels=plan.labels)
    opts = pulumi.ResourceOptions(parent=parent, provider=engine)
    volume = docker.Volume(
        plan.resource_name("backup-agent-config"), name=own.config_volume, labels=volume_labels(plan.labels), opts=opts
    )
    port = docker.ContainerPortArgs(internal=AGENT_METRICS_PORT, external=plan.agent_port, ip=LOOPBACK)
    copied = config_files(own, LOCAL_HOST, HostResources(engine, image, volume), files, parent)
    return _Place(own.config_volume, ports=[port], after=[copied])


def backup_agent(
    plan: Plan,
    network: docker.Network,
    files: pulumi.Output[dict[str, str]],
    after: Sequence[pulumi.Resource],
    guard: pulumi.Resource,
    parent: pulumi.Resource,
) -> docker.Container:
    """The agent runs as root without capabilities, so it can use its own volumes and nothing else. They are not Pulumi resources.

    Docker chooses its host name: restic writes that into its locks, and another stack's agent may use the same repository.
    An agent for point-in-time recovery also reads the nodes' volumes, whose files belong to the server's user.
    """
    engine = own_engine(plan, guard, parent) if plan.spec.hosts else None
    child = pulumi.ResourceOptions(parent=parent, provider=engine)
    image = docker.RemoteImage(plan.resource_name("client-image"), name=CLIENT_IMAGE, keep_locally=True, opts=child)
    place = _apart_from_nodes(plan, files, engine, image, parent) if engine else _beside_nodes(plan, network)
    source = repository_mount(plan.stack, plan.spec.backup)
    mounts = [
        docker.ContainerVolumeArgs(volume_name=place.config_volume, container_path=CONFIG, read_only=True),
        docker.ContainerVolumeArgs(volume_name=home_volume(plan.stack), container_path=str(HOME)),
    ]
    if source is not None:
        on_host = source.startswith("/")
        repository = docker.ContainerVolumeArgs(
            container_path=LOCAL, host_path=source if on_host else None, volume_name=None if on_host else source
        )
        mounts.append(repository)
    if plan.spec.backup.point_in_time:
        mounts.append(docker.ContainerVolumeArgs(volume_name=archive_volume(plan.stack), container_path=str(ARCHIVE)))
        mounts += [  # those on several hosts come from `file_servers.py`
            docker.ContainerVolumeArgs(volume_name=node.volume, container_path=f"{NODES}/{node.name}", read_only=True)
            for node in (() if plan.spec.hosts else plan.data_nodes)
        ]
    capabilities = ["DAC_READ_SEARCH"] if plan.spec.backup.point_in_time else []
    return docker.Container(
        plan.resource_name("backup-agent"),
        name=container_name(plan),
        image=image.image_id,
        command=["-c", COMMAND],
        tmpfs={"/tmp": "rw,noexec,nosuid,nodev,size=512m"},  # noqa: S108 - restic's temporary files
        envs=["HOME=/tmp"],
        capabilities=docker.ContainerCapabilitiesArgs(drops=["ALL"], adds=capabilities or None),
        healthcheck=docker.ContainerHealthcheckArgs(
            tests=list(HEALTH), interval="30s", timeout="5s", retries=2, start_period="30s"
        ),
        labels=label_args({**plan.labels, LABEL: plan.stack}),
        volumes=mounts,
        networks_advanced=place.networks or None,
        ports=place.ports or None,
        **OF_HELPERS,
        opts=pulumi.ResourceOptions(
            parent=parent, provider=engine, depends_on=[*after, *place.after], delete_before_replace=True
        ),
    )
