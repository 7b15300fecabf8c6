"""Shows the forecast in the output of the Pulumi program."""

from collections.abc import Collection

import pulumi

from topologies.provision.forecast.clients import effects
from topologies.provision.forecast.facts import gather
from topologies.provision.forecast.steps import steps
from topologies.provision.forecast.wording import describe
from topologies.provision.preflight.existing_nodes import own_containers
from topologies.provision.preflight.survey import Clients
from topologies.provision.preflight.update import Update
from topologies.provision.resources.topology_args import TopologyArgs


def announce_forecast(update: Update, clients: Clients, args: TopologyArgs, transformed: Collection[str]) -> None:
    """`transformed` are the containers that only a transform replaces. Raises ToolkitError."""
    stack = update.plan.stack
    host = own_containers(update.plan, update.existing)[0].docker_host
    facts = gather(clients[host], update, args, transformed)
    if facts is None:
        pulumi.log.warn(f"which nodes of stack {stack} restart is not known, because its configuration volume has no password")
        return
    found = steps(facts)
    pulumi.log.info(describe(stack, found, effects(facts, found)))
