"""What is wrong with the nodes of a standby, and with their links to the other site. Pure."""

from collections.abc import Iterator

from topologies.health.observation import Observation
from topologies.health.problem_types import UP, PlainProblem, Problem

STANDBY_LINK = "standby_link"
"""A kind of problem; part of the `--json` output."""
REMEDY = f"check the network, then {UP}; if the other site is lost: redis-topologies promote --stack {{stack}} --accept-loss"


def role_problems(observation: Observation) -> Iterator[Problem]:
    for node in observation.nodes:
        if node.sentinel and node.sentinel.watched:
            yield PlainProblem("sentinel_view", (node.name,), f"{node.name} watches a node of a standby, and could promote it")
        elif node.is_unplaced:
            yield PlainProblem("blank", (node.name,), f"{node.name} is blank and has no role yet")
        elif node.info and not node.is_standby:
            yield PlainProblem("no_primary", (node.name,), f"{node.name} has no primary, and is not part of the standby")


def link_problems(observation: Observation) -> Iterator[Problem]:
    """These do not block `up`: a standby can be changed while its source is away."""
    for node in observation.nodes if observation.is_standby else ():
        if not (node.is_standby and (link := node.replication)):
            continue
        lag = link.standby_lag_seconds
        if not node.follows_other_site:
            doing = "lags behind" if link.link_up else "is copying" if link.sync_in_progress else "has no link to"
            age = "its lag is unknown" if lag is None else f"it may lack the writes of the last {lag} s"
            yield PlainProblem(STANDBY_LINK, (node.name,), f"{node.name} {doing} the other site; {age}", remedy=REMEDY)


def link_summary(observation: Observation) -> str:
    lags = [node.replication.standby_lag_seconds or 0 for node in observation.nodes if node.replication]
    return f"standby, {max(lags)} s behind"
