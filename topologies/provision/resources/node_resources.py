"""One node: a hardened container and its data volume. It reads its configuration from a volume (`config_volume.py`)."""

from collections.abc import Sequence

import pulumi
import pulumi_docker as docker

from topologies.docker.containers.node_description import node_description
from topologies.plan.nodes import Plan, PlannedNode
from topologies.provision.resources.container_resource import container_resource
from topologies.provision.resources.docker_hosts import HostResources, lasting_volume


def data_volume(plan: Plan, node: PlannedNode, parent: pulumi.Resource, provider: docker.Provider | None = None) -> docker.Volume:
    """The data volume of a node. It outlives its containers, and the stack too unless the spec says otherwise.

    With several hosts, the resource name includes the host. Pulumi does not recreate a volume when its provider changes, so a
    moved node's volume would have no labels.
    """
    host = f"-{node.docker_host}" if plan.spec.hosts else ""
    is_kept = plan.spec.data.on_destroy == "keep"
    opts = pulumi.ResourceOptions(parent=parent, provider=provider, retain_on_delete=is_kept)
    return lasting_volume(plan.resource_name(f"{node.name}-data{host}"), node.volume, node.labels, opts)


def node_container(
    plan: Plan,
    node: PlannedNode,
    *,
    host: HostResources,
    network: docker.Network,
    volume: docker.Volume,
    depends_on: Sequence[pulumi.Resource],
    parent: pulumi.Resource,
    keeps_memory_limit: bool,
) -> docker.Container:
    opts = pulumi.ResourceOptions(
        parent=parent,
        provider=host.provider,
        depends_on=[*depends_on, host.image],
        ignore_changes=["memory", "memory_swap"] if keeps_memory_limit else [],
        custom_timeouts=pulumi.CustomTimeouts(create="10m", delete="10m"),
    )
    outputs = {node.volume: volume.name, plan.network: network.name}
    return container_resource(plan.resource_name(node.name), node_description(plan, node), host.state, outputs, opts)
