"""Finds primaries that hold writes back, as after a command that was killed during its CLIENT PAUSE.

Redis does not report a pause in INFO. No command could safely end one, so only `status` and `ls` look for it.
"""

from dataclasses import replace

from topologies.errors import ToolkitError, Unreachable
from topologies.health.observation import Observation
from topologies.health.problem_types import PlainProblem
from topologies.health.verdict import StackVerdict
from topologies.servers.node_connections import Fleet, Link

PROBE = (("MULTI",), ("PUBLISH", "", ""), ("DISCARD",))
"""A paused server waits before it queues a command that replicas would get. This one needs no slot, and is never run."""
REMEDY = "wait 15 s, in which the pause of a killed command ends; end a pause that you have sent yourself with CLIENT UNPAUSE"


def with_paused_writes(judged: StackVerdict, fleet: Fleet, observation: Observation) -> StackVerdict:
    """Probe the primaries of a stack that has no other problem."""
    if judged.problems:
        return judged
    problems = []
    for name, outcome in fleet.each(_is_paused, [node.name for node in observation.nodes if node.is_primary]).items():
        if isinstance(outcome, ToolkitError):
            problems.append(PlainProblem("silent", (name,), str(outcome)))
        elif outcome:
            problems.append(PlainProblem("paused", (name,), f"{name} has paused its writes", remedy=REMEDY))
    return replace(judged, problems=tuple(problems))


def _is_paused(link: Link) -> bool:
    try:
        link.ask_all(PROBE)
    except Unreachable:
        link.ask("PING")  # raises if the server answers nothing at all
        return True
    return False
