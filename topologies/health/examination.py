"""The one definition of a healthy stack: its nodes work, and servers, containers and the published URL are as declared.

`problems.py` judges a single observation, which is cheap enough to poll. Use this module before reporting a stack as healthy.
"""

from collections.abc import Iterator
from dataclasses import replace

from topologies.health.blocked_nodes import with_causes
from topologies.health.container_comparison import SET_BACK
from topologies.health.container_drift import container_drift
from topologies.health.drift import Drift, settings_drift
from topologies.health.endpoint_problems import endpoint_problems
from topologies.health.guarantees import host_loss_problems
from topologies.health.lost_shards import with_lost_shards
from topologies.health.observation import Observation, look
from topologies.health.problem_types import PlainProblem, Problem
from topologies.health.problems import find_problems
from topologies.health.replication_problems import with_takeover_first
from topologies.health.sync_loops import with_sync_loops
from topologies.health.verdict import StackVerdict, verdict
from topologies.servers.node_connections import Fleet
from topologies.stack.inventory import Access, Inventory

SERVER_DRIFT, CONTAINER_DRIFT, PUBLISHED_URL = "server_drift", "container_drift", "published_url"
"""Kinds of problems; part of the `--json` output."""


def examine(fleet: Fleet, access: Access, observation: Observation) -> StackVerdict:
    """Judge a stack, including drift. Containers that cannot be inspected cause only a warning."""
    judged = _with_drift(fleet, access, observation)
    if judged.problems:
        judged = replace(judged, problems=with_takeover_first(judged.problems, observation))
        return with_lost_shards(judged, observation, access.inventory)
    exposed = tuple(host_loss_problems(observation, access.inventory))  # primaries are spread only while all nodes work
    texts = tuple(problem.text for problem in exposed)
    return replace(judged, problems=exposed, warnings=tuple(text for text in judged.warnings if not text.startswith(texts)))


def _with_drift(fleet: Fleet, access: Access, observation: Observation) -> StackVerdict:
    inventory = access.inventory
    judged = with_causes(verdict(observation, inventory), observation, inventory)
    if not observation.answering:
        return judged
    judged = with_sync_loops(judged, observation, inventory)
    of_containers = list(container_drift(inventory, [node.name for node in observation.answering]))
    problems = (
        *judged.problems,
        *(_as_problem(SERVER_DRIFT, drift) for drift in settings_drift(fleet, access, observation)),
        *(_as_problem(CONTAINER_DRIFT, drift) for drift in of_containers if drift.is_known),
        *url_problems(observation, inventory),
        *endpoint_problems(access, observation),
    )
    unknown = dict.fromkeys(f"the state of containers is {drift.live}" for drift in of_containers if not drift.is_known)
    return replace(judged, problems=problems, warnings=(*judged.warnings, *unknown))


def examine_now(access: Access) -> StackVerdict:
    """Run `examine` on new connections."""
    with Fleet(access) as fleet:
        return examine(fleet, access, look(fleet, access.inventory))


def needs_convergence(access: Access) -> bool:
    """Whether an update has something to repair even if the spec is unchanged.

    `access` may be a planned one, which knows neither the image's id nor the published primary.
    """
    with Fleet(access) as fleet:
        observation = look(fleet, access.inventory)
        if find_problems(observation, access.inventory) or settings_drift(fleet, access, observation):
            return True
    if any(endpoint_problems(access, observation)):
        return True
    return any(drift.what in SET_BACK for drift in container_drift(access.inventory))


def url_problems(observation: Observation, inventory: Inventory) -> Iterator[Problem]:
    """Report if the published URL of a plain replication does not point to its primary. Pure."""
    published = inventory.published_primary
    primaries = [node.name for node in observation.nodes if node.is_primary]
    if published and len(primaries) == 1 and published not in primaries:
        text = f"the url of the output `connection` leads to {published}, but {primaries[0]} is primary"
        yield PlainProblem(PUBLISHED_URL, (published,), text)


def _as_problem(kind: str, drift: Drift) -> Problem:
    return PlainProblem(kind, (drift.node,), str(drift), remedy=drift.remedy)
