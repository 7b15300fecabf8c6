"""Finds a stack's problems in a single observation. Pure.

`diagnosis.py` sorts them into causes and symptoms. Cluster repair uses the more detailed `cluster_problems.repairable`.
"""

from collections.abc import Iterator

from topologies.health.diagnosing.certificates import certificate_problems
from topologies.health.diagnosing.cluster_problems import cluster_problems
from topologies.health.diagnosing.functions import library_differences
from topologies.health.diagnosing.guarantees import failover_problems
from topologies.health.diagnosing.hosts import silent_hosts
from topologies.health.diagnosing.problem_kinds import ProblemKind
from topologies.health.diagnosing.problem_types import PlainProblem, Problem, StackState
from topologies.health.diagnosing.replication_problems import (
    lagging_replicas,
    replication_problems,
    sentinel_problems,
    standby_link_problems,
    standby_role_problems,
)
from topologies.health.observing.observation import NodeState, Observation, closed_reason
from topologies.stack.inventory import Inventory
from topologies.util.plural import plural

WORST_FIRST = (StackState.DOWN, StackState.UNKNOWN, StackState.DEGRADED)


def find_problems(observation: Observation, inventory: Inventory) -> tuple[Problem, ...]:
    """Return all problems, the most severe first."""
    found: list[Problem] = []
    if closed := tuple(node.name for node in observation.closed_nodes):
        state = StackState.DEGRADED if observation.has_opened_primaries else StackState.DOWN
        found.append(PlainProblem(ProblemKind.CLOSED, closed, closed_reason(observation).reason, state))
    found += failover_problems(observation, inventory)
    found += shape_problems(observation, inventory)
    for node in observation.nodes:
        if node.is_primary and node.info and node.info.is_full:
            text = f"{node.name} refuses writes, because its memory is full"
            found.append(PlainProblem(ProblemKind.MEMORY_FULL, (node.name,), text))
    found += standby_link_problems(observation)
    found += library_differences(observation, inventory)
    found += certificate_problems(observation)
    return tuple(sorted(found, key=lambda problem: WORST_FIRST.index(problem.state)))


def shape_problems(observation: Observation, inventory: Inventory) -> tuple[Problem, ...]:
    """Return the node and topology problems that must be cleared before another node is taken down."""
    if not observation.answering:
        first = observation.nodes[0].problem if observation.nodes else "the inventory lists no nodes"
        return (PlainProblem(ProblemKind.NO_ANSWER, (), f"no node answers: {first}", StackState.UNKNOWN),)
    hosts = silent_hosts(observation, inventory)
    on_silent_hosts = {name for problem in hosts for name in problem.nodes}
    others = (node for node in observation.nodes if node.name not in on_silent_hosts)
    found: list[Problem] = [*hosts, *(problem for node in others for problem in _node_problems(node))]
    found += lagging_replicas(observation, inventory)
    if inventory.topology == "cluster":
        found += cluster_problems(observation, inventory)
    elif observation.is_standby:
        found += standby_role_problems(observation)
    else:
        found += replication_problems(observation, inventory)
    if inventory.sentinels and not observation.is_standby:
        found += sentinel_problems(observation, inventory)
    return tuple(sorted(found, key=lambda problem: WORST_FIRST.index(problem.state)))


def _node_problems(node: NodeState) -> Iterator[Problem]:
    if node.problem and node.foreign:
        yield PlainProblem(ProblemKind.FOREIGN, (node.name,), node.problem, StackState.UNKNOWN)
    elif node.problem:
        yield PlainProblem(ProblemKind.SILENT, (node.name,), node.problem)
    if node.info is None:
        return
    persistence = node.info.persistence
    if not persistence.is_ok:
        failed = {
            "the append-only file cannot be written": not persistence.aof_last_write_ok,
            "the last rewrite of the append-only file failed": not persistence.aof_last_rewrite_ok,
            "the last snapshot failed": not persistence.last_save_ok,
        }
        reasons = ", ".join(text for text, is_so in failed.items() if is_so)
        yield PlainProblem(ProblemKind.PERSISTENCE, (node.name,), f"{node.name} cannot persist its data: {reasons}")
    if node.missing_keys:
        text = f"{node.name} lacks at least {plural(node.missing_keys, 'key')} of its primary, and a failover would lose them"
        yield PlainProblem(ProblemKind.MISSING_KEYS, (node.name,), text)
    if node.loading and not node.is_primary:
        yield PlainProblem(ProblemKind.LOADING, (node.name,), f"{node.name} is loading its data")
