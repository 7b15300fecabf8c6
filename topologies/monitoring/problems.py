"""What `status` says about the monitoring of a stack: whether an alert would reach anybody."""

from dataclasses import replace

from topologies.errors import ToolkitError, Unreachable
from topologies.health.certificates import day
from topologies.health.problem_types import PlainProblem
from topologies.health.verdict import StackVerdict
from topologies.hosts.docker_client import docker_client
from topologies.monitoring.notifications import Notifications, OlderRelease, Silence, State
from topologies.monitoring.receivers import HEARTBEAT
from topologies.spec.host_names import LOCAL_HOST
from topologies.stack.inventory import Inventory

UNDELIVERED, UNWATCHED = "alerts_undelivered", "unwatched"
"""Kinds of problems; part of the `--json` output."""
TEST = "correct the receiver, then redis-topologies alerts test --stack {stack}"


def with_monitoring(judged: StackVerdict, inventory: Inventory) -> StackVerdict:
    """Add what is wrong with the monitoring of a stack that declares it."""
    if inventory.declared.monitoring is None:
        return judged
    try:
        docker_client(LOCAL_HOST)
    except Unreachable as error:
        return _with_warning(judged, f"the state of monitoring is unknown: {error}")
    try:
        return with_state(judged, Notifications(inventory.stack).state())
    except ToolkitError as error:
        # A stack on several hosts may be watched from another machine.
        if inventory.is_on_hosts or isinstance(error, OlderRelease):
            return _with_warning(judged, f"the state of monitoring is unknown on this machine: {error}")
        return replace(judged, problems=(*judged.problems, PlainProblem(UNWATCHED, (), f"no alert can come: {error}")))


def with_state(judged: StackVerdict, state: State) -> StackVerdict:
    """Add receivers that fail as problems, and silences as warnings. Pure."""
    problems = (PlainProblem(UNDELIVERED, (), text, remedy=TEST) for text in undelivered(state))
    warnings = map(describe_silence, state.silences)
    return replace(judged, problems=(*judged.problems, *problems), warnings=(*judged.warnings, *warnings))


def undelivered(state: State) -> list[str]:
    """A sentence for each receiver whose last notification did not arrive."""
    return [
        f"{'the heartbeat does not arrive' if name == HEARTBEAT else f'alerts do not reach {name}'}: {delivery.error}"
        for name, delivery in state.deliveries.items()
        if delivery.error
    ]


def describe_silence(silence: Silence) -> str:
    return f"{f'{silence.alert} is' if silence.alert else 'all alerts are'} silenced until {day(silence.until.timestamp())}"


def _with_warning(judged: StackVerdict, warning: str) -> StackVerdict:
    return replace(judged, warnings=(*judged.warnings, warning))
