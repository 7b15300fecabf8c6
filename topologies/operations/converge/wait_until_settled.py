"""Waits until all nodes agree and are in sync: before and after a restart, a replacement, a repair."""

from collections.abc import Callable

from topologies.docker.containers.node_containers import Containers
from topologies.health.diagnosing.problems import shape_problems
from topologies.health.diagnosing.replication_problems import lagging_replicas
from topologies.health.observing.data_work import DataWork, SlowAnswers
from topologies.health.observing.key_counts import with_missing_keys
from topologies.health.observing.observation import Observation, observe_fleet
from topologies.health.observing.replica_lag import with_lags
from topologies.operations.converge.looping_replicas import LoopingReplicas
from topologies.operations.converge.silent_nodes import SilentNodes
from topologies.remedies import Message
from topologies.servers.node_connections import Fleet
from topologies.util.progress import Report
from topologies.util.waiting import Deadline

PATIENCE_SECONDS = 120.0
"""Time for a restarted node to answer, and for all to agree again."""


def await_settled(
    fleet: Fleet,
    containers: Containers,
    report: Report,
    problem_of: Callable[[Observation], str | None],
    taken: str | None = None,
) -> tuple[Observation, str | Message | None]:
    """Poll until `problem_of` finds no problem. Returns the last observation, and the remaining problem on timeout.

    It gives up early when a replica loops, or a node other than `taken` cannot start. While data is copied, it waits longer.
    """
    inventory = containers.inventory
    silent_nodes = SilentNodes(inventory, report, connect=lambda _: containers)
    looping = LoopingReplicas(fleet, inventory, report)
    quiet = Deadline("the nodes to settle", PATIENCE_SECONDS)
    work = DataWork(report)
    slow_answers = SlowAnswers(fleet)
    while True:
        observation = with_missing_keys(fleet, observe_fleet(fleet, inventory), inventory)
        problem = problem_of(observation)
        if problem is None:  # Lag comes last, because measuring it takes time.
            observation = with_lags(fleet, observation, inventory)
            if any(lagging_replicas(observation, inventory)):
                problem = problem_of(observation)
        if work.advances(slow_answers.added_to(observation)):
            quiet.restart()
        if problem is None or not quiet.left:
            return observation, problem
        if failed := silent_nodes.check(observation, ignored=[taken] if taken else []) or looping.check(observation):
            return observation, failed
        quiet.pause(problem)


def await_agreement(fleet: Fleet, containers: Containers, report: Report) -> str | Message | None:
    """Wait until all nodes are as provisioned and agree. Returns the remaining problem on timeout."""

    def first_problem(observation: Observation) -> str | None:
        return next((problem.text for problem in shape_problems(observation, containers.inventory)), None)

    return await_settled(fleet, containers, report, first_problem)[1]
