"""Finds primaries that accept no write, with a write that changes nothing. INFO does not show a pause."""

from collections.abc import Sequence

from topologies.errors import ToolkitError, Unreachable
from topologies.health.observing.facts import PAUSED
from topologies.health.observing.observation import Observation
from topologies.security.acl_rules import TRIAL_CHANNEL
from topologies.servers.node_connections import WRITE_NOTHING, Command, Fleet, Link
from topologies.servers.server_connection import Refused

REFUSALS = ("NOREPLICAS", "MISCONF")
"""The errors with which a primary refuses every write. Full memory is seen in INFO."""
PUBLISH_NOTHING = (("MULTI",), ("PUBLISH", TRIAL_CHANNEL, ""), ("DISCARD",))
"""The trial for `monitor`, who may not write. It shows only a pause, which holds PUBLISH back before it is queued."""


def try_writes(fleet: Fleet, observation: Observation, trial: Sequence[Command] = (WRITE_NOTHING,)) -> dict[str, str]:
    """Send each primary the trial; returns the answers of those that do not accept it."""
    primaries = [node.name for node in observation.nodes if node.is_primary and not (node.loading or node.unconfirmed)]
    answers = fleet.each(lambda link: _try_write(link, trial), primaries)
    return {name: str(answer) for name, answer in answers.items() if answer}


def _try_write(link: Link, trial: Sequence[Command]) -> str | ToolkitError:
    try:
        replies = link.try_all(trial)
    except Unreachable:
        link.ask("PING")  # raises if the server answers nothing at all
        return PAUSED
    return next((reply for reply in replies if isinstance(reply, Refused) and str(reply).startswith(REFUSALS)), "")
