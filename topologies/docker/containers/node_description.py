"""The container of a node, for Pulumi and for throwaway stacks. Pure.

A setting that changes here replaces the nodes, one at a time (`revision.py`). So a new one must be empty unless the spec sets it.
"""

from topologies.docker.containers.container import MIB, ContainerDescription, HealthCheck, Mount, Port
from topologies.plan.config_files import CONFIG, DATA, health_command, start_command
from topologies.plan.nodes import Plan, PlannedNode

HEALTH_SECONDS = 45
"""Docker's work for one check costs as much CPU time as an idle server takes in 15 s. Existing nodes keep their interval."""
CHECKS_PER_SECOND = 1
"""Maximum health check rate per Docker host. Each check starts a process in a container and takes about 0.15 s of CPU time."""


def node_description(plan: Plan, node: PlannedNode) -> ContainerDescription:
    """Describe a node's container. The plan's network and configuration volume must be ready before it starts."""
    limits = plan.spec.limits
    nodes_on_host = len(plan.on_host(node.docker_host).nodes)
    interval = max(HEALTH_SECONDS, -(-nodes_on_host // CHECKS_PER_SECOND))
    return ContainerDescription(
        image=plan.image,
        command=start_command(node),
        labels=node.labels,
        name=node.container,
        hostname=node.name,
        user=plan.user,
        mounts=[Mount(plan.config_volume, CONFIG), Mount(node.volume, DATA, writable=True)],
        network=plan.network,
        address=node.announced_address,
        ports=[Port(inside, outside, node.host) for inside, outside in node.published.items()],
        memory_mib=-(-node.memory_limit_bytes // MIB),
        pids=None,
        cpus=None if node.is_sentinel else limits.cpus,
        ulimits={"nofile": limits.files, "nproc": limits.processes},
        sysctls={"net.core.somaxconn": "1024", **plan.sysctls_of(node.container)},
        restart=node.restart,
        stop_seconds=node.stop_timeout_seconds,
        health=HealthCheck(health_command(node), interval, timeout_seconds=3, retries=3),
    )
