"""Chooses the subnet and the ports of a stack: those that it has already, else the first that nothing else uses."""

from collections.abc import Iterable, Mapping, Sequence
from dataclasses import replace
from functools import partial
from ipaddress import IPv4Network

from topologies.docker.engine.engine_state import (
    EngineState,
    FoundContainer,
    FoundNetwork,
    FoundVolume,
    index_of,
    joined,
    stack_of,
)
from topologies.docker.network.free_addresses import ALL_PORTS as ALL_PORTS  # noqa: PLC0414
from topologies.docker.network.free_addresses import automatic_addresses, shadowing_indices, taken_indices, used_ports
from topologies.plan.addresses import Addressing, addressing, addressing_of, choose_index
from topologies.plan.nodes import Plan, make_plan
from topologies.plan.placement import Place
from topologies.provision.preflight.conflicts import address_problems
from topologies.spec.fields.stack import Spec
from topologies.spec.ports_and_subnets import (
    AGENT_OCTET,
    INDEX_COUNT,
    default_subnet,
)


def index_in(found: Iterable[FoundNetwork | FoundVolume], stack: str) -> int | None:
    """The index on the labels of a network or a volume of `stack`."""
    indices = (index_of(one.labels) for one in found if stack_of(one.labels) == stack)
    return next((index for index in indices if index is not None), None)


def last_index(volumes: Sequence[FoundVolume], stack: str) -> int | None:
    """The index with which the nodes of `stack` ran last; where they never ran, the one for which their volumes were made."""
    noted = [int(one.identity["index"]) for one in volumes if stack_of(one.labels) == stack and one.identity.get("index")]
    return max(noted, key=noted.count) if noted else index_in(volumes, stack)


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
    """Choose the addresses and ports of `stack`. Declared ones are used as they are; `conflicts.py` checks them.

    Applications depend on them, so a stack that is down gets its former ones back, unless they are taken or its volumes come from
    an `up` that lost a race for the subnet. `states` are the engines of its hosts, with the identities of unused volumes; `own`
    is the environment's engine, and `places` are the nodes' hosts.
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
            used = used_ports(own)
            taken |= {index for index in range(INDEX_COUNT) if addressing(index).host_port(AGENT_OCTET) in used}
        shadowing = shadowing_indices(state, subnet_of)
        if len(taken) == INDEX_COUNT and spec.network.subnet and spec.network.port_base:
            taken = set()  # subnet and ports are declared, so any index will do
        index = choose_index(stack, taken | shadowing if len(taken | shadowing) < INDEX_COUNT else taken)
    found = addressing_of(spec, index)
    return replace(found, automatic=_automatic_addresses(spec, stack, found, state))


def _automatic_addresses(spec: Spec, stack: str, found: Addressing, state: EngineState) -> IPv4Network | None:
    """The range for other containers. An existing network keeps what it has, because Docker cannot change it."""
    subnet = str(found.subnet)
    present = next((one for one in state.networks if stack_of(one.labels) == stack and subnet in one.subnets), None)
    if present is not None and not spec.hosts:
        return IPv4Network(present.automatic) if present.automatic else None
    return automatic_addresses(spec, found)
