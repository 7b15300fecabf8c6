"""Which default subnets and blocks of ports a new stack may take, by the state of a Docker engine. Pure."""

from collections.abc import Callable
from ipaddress import IPv4Network

from topologies.docker.engine.engine_state import EngineState, index_of, stack_of
from topologies.plan.addresses import Addressing
from topologies.spec.fields.stack import Spec
from topologies.spec.ports_and_subnets import (
    FIRST_PORT,
    INDEX_COUNT,
    MAX_MEMBERS,
    PORTS_PER_STACK,
    automatic_range,
    default_subnet,
)

ALL_PORTS = range(FIRST_PORT, FIRST_PORT + INDEX_COUNT * PORTS_PER_STACK)


def taken_indices(stack: str, state: EngineState, subnet_of: Callable[[int], IPv4Network] = default_subnet) -> set[int]:
    """Indices that a new stack leaves alone.

    Another stack has them (also if only its volumes are left), a Docker network or a route of this machine hides the subnet, or
    something listens on one of the ports.
    """
    labelled = [found.labels for group in (state.networks, state.volumes, state.containers) for found in group]
    taken = {index for labels in labelled if stack_of(labels) not in (None, stack) and (index := index_of(labels)) is not None}
    foreign = [IPv4Network(subnet) for network in state.networks for subnet in network.subnets if ":" not in subnet]
    taken |= {index for index in range(INDEX_COUNT) if any(subnet_of(index).overlaps(other) for other in foreign)}
    taken |= {index for index in range(INDEX_COUNT) if any(route.hides(subnet_of(index)) for route in state.routes)}
    return taken | {(port - FIRST_PORT) // PORTS_PER_STACK for port in used_ports(state) if port in ALL_PORTS}


def used_ports(state: EngineState) -> frozenset[int]:
    return state.busy_ports.union(*(container.published for container in state.containers))


def shadowing_indices(state: EngineState, subnet_of: Callable[[int], IPv4Network] = default_subnet) -> set[int]:
    """Indices to avoid. A larger LAN or VPN around the subnet does not harm the nodes, but its machines there would be hidden."""
    return {index for index in range(INDEX_COUNT) if any(subnet_of(index).overlaps(route.subnet) for route in state.routes)}


def automatic_addresses(spec: Spec, found: Addressing) -> IPv4Network | None:
    """The range of a new network for other containers. It leaves room for temporary replicas, because Docker cannot change it."""
    members = min(spec.replica_count + 2, MAX_MEMBERS)
    return automatic_range(found.subnet, found.data_octet(spec.shard_count, members))
