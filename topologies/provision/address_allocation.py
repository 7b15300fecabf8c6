"""Chooses the subnet and the ports of a stack: those that it has already, else the first that nothing else uses."""

from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from ipaddress import IPv4Network

from topologies.hosts.engine_state import EngineState, FoundContainer, FoundNetwork, FoundVolume, index_of, joined, stack_of
from topologies.plan.addresses import Addressing, addressing, addressing_of, choose_index
from topologies.plan.nodes import Plan, make_plan
from topologies.plan.placement import Place
from topologies.provision.conflicts import address_problems
from topologies.spec.fields.stack import Spec
from topologies.spec.ports_and_subnets import (
    AGENT_OCTET,
    FIRST_PORT,
    INDEX_COUNT,
    MAX_MEMBERS,
    PORTS_PER_STACK,
    automatic_range,
    default_subnet,
)

ALL_PORTS = range(FIRST_PORT, FIRST_PORT + INDEX_COUNT * PORTS_PER_STACK)


def index_in(found: Iterable[FoundNetwork | FoundVolume], stack: str) -> int | None:
    """The index on the labels of a network or a volume of `stack`."""
    indices = (index_of(one.labels) for one in found if stack_of(one.labels) == stack)
    return next((index for index in indices if index is not None), None)


def last_index(volumes: Sequence[FoundVolume], stack: str) -> int | None:
    """The index with which the nodes of `stack` ran last; where they never ran, the one for which their volumes were made."""
    noted = [int(one.identity["index"]) for one in volumes if stack_of(one.labels) == stack and one.identity.get("index")]
    return max(noted, key=noted.count) if noted else index_in(volumes, stack)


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
    return taken | {(port - FIRST_PORT) // PORTS_PER_STACK for port in _used_ports(state) if port in ALL_PORTS}


def _used_ports(state: EngineState) -> frozenset[int]:
    return state.busy_ports.union(*(container.published for container in state.containers))


def with_planned(state: EngineState, plans: Iterable[Plan]) -> EngineState:
    """The state as if these plans were carried out, so that stacks of one program do not take the same addresses or ports."""
    known = {container.name for container in state.containers}
    plans = tuple(plans)
    containers = (
        FoundContainer(node.container, node.labels, "", frozenset(node.published.values()), running=False)
        for plan in plans
        for node in plan.nodes
        if node.container not in known
    )
    networks = {network.name for network in state.networks}
    new = (FoundNetwork(plan.network, (plan.subnet,), plan.labels) for plan in plans if plan.network not in networks)
    return replace(state, containers=(*state.containers, *containers), networks=(*state.networks, *new))


def allocate(
    spec: Spec, stack: str, *states: EngineState, own: EngineState | None = None, places: Mapping[Place, str] | None = None
) -> Addressing:
    """The addresses and ports of `stack`. Declared ones are used as they are; `conflicts.py` checks them.

    Applications know them, so a stack of which only volumes are left gets the former ones. It gets others only when `up` would
    fail with those: somebody has taken them meanwhile, or the volumes are of an `up` that lost a race for the subnet.
    `states` are the engines of its hosts, with the identities of unused volumes; `own` is that of this environment, and `places`
    are the hosts of the nodes.
    """
    state = joined(states)
    index = index_in(state.networks, stack)
    if index is None:
        kept = last_index(state.volumes, stack)
        if kept is not None:
            former = make_plan(spec, stack, addressing_of(spec, kept), places=places)
            index = None if address_problems(former, *states, own=own) else kept
    if index is None:
        subnet_of = partial(default_subnet, is_overlay=bool(spec.hosts))
        taken = taken_indices(stack, state, subnet_of)
        if own:
            used = _used_ports(own)
            taken |= {index for index in range(INDEX_COUNT) if addressing(index).host_port(AGENT_OCTET) in used}
        # A larger LAN or VPN around the subnet does no harm to the nodes, but its machines in the subnet could not be reached.
        shadowing = {
            index for index in range(INDEX_COUNT) if any(subnet_of(index).overlaps(route.subnet) for route in state.routes)
        }
        if len(taken) == INDEX_COUNT and spec.network.subnet and spec.network.port_base:
            taken = set()  # the stack takes nothing that belongs to its index
        index = choose_index(stack, taken | shadowing if len(taken | shadowing) < INDEX_COUNT else taken)
    found = addressing_of(spec, index)
    return replace(found, automatic=_automatic_addresses(spec, stack, found, state))


def _automatic_addresses(spec: Spec, stack: str, found: Addressing, state: EngineState) -> IPv4Network | None:
    """The range for other containers. An existing network keeps what it has, because Docker cannot change it.

    So there is room for temporary replicas also when the spec does not ask for them yet.
    """
    subnet = str(found.subnet)
    present = next((one for one in state.networks if stack_of(one.labels) == stack and subnet in one.subnets), None)
    if present is not None and not spec.hosts:
        return IPv4Network(present.automatic) if present.automatic else None
    members = min(spec.replica_count + 2, MAX_MEMBERS)
    return automatic_range(found.subnet, found.data_octet(spec.shard_count, members))
