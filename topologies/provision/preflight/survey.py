"""The first step of an update: reads what exists on the Docker hosts, and plans the stack to fit it. Changes nothing."""

import dataclasses
from collections.abc import Collection, Mapping, Sequence
from contextlib import suppress
from functools import cached_property

import docker
import pulumi
from docker.errors import NotFound

from topologies.docker.containers.owned_objects import inherited_labels
from topologies.docker.engine.docker_client import clients_of, is_local
from topologies.docker.engine.engine_state import EngineState, joined, read_state
from topologies.docker.engine.host_network import has_address, listening
from topologies.docker.engine.location import is_engine_remote
from topologies.docker.network.free_addresses import ALL_PORTS
from topologies.docker.volumes.volume_files import declared_maxmemory, with_existing_nodes, with_unused_volumes
from topologies.plan.addresses import addressing_of, preferred_index
from topologies.plan.endpoints import planned_endpoints
from topologies.plan.nodes import CLIENT_IMAGE, Plan, make_plan
from topologies.plan.placement import place_nodes
from topologies.provision.preflight.address_allocation import allocate, with_planned
from topologies.provision.preflight.data_folder import require_data_folder, require_mounted
from topologies.provision.preflight.existing_nodes import own_containers, renamed_nodes
from topologies.provision.preflight.imported_nodes import RecordedObjects, with_edited_nodes
from topologies.provision.preflight.node_places import Placement, missing_hosts, placement, present_places, running_places
from topologies.provision.preflight.same_machines import deployed_engines, require_same_machines
from topologies.provision.preflight.update import Update, refuse
from topologies.provision.resources.stack_images import with_image_ids
from topologies.spec.fields.stack import Spec
from topologies.spec.host_names import LOCAL_HOST
from topologies.spec.ports_and_subnets import AGENT_OCTET
from topologies.stack.absent_hosts import forgotten_hosts
from topologies.stack.state_resources import Resource

Clients = Mapping[str, docker.DockerClient]
"""A client for each Docker host that answers, by the host's name."""


@dataclasses.dataclass(frozen=True)
class Instance:
    """A stack in a Pulumi program: the name and the owner of its Docker objects, and how the names of its resources begin.

    `others` are stacks that the same program declares, which may not exist yet. `resources` are those in Pulumi's state.
    """

    stack: str
    owner: str
    resource_prefix: str = ""
    others: tuple[Plan, ...] = ()
    resources: Sequence[Resource] = ()

    @cached_property
    def recorded(self) -> RecordedObjects:
        return RecordedObjects.of(self.resources, self.stack)


def read_hosts(spec: Spec, instance: Instance, clients: Clients) -> tuple[EngineState, ...]:
    """Read each host's state, and add the planned objects of the program's other stacks.

    Raises CheckFailed for a host that is not the machine on which the stack was deployed, or whose disk is not mounted.
    """
    present = {name: host for name, host in spec.hosts.items() if name in clients}
    require_same_machines(instance.stack, instance.owner, deployed_engines(instance.resources, instance.resource_prefix), present)
    hosts = []
    for name, client in clients.items():
        host = read_state(client, ALL_PORTS, name, spec.hosts[name].docker if spec.hosts else LOCAL_HOST)
        require_mounted(client, host, instance.stack)  # later steps read the volumes
        hosts.append(with_planned(host, instance.others))
    return tuple(hosts)


def survey(spec: Spec, instance: Instance, clients: Clients, hosts: Sequence[EngineState]) -> Update:
    """Plan the stack, and read what the checks of that plan need. Raises ToolkitError when no plan can be made."""
    absent_hosts = frozenset(spec.hosts.keys() - clients.keys())
    placed = _place_nodes(spec, instance, joined(hosts), absent_hosts)
    agent_host = _read_agent_host(spec)
    hosts = [_with_kept_data(clients[host.docker_host], host, spec, instance, placed) for host in hosts]
    plan = make_plan(
        spec,
        instance.stack,
        allocate(spec, instance.stack, *hosts, own=agent_host, places=placed.places),
        owner=instance.owner,
        labels=inherited_labels(),
        resource_prefix=instance.resource_prefix,
        places=placed.places,
        is_exposed=hosts[0].is_exposed,
    )
    refuse(plan.stack, *renamed_nodes(plan, joined(hosts)))

    hosts = [_with_inspections(clients[host.docker_host], host, plan) for host in hosts]
    hosts = [with_edited_nodes(host, plan, instance.recorded) for host in hosts]
    hosts = [_with_declared_ports(host, plan.on_host(host.docker_host)) for host in hosts]
    if agent_host:
        agent_host = _with_inspections(_own_client(), agent_host, plan)
    update = Update(
        plan=plan,
        hosts=tuple(hosts),
        absent_hosts=absent_hosts,
        agent_host=agent_host,
        moved_from=placed.moved_from,
        former_maxmemory=_read_former_maxmemory(clients, hosts, plan),
    )
    if not update.affects_data:  # reading the files of every node takes long
        return update
    hosts = [with_existing_nodes(clients[host.docker_host], host, plan.on_host(host.docker_host)) for host in hosts]
    return dataclasses.replace(update, hosts=tuple(hosts))


def _place_nodes(spec: Spec, instance: Instance, existing: EngineState, absent_hosts: Collection[str]) -> Placement:
    """Where the nodes go; raises ToolkitError when they cannot go there."""
    stack = instance.stack
    present = present_places(stack, instance.owner, existing, spec.hosts)
    running = running_places(stack, instance.owner, existing)
    if not running and (missing := missing_hosts(spec, present, absent_hosts)):
        refuse(
            stack,
            f"{' and '.join(sorted(missing))} may have its newest data: a stack starts only while all its hosts answer. If the "
            "machine is lost for good, name another one in its place in the spec",
        )
    placed = placement(spec, stack, present, absent_hosts, forgotten_hosts(), running)
    if present and not running and place_nodes(spec, present) != placed.places:
        pulumi.log.warn(
            "nodes start where their data is; run the same command once more to spread them over the hosts of the spec"
        )
    refuse(stack, *placed.problems)
    return placed


def _own_client() -> docker.DockerClient:
    return clients_of({})[LOCAL_HOST]


def _read_agent_host(spec: Spec) -> EngineState | None:
    """The Docker engine of this environment, if a stack on several hosts has its backup agent there."""
    if not (spec.hosts and spec.backup.needs_agent):
        return None
    declared_ports = {spec.network.port_base + AGENT_OCTET} if spec.network.port_base else set()
    client = _own_client()
    return with_image_ids(client, read_state(client, {*ALL_PORTS, *declared_ports}), [CLIENT_IMAGE])


def _with_kept_data(
    client: docker.DockerClient, host: EngineState, spec: Spec, instance: Instance, placed: Placement
) -> EngineState:
    """Add the identities of unused volumes. A provisional plan will do, because only the names of volumes matter."""
    addressing = addressing_of(spec, preferred_index(instance.stack))
    plan = make_plan(spec, instance.stack, addressing, places=placed.places).on_host(host.docker_host)
    require_data_folder(client, host, plan, instance.owner)
    return with_unused_volumes(client, host, plan)


def _with_inspections(client: docker.DockerClient, host: EngineState, plan: Plan) -> EngineState:
    inspections = {}
    for container in own_containers(plan, host):
        with suppress(NotFound):  # removed since it was listed
            inspections[container.name] = client.api.inspect_container(container.name)
    return dataclasses.replace(host, inspections=inspections)


def _with_declared_ports(host: EngineState, plan: Plan) -> EngineState:
    """Add whether this machine has the address and the ports that the spec declares."""
    if not is_local(host.address):
        return host
    address = plan.host_address(host.docker_host)
    if plan.spec.network.publish and not is_engine_remote() and not has_address(address):
        host = dataclasses.replace(host, missing_address=address)
    declared_ports: set[int] = set()
    for node in plan.nodes:
        declared_ports.update(node.published.values())
    for endpoint in planned_endpoints(plan):
        declared_ports.update(endpoint.published.values())
    unchecked = [port for port in declared_ports if port not in ALL_PORTS]
    if not unchecked:
        return host
    return dataclasses.replace(host, busy_ports=host.busy_ports | listening(unchecked))


def _read_former_maxmemory(clients: Clients, hosts: Sequence[EngineState], plan: Plan) -> int | None:
    for host in hosts:
        if limit := declared_maxmemory(clients[host.docker_host], host, plan):
            return limit
    return None
