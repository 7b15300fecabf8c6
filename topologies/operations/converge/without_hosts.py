"""Changes what can be changed while Docker hosts of a stack do not answer. The rest waits until an `up` with all of them."""

import time
from collections.abc import Collection

from topologies.errors import CheckFailed
from topologies.health.diagnosing.problems import find_problems
from topologies.health.observing.observation import observe_fleet
from topologies.operations.converge.containers import raise_memory_limits
from topologies.operations.converge.converge import ConvergeResult, reach_shape
from topologies.operations.converge.logins import restore_logins_and_addresses
from topologies.operations.converge.parameters import apply_parameters, databases_problem, describe_changes, memory_problem
from topologies.servers.node_connections import Fleet
from topologies.stack.inventory import Access
from topologies.util.progress import Report


def converge_without(access: Access, absent: Collection[str], report: Report = print) -> ConvergeResult:
    """Users, parameters and roles of the nodes on all hosts but the `absent` ones.

    A parameter that needs a restart waits: no node is stopped while others are away. Raises what `reach_shape` raises, and
    CheckFailed when a server refuses a parameter, or would have to drop data for it.
    """
    started, whole = time.monotonic(), access.inventory
    present = tuple(node for node in whole.nodes if node.docker_host not in absent)
    reduced = access.model_copy(update={"inventory": whole.model_copy(update={"nodes": present})})
    with Fleet(reduced) as fleet:
        restore_logins_and_addresses(reduced, fleet, report)
    with Fleet(access) as fleet:
        changes, observation = reach_shape(fleet, access, report, away={node.name for node in whole.nodes if node not in present})
    if obstacle := memory_problem(observation, whole) or databases_problem(observation, whole):
        raise CheckFailed(obstacle)
    raise_memory_limits(reduced.inventory, report)
    with Fleet(reduced) as fleet:
        applied = apply_parameters(fleet, reduced.inventory)
        for line in describe_changes(applied, present):
            changes.append(line)
            report(line)
    with Fleet(access) as fleet:
        observation = observe_fleet(fleet, whole)
    for problem in find_problems(observation, whole):
        report(f"for now: {problem.text}")
    return ConvergeResult(tuple(changes), time.monotonic() - started, observation)
