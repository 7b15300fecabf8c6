"""The container of an endpoint, for Pulumi and for throwaway stacks. Pure."""

import hashlib
import json
import math

from topologies.docker.containers.container import ContainerDescription, Mount, Port
from topologies.endpoint.files import FOLDER, boot_files
from topologies.plan.config_files import CONFIG
from topologies.plan.nodes import LABEL_PREFIX, Plan
from topologies.spec.fields.stack import DEFAULT_MAXCLIENTS, Spec
from topologies.stack.endpoint_entry import EndpointEntry

IMAGE = "redis-topologies/endpoint:1"
LABEL = f"{LABEL_PREFIX}.endpoint"
"""Its value is a digest of the files that HAProxy reads only when it starts, so other files replace the container."""
MEMORY_MIB = 512
"""10,000 connections with both of their 16 KiB buffers full need 320 MiB."""


def endpoint_memory_mib(spec: Spec) -> int:
    return MEMORY_MIB * math.ceil(spec.limits.maxclients / DEFAULT_MAXCLIENTS)


def endpoint_description(plan: Plan, entry: EndpointEntry) -> ContainerDescription:
    """The endpoint needs the plan's network, and `endpoint_files` on the plan's configuration volume."""
    digest = hashlib.sha256(json.dumps(boot_files(plan)).encode()).hexdigest()[:16]
    return ContainerDescription(
        image=IMAGE,
        command=["haproxy", "-db", "-f", f"{FOLDER}/haproxy.cfg"],
        labels={**plan.spec.labels, **plan.labels, LABEL: digest},
        name=entry.container,
        hostname=entry.name,
        mounts=[Mount(plan.config_volume, CONFIG)],
        network=plan.network,
        address=entry.address or None,
        aliases=[entry.dns_name] if entry.container != entry.dns_name else [],
        ports=[Port(inside, outside, entry.host) for inside, outside in entry.published.items()],
        memory_mib=endpoint_memory_mib(plan.spec),
        ulimits={"nofile": plan.spec.limits.proxy_files},
        sysctls={"net.core.somaxconn": "1024", **plan.sysctls_of(entry.container)},
        restart="unless-stopped",
    )
