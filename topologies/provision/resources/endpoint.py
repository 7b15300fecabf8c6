"""The containers of a stack's endpoint."""

from collections.abc import Collection, Mapping, Sequence

import pulumi
import pulumi_docker as docker

from topologies.endpoint.container import IMAGE, endpoint_description
from topologies.plan.endpoints import planned_endpoints
from topologies.plan.nodes import Plan
from topologies.provision.resources.container_resource import container_resource
from topologies.provision.resources.docker_hosts import HostResources, delayed


def endpoint_containers(
    plan: Plan,
    hosts: Mapping[str, HostResources],
    network: docker.Network,
    configurations: Sequence[pulumi.Resource],
    parent: pulumi.Resource,
    with_ulimits: Collection[str] = (),
) -> list[docker.Container]:
    """Declare an endpoint container on each host, if the spec has `endpoint`. They are replaced one at a time."""
    containers: list[docker.Container] = []
    for entry in planned_endpoints(plan):
        if (host := hosts.get(entry.docker_host)) is None:
            continue
        on_host = pulumi.ResourceOptions(parent=parent, provider=host.provider)
        name = plan.shared_resource_name("endpoint-image", entry.docker_host)
        image = docker.RemoteImage(name, name=IMAGE, keep_locally=True, opts=on_host)
        inputs: dict[str, pulumi.Input[str]] = {
            IMAGE: image.image_id,
            plan.network: network.name,
            plan.config_volume: delayed([*configurations, *containers[-1:]], plan.config_volume),
        }
        opts = on_host.merge(pulumi.ResourceOptions(depends_on=[host.config], delete_before_replace=True))
        description, has_ulimits = endpoint_description(plan, entry), entry.name in with_ulimits
        containers.append(container_resource(plan.resource_name(entry.name), description, inputs, opts, has_ulimits))
    return containers
