"""One node: a hardened container and its data volume. It reads its configuration from a volume (`config_volume.py`)."""

import hashlib
from collections.abc import Sequence

import pulumi
import pulumi_docker as docker

from topologies.docker.containers.node_description import node_description
from topologies.plan.nodes import Plan, PlannedNode
from topologies.provision.resources.container_resource import container_resource
from topologies.provision.resources.docker_hosts import HostResources, volume_labels


def data_volume(plan: Plan, node: PlannedNode, parent: pulumi.Resource, provider: docker.Provider | None = None) -> docker.Volume:
    """The data volume of a node. It outlives its containers, and the stack too unless the spec says otherwise.

    With several hosts, the resource name includes the host. Pulumi does not recreate a volume when its provider changes, so a
    moved node's volume would have no labels.
    """
    host = f"-{node.docker_host}" if plan.spec.hosts else ""
    return docker.Volume(
        plan.resource_name(f"{node.name}-data{host}"),
        name=node.volume,
        labels=volume_labels(node.labels),
        opts=pulumi.ResourceOptions(
            parent=parent,
            provider=provider,
            retain_on_delete=plan.spec.data.on_destroy == "keep",
            # Another label, for example of an adopted volume, must never replace data.
            ignore_changes=["labels", "driver", "driverOpts"],
        ),
    )


def container_revision(plan: Plan, node: PlannedNode, image_id: str) -> str:
    """A digest of the spec values that replace a node's container. Memory is left out, because it changes in place."""
    limits = plan.spec.limits
    parts = (
        image_id, plan.user, plan.network, limits.files, limits.processes, node.restart, node.stop_timeout_seconds,
        node.announced_address, node.plain_port, node.host, node.plain_host_port, sorted(node.labels.items()),
        *((node.tls_port, node.tls_host_port) if node.tls_port else ()),
    )  # fmt: skip
    return hashlib.sha256(repr(parts).encode()).hexdigest()


def node_container(
    plan: Plan,
    node: PlannedNode,
    host: HostResources,
    network: docker.Network,
    volume: docker.Volume,
    depends_on: Sequence[pulumi.Resource],
    parent: pulumi.Resource,
    has_ulimits: bool = False,
    keeps_memory: bool = False,
) -> docker.Container:
    ignored = [
        # Nodes that are added must not replace the others.
        "healthcheck.interval",
        # The provider reads "1" back as "1.0" and "0.09" as "0.1", and would replace all nodes at once, without their gates.
        # Another limit in the spec still replaces a node, because it changes OPTIONS_LABEL.
        "cpus",
    ]
    if keeps_memory:
        # A memory limit is lowered only after the server has shrunk.
        ignored += ["memory", "memorySwap"]
    opts = pulumi.ResourceOptions(
        parent=parent,
        provider=host.provider,
        depends_on=list(depends_on),
        # The new container has the name and address of the old one, which hands over before it stops.
        delete_before_replace=True,
        ignore_changes=ignored,
        custom_timeouts=pulumi.CustomTimeouts(create="10m", delete="10m"),
    )
    outputs = {plan.image: host.image.image_id, node.volume: volume.name, plan.network: network.name}
    return container_resource(plan.resource_name(node.name), node_description(plan, node), outputs, opts, has_ulimits)
