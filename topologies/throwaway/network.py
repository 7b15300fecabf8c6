"""Finds a free subnet and block of ports. Creating the network claims both: Docker refuses a second one on the same subnet."""

import secrets
from collections.abc import Callable
from dataclasses import replace
from typing import Any

from docker.errors import APIError
from docker.types import IPAMConfig, IPAMPool

from topologies.docker.engine.engine_state import read_state
from topologies.docker.network.free_addresses import ALL_PORTS, automatic_addresses, shadowing_indices, taken_indices
from topologies.errors import Busy
from topologies.plan.addresses import Addressing, addressing
from topologies.plan.nodes import Plan
from topologies.remedies import Remedy
from topologies.spec.fields.stack import Spec
from topologies.spec.ports_and_subnets import INDEX_COUNT

TAKEN = ("overlaps", "already used", "conflicts with network")
"""How Docker and Podman refuse a subnet that another network has."""


def claim_network(client: Any, spec: Spec, stack: str, plan_for: Callable[[Addressing], Plan]) -> Plan:
    """Create the network on a free subnet, and return the plan for it. Raises Busy if there is none."""
    state = read_state(client, ALL_PORTS)
    free = list(set(range(INDEX_COUNT)) - taken_indices(stack, state))
    secrets.SystemRandom().shuffle(free)  # stacks that start together try different ones
    for index in sorted(free, key=shadowing_indices(state).__contains__):
        found = addressing(index)
        plan = plan_for(replace(found, automatic=automatic_addresses(spec, found)))
        pool = IPAMPool(subnet=plan.subnet, gateway=plan.gateway, iprange=plan.automatic_addresses)
        try:
            client.api.create_network(plan.network, ipam=IPAMConfig(pool_configs=[pool]), labels=dict(plan.labels))
        except APIError as error:
            if not any(words in str(error.explanation) for words in TAKEN):
                raise
        else:
            return plan
    raise Busy(
        f"all {INDEX_COUNT} subnets for stacks are taken on this Docker engine",
        Remedy.DOCKER(None, "network", "ls", when="to see by whom"),
    )
