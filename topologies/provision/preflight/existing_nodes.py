"""Nodes that exist on the engine, compared with the plan: which join, which leave, which are temporary. Pure."""

from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from ipaddress import IPv4Network
from typing import Any

from topologies.docker.engine.engine_state import EngineState, FoundContainer, stack_of
from topologies.plan import outputs
from topologies.plan.addresses import Addressing, addressing_of
from topologies.plan.nodes import LABEL_PREFIX, TEMPORARY_REPLICA, Plan, PlannedNode, tls_port_offset
from topologies.remedies import Message, Remedy, advised
from topologies.spec.ports_and_subnets import BUS_PORT, DATA_PORT, SENTINEL_PORT, TLS_PORT_DISTANCE
from topologies.stack.inventory import NodeEntry


@dataclass(frozen=True)
class ShapeChange:
    """The difference between the existing stack and the plan.

    `joining` do not exist yet, and `leaving` are not planned any more. `shards` is the number that the last `up` aimed for,
    reached or not. `temporary` are replicas that an interrupted replacement has left; they leave in any case.
    """

    joining: tuple[PlannedNode, ...] = ()
    leaving: tuple[NodeEntry, ...] = ()
    shards: int | None = None
    temporary: tuple[NodeEntry, ...] = ()

    def is_needed(self, plan: Plan) -> bool:
        """Whether the stack has to change its shape."""
        return bool(self.joining) or not self.only_grows(plan)

    def only_grows(self, plan: Plan) -> bool:
        """Whether no node leaves and the number of shards is unchanged."""
        return not self.leaving and self.shards in (None, plan.spec.shard_count)


def shape_change(plan: Plan, state: EngineState) -> ShapeChange:
    """Compare the existing stack with the plan. The result is empty if no data node exists."""
    names = {found.name for found in own_containers(plan, state)}
    if not any(node.container in names for node in plan.data_nodes):
        return ShapeChange()
    joining = tuple(node for node in plan.nodes if node.container not in names)
    return ShapeChange(joining, leaving_nodes(plan, state), last_shards(plan, state), leaving_nodes(plan, state, temporary=True))


def own_containers(plan: Plan, state: EngineState) -> tuple[FoundContainer, ...]:
    """Containers of this stack, running or not, including the carrier."""
    return tuple(
        found
        for found in state.containers
        if stack_of(found.labels) == plan.stack and found.labels.get(f"{LABEL_PREFIX}.owner") == plan.owner
    )


def renamed_nodes(plan: Plan, state: EngineState) -> Iterator[Message]:
    """Describe containers of nodes that were renamed by hand. An update would take each for a node that has to leave."""
    for found in own_containers(plan, state):
        node = found.labels.get(f"{LABEL_PREFIX}.node")
        if node and found.name != (name := f"redis-{plan.stack}-{node}"):
            host = plan.spec.hosts.get(found.docker_host)
            yield advised(
                f"{name} was renamed to {found.name}",
                Remedy.UP(plan.stack, when="to give it its name back"),
                Remedy.DOCKER(host.docker if host else None, "rename", found.name, name, when="to change nothing else"),
            )


def present_endpoints(plan: Plan, state: EngineState) -> dict[str, dict[str, Any]]:
    """Where planned nodes are reached until they are replaced, by name, as fields of their entries in the inventory.

    Only what differs from the plan: the Docker host of nodes that move, and other published ports and addresses.
    """
    containers = {found.name: found for found in own_containers(plan, state)}
    found = {}
    for node in plan.nodes:
        if container := containers.get(node.container):
            planned = outputs.entry(node)
            now = _reached_at(plan, planned, container)
            if different := {name: value for name, value in now.items() if value != planned[name]}:
                found[node.name] = different
    return found


def _reached_at(plan: Plan, planned: Mapping[str, Any], container: FoundContainer) -> dict[str, Any]:
    """The inventory fields for a container's current host and ports. The ports of a stopped container are ignored."""
    place = {"docker_host": container.docker_host, "host": plan.host_address(container.docker_host)}
    if not container.running:
        return place if container.docker_host != planned["docker_host"] else {}
    if not container.endpoints:
        return {**place, "host": planned["address"], "host_port": planned["port"], "published": []}
    address = next(iter(container.endpoints.values()))[0]
    now = {inside: port for inside, (_, port) in container.endpoints.items()}
    # The port for TLS may be new.
    ports = {inside: now.get(inside, port) for inside, port in planned["published"]} or now
    published = [list(pair) for pair in ports.items()]
    return {**place, "host": address, "host_port": ports.get(planned["port"], planned["host_port"]), "published": published}


def leaving_nodes(plan: Plan, state: EngineState, temporary: bool = False) -> tuple[NodeEntry, ...]:
    """Nodes that exist and are not planned, by name: either the `temporary` replicas or all others."""
    planned = {node.container for node in plan.nodes} | {plan.carrier}
    nodes = [found for found in own_containers(plan, state) if f"{LABEL_PREFIX}.node" in found.labels]
    found = [one for one in nodes if one.name not in planned and (TEMPORARY_REPLICA in one.labels) == temporary]
    return tuple(_entry(plan, container) for container in sorted(found, key=lambda one: one.name))


def _entry(plan: Plan, container: FoundContainer) -> NodeEntry:
    """A node by its labels. Its address follows from its number, as for every node (`topologies/plan/addresses.py`)."""
    name, shard = container.labels[f"{LABEL_PREFIX}.node"], int(container.labels[f"{LABEL_PREFIX}.shard"])
    member = int(name.rpartition("-")[2])
    octet = Addressing.data_octet(shard, member) if shard else Addressing.sentinel_octet(member)
    address = str(IPv4Network(plan.subnet).network_address + octet)
    usual = DATA_PORT if shard else SENTINEL_PORT
    plain = addressing_of(plan.spec, plan.index).host_port(octet) if plan.spec.announces_published_ports else usual
    first = min(container.published, default=0)
    tls = plain + tls_port_offset(plan.spec) if plan.spec.tls.is_on else 0
    port = tls if plan.spec.encrypts_links else plain
    published = {plain: first, **({tls: first + TLS_PORT_DISTANCE} if tls else {})} if first else {}
    return NodeEntry(
        name=name,
        role="sentinel" if not shard else "primary" if member == 1 else "replica",
        shard=shard,
        member=member,
        container=container.name,
        volume=f"{container.name}-data",
        docker_host=container.docker_host,
        address=address,
        port=port,
        bus_port=BUS_PORT if plan.spec.topology == "cluster" else 0,
        host=plan.host_address(container.docker_host) if published else address,
        host_port=published.get(port, port),
        tls_port=tls,
        plain_port=plain if plan.spec.tls.accepts_plaintext else 0,
        published=tuple(published.items()),
    )


def last_shards(plan: Plan, state: EngineState) -> int | None:
    """The number of shards that the last `up` of a cluster aimed for, reached or not; None when that is not known."""
    for found in own_containers(plan, state):
        if found.name == plan.carrier and found.labels.get(f"{LABEL_PREFIX}.topology") == plan.spec.topology == "cluster":
            return int(found.labels[f"{LABEL_PREFIX}.shards"])
    return None
