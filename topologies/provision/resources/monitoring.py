"""The resources of a monitored stack: its registration, and on several hosts a container on each that reports its disk."""

import base64
from collections.abc import Mapping
from typing import Any

import pulumi
from pulumi.dynamic import Resource

from topologies.docker.containers.container import DEFAULT_NETWORK, ContainerDescription, Mount, Port
from topologies.docker.containers.container_code import bootstrap, pack
from topologies.monitoring import disk_reporter
from topologies.monitoring.operations import OperationMarker
from topologies.monitoring.registration import registration
from topologies.plan.addresses import addressing_of
from topologies.plan.nodes import CLIENT_IMAGE, Plan
from topologies.providers import MonitoringProvider
from topologies.provision.resources.container_resource import container_resource
from topologies.provision.resources.docker_hosts import HostResources, named_image
from topologies.provision.resources.running_program import is_mocked
from topologies.spec.fields.monitoring import MonitoringSettings
from topologies.spec.ports_and_subnets import DISK_OCTET


class Monitoring(Resource, module="redis", name="Monitoring"):
    """The stack's registration in the monitoring container, which all stacks of a Docker engine share."""

    def __init__(self, name: str, stack: str, registration: pulumi.Output[str], opts: pulumi.ResourceOptions) -> None:
        super().__init__(MonitoringProvider(), name, {"stack": stack, "registration": registration}, opts)


def watch(
    plan: Plan,
    settings: MonitoringSettings,
    hosts: Mapping[str, HostResources],
    inventory: pulumi.Output[dict[str, Any]],
    passwords: pulumi.Output[dict[str, str]],
    convergence: pulumi.Resource,
    parent: pulumi.Resource,
) -> None:
    """Register the stack for monitoring."""
    if not (pulumi.runtime.is_dry_run() or is_mocked()):
        OperationMarker.until_exit(plan.stack, "up")
    for name in plan.hosts_with_nodes(hosts) if plan.spec.hosts else ():
        _report_disk(plan, name, hosts[name], parent)
    watched = pulumi.Output.all(inventory, passwords).apply(lambda known: registration(known[0], known[1], settings))
    opts = pulumi.ResourceOptions(parent=parent, depends_on=[convergence])
    Monitoring(plan.resource_name("monitoring"), plan.stack, pulumi.Output.secret(watched), opts)


def describe_disk_reporter(plan: Plan, docker_host: str) -> ContainerDescription:
    code = base64.b64encode(pack(disk_reporter.__name__)).decode()
    port = addressing_of(plan.spec, plan.index).host_port(DISK_OCTET)
    return ContainerDescription(
        image=CLIENT_IMAGE,
        name=f"redis-{plan.stack}-disk-reporter",
        command=["python3", "-c", bootstrap(disk_reporter.__name__, repr(code))],
        labels=plan.labels,
        mounts=[Mount(None, str(disk_reporter.VOLUME), writable=True)],
        network=DEFAULT_NETWORK,
        ports=[Port(disk_reporter.PORT, port, plan.host_address(docker_host))],
        memory_mib=64,
        restart="unless-stopped",
    )


def _report_disk(plan: Plan, docker_host: str, host: HostResources, parent: pulumi.Resource) -> None:
    image = named_image(plan.shared_resource_name("disk-reporter-image", docker_host), CLIENT_IMAGE, host.provider, parent)
    opts = pulumi.ResourceOptions(parent=parent, provider=host.provider, depends_on=[image])
    description = describe_disk_reporter(plan, docker_host)
    container_resource(plan.shared_resource_name("disk-reporter", docker_host), description, host.state, {}, opts)
