"""The container of the backup agent, on volumes that outlive the stack."""

from collections.abc import Sequence
from dataclasses import replace

import pulumi
import pulumi_docker as docker

from topologies.backup.docker_objects import (
    FOREIGN_FILE_CAPABILITIES,
    HOME,
    LABEL,
    LOCAL,
    archive_volume,
    home_volume,
    repository_mount,
)
from topologies.backup.job.resource_limits import MEMORY_MIB
from topologies.backup.point_in_time.follow_nodes import ARCHIVE, NODES
from topologies.docker.containers.container import (
    DEFAULT_NETWORK,
    ROOT,
    TEMPORARY,
    ContainerDescription,
    HealthCheck,
    Mount,
    Port,
)
from topologies.docker.engine.engine_state import EngineState
from topologies.plan.config_files import CONFIG
from topologies.plan.nodes import CLIENT_IMAGE, Plan, PlannedNode
from topologies.provision.resources.backup_agent_files import COMMAND, HEALTH, address, container_name
from topologies.provision.resources.config_volume import config_files
from topologies.provision.resources.container_resource import container_resource
from topologies.provision.resources.docker_hosts import HostResources, lasting_volume, named_image, own_engine
from topologies.spec.host_names import LOCAL_HOST
from topologies.spec.ports_and_subnets import AGENT_METRICS_PORT
from topologies.util import one_hop

READ_NODE_FILES = ["DAC_READ_SEARCH"]
"""The files of nodes belong to the server's user."""


def _own_config(
    plan: Plan,
    files: pulumi.Output[dict[str, str]],
    *,
    engine: docker.Provider,
    image: docker.RemoteImage,
    host: EngineState,
    parent: pulumi.Resource,
) -> tuple[str, pulumi.Resource]:
    """The configuration volume of an agent that runs apart from the nodes, and its files.

    The agent runs on this environment's engine, so that no host takes it down. That engine may be one of the hosts, so the
    names differ from those there.
    """
    name = container_name(plan)
    own = replace(plan, image=CLIENT_IMAGE, config_volume=f"{name}-config", carrier=f"{name}-carrier", carrier_labels=plan.labels)
    opts = pulumi.ResourceOptions(parent=parent, provider=engine)
    volume = lasting_volume(plan.resource_name("backup-agent-config"), own.config_volume, plan.labels, opts)
    return own.config_volume, config_files(own, LOCAL_HOST, HostResources(engine, image, volume, host), files, parent)


def backup_agent(
    plan: Plan,
    *,
    host: EngineState,
    network: docker.Network,
    files: pulumi.Output[dict[str, str]],
    after: Sequence[pulumi.Resource],
    guard: pulumi.Resource,
    parent: pulumi.Resource,
) -> docker.Container:
    """Declare the backup agent's container. Its backup volumes are not Pulumi resources.

    It runs as root, with capabilities only for other users' files: a repository folder, or the nodes' volumes for point-in-time
    recovery. Docker chooses a unique hostname, because restic writes it into its locks and stacks may share a repository.
    """
    engine = own_engine(plan, guard, parent) if plan.spec.hosts else None
    image = named_image(plan.resource_name("client-image"), CLIENT_IMAGE, engine, parent)
    config_volume = plan.config_volume
    if engine:
        config_volume, copied = _own_config(plan, files, engine=engine, image=image, host=host, parent=parent)
        after = [*after, copied]
    opts = pulumi.ResourceOptions(parent=parent, provider=engine, depends_on=[*after, image])
    description = agent_description(plan, config_volume, host.is_exposed)
    return container_resource(plan.resource_name("backup-agent"), description, host, {plan.network: network.name}, opts)


def node_mounts(nodes: Sequence[PlannedNode]) -> list[Mount]:
    return [Mount(node.volume, f"{NODES}/{node.name}") for node in nodes]


def agent_description(plan: Plan, config_volume: str, is_exposed: bool) -> ContainerDescription:
    settings, is_apart = plan.spec.backup, bool(plan.spec.hosts)
    mounts = [Mount(config_volume, CONFIG), Mount(home_volume(plan.stack), str(HOME), writable=True)]
    if source := repository_mount(plan.stack, settings):
        mounts.append(Mount(source, LOCAL, writable=True))
    if settings.point_in_time:
        mounts.append(Mount(archive_volume(plan.stack), str(ARCHIVE), writable=True))
        mounts += node_mounts(() if is_apart else plan.data_nodes)  # on several hosts, see `file_servers.py`
    return ContainerDescription(
        image=CLIENT_IMAGE,
        command=["python3", "-c", COMMAND],
        labels={**plan.labels, LABEL: plan.stack},
        name=container_name(plan),
        environment={"HOME": TEMPORARY, **(one_hop.ENVIRONMENT if is_exposed else {})},
        user=ROOT,
        capabilities=FOREIGN_FILE_CAPABILITIES if settings.is_folder else READ_NODE_FILES if settings.point_in_time else (),
        mounts=mounts,
        network=DEFAULT_NETWORK if is_apart else plan.network,
        address=None if is_apart else address(plan),
        ports=[Port(AGENT_METRICS_PORT, plan.agent_port)] if is_apart else (),
        memory_mib=MEMORY_MIB,
        tmp_mib=512,  # restic assembles its packs there
        restart="unless-stopped",
        health=HealthCheck(HEALTH, interval_seconds=30, timeout_seconds=5, retries=2),
    )
