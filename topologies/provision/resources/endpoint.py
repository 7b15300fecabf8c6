"""The containers of a stack's endpoint."""

from collections.abc import Mapping, Sequence

import pulumi
import pulumi_docker as docker

from topologies.endpoint.container import IMAGE, endpoint_description
from topologies.plan.endpoints import planned_endpoints
from topologies.plan.nodes import Plan
from topologies.provision.resources.container_resource import container_resource
from topologies.provision.resources.docker_hosts import HostResources, delayed, named_image


def endpoint_containers(
    plan: Plan,
    hosts: Mapping[str, HostResources],
    network: docker.Network,
    configurations: Sequence[pulumi.Resource],
    parent: pulumi.Resource,
) -> list[docker.Container]:
    """Declare an endpoint container on each host, if the spec has `endpoint`. They are replaced one at a time."""
    containers: list[docker.Container] = []
    for entry in planned_endpoints(plan):
        if (host := hosts.get(entry.docker_host)) is None:
            continue
        image = named_image(plan.shared_resource_name("endpoint-image", entry.docker_host), IMAGE, host.provider, parent)
        inputs: dict[str, pulumi.Input[str]] = {
            plan.network: network.name,
            plan.config_volume: delayed([*configurations, *containers[-1:]], plan.config_volume),
        }
        opts = pulumi.ResourceOptions(parent=parent, provider=host.provider, depends_on=[host.config, image])
        description = endpoint_description(plan, entry)
        containers.append(container_resource(plan.resource_name(entry.name), description, host.state, inputs, opts))
    return containers
