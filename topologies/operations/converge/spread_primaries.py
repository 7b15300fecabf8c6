"""Spreads the primaries of a cluster evenly over its Docker hosts, by planned switchovers.

They gather on the hosts that have never failed, because a node that comes back joins as a replica. The loss of the host with
most of them would leave no majority for a failover.
"""

from topologies.docker.containers.node_containers import Containers
from topologies.errors import CheckFailed
from topologies.health.diagnosing.preconditions import require_working_nodes
from topologies.health.observing.observation import observe_stack
from topologies.operations.converge.wait_until_settled import await_agreement
from topologies.operations.primary_spread import uneven_primaries
from topologies.operations.switchover import switchover
from topologies.servers.node_connections import Fleet
from topologies.stack.inventory import Access
from topologies.util.progress import Report


def spread_primaries(access: Access, report: Report = print) -> int:
    """Switch over until no host has two primaries more than another one that could take one; returns how many times.

    Raises CheckFailed while the stack is not as declared, and what a switchover raises.
    """
    inventory, count = access.inventory, 0
    while True:
        observation = observe_stack(access)
        require_working_nodes(observation, inventory)
        steps = uneven_primaries(observation, inventory)
        if not steps:
            return count
        for node in steps:
            switchover(access, to=node, report=report)
            count += 1
        with Fleet(access) as fleet:
            if problem := await_agreement(fleet, Containers(inventory), report):
                raise CheckFailed("the stack is not as declared after a switchover: ", problem)
