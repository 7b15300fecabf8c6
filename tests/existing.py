"""Docker hosts as an update of a plan leaves them, for tests without Docker."""

import dataclasses
import hashlib

from topologies.docker.containers.container_description import api_config
from topologies.docker.containers.node_description import node_description
from topologies.docker.containers.revision import REVISION_LABEL, revision
from topologies.docker.engine.engine_state import EngineState, FoundContainer, FoundNetwork
from topologies.endpoint.container import IMAGE as ENDPOINT_IMAGE
from topologies.endpoint.container import endpoint_description
from topologies.plan.endpoints import planned_endpoints
from topologies.plan.nodes import CLIENT_IMAGE
from topologies.provision.resources.backup_agent import agent_description

NETWORK_ID = "0" * 64


def image_id(name):
    return f"sha256:{hashlib.sha256(name.encode()).hexdigest()}"


def descriptions(plan, docker_host):
    """The nodes, the endpoint and the backup agent of a plan on one host."""
    nodes = [node_description(plan, node) for node in plan.on_host(docker_host).nodes]
    endpoints = [endpoint_description(plan, entry) for entry in planned_endpoints(plan) if entry.docker_host == docker_host]
    has_agent = plan.spec.backup.needs_agent and not plan.spec.hosts
    return [*nodes, *endpoints, *([agent_description(plan, plan.config_volume, is_exposed=True)] if has_agent else [])]


def inspection_of(description, more_labels):
    request = api_config(description)
    return {
        "Id": f"id-of-{description.name}",
        "Image": image_id(description.image),
        "State": {"Running": True},
        "Config": request | {"Labels": request["Labels"] | more_labels},
        "HostConfig": request["HostConfig"],
        "Mounts": [{"Name": mount.source or "f" * 64, "Destination": mount.target} for mount in description.mounts],
        "NetworkSettings": {"Networks": {description.network: {"NetworkID": NETWORK_ID}}},
    }


def labels_of_this_release(_plan, description):
    return {REVISION_LABEL: revision(description)}


def labels_of_release_0_7(plan, description):
    """It had no revision, and put a digest of three settings on each node that had one of them."""
    spec = plan.spec
    cpus = description.cpus and float(description.cpus)
    if "redis-topologies.node" not in description.labels or not (spec.labels or cpus or plan.sysctls):
        return {}
    options = repr((sorted(spec.labels.items()), cpus, sorted(plan.sysctls.items())))
    return {"redis-topologies.options": hashlib.sha256(options.encode()).hexdigest()[:16]}


def empty_host(plan, docker_host):
    """A host with the images that the plan needs."""
    images = {name: image_id(name) for name in (plan.image, CLIENT_IMAGE, ENDPOINT_IMAGE)}
    return EngineState("unix:///engine", images=images, docker_host=docker_host, swarm="one" if plan.spec.hosts else "")


def hosts_after(deployed, plan=None, *, only=None, own_labels=labels_of_this_release):
    """The hosts on which `deployed` is up, as an update to `plan` finds them. `only` limits the containers that exist."""
    plan = plan or deployed
    hosts = []
    for name in plan.docker_hosts:
        created = [description for description in descriptions(deployed, name) if only is None or description.name in only]
        inspections = {description.name: inspection_of(description, own_labels(deployed, description)) for description in created}
        containers = [_listed(description, inspections[description.name], name) for description in created]
        networks = []
        if created:
            containers.append(FoundContainer(deployed.carrier, deployed.carrier_labels, "", frozenset(), False, docker_host=name))
            networks.append(FoundNetwork(deployed.network, (deployed.subnet,), deployed.labels, id=NETWORK_ID))
        host = empty_host(plan, name)
        hosts.append(dataclasses.replace(host, containers=tuple(containers), networks=tuple(networks), inspections=inspections))
    return tuple(hosts)


def _listed(description, inspection, docker_host):
    return FoundContainer(
        name=description.name,
        labels=inspection["Config"]["Labels"],
        image_id=inspection["Image"],
        published=frozenset(port.outside for port in description.ports),
        running=True,
        command=" ".join(description.command),
        docker_host=docker_host,
        endpoints={port.inside: (port.address, port.outside) for port in description.ports},
    )
