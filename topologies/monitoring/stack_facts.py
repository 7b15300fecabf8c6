"""Gathers the facts about the monitoring of a stack: whether an alert would reach anybody."""

from dataclasses import replace

from topologies.docker.engine.docker_client import docker_client
from topologies.errors import ToolkitError, Unreachable
from topologies.health.observing.facts import Facts
from topologies.monitoring.notifications import Notifications, OlderRelease, Silence, State
from topologies.monitoring.receivers import HEARTBEAT
from topologies.spec.host_names import LOCAL_HOST
from topologies.util.dates import day


def add_monitoring(facts: Facts) -> Facts:
    try:
        docker_client(LOCAL_HOST)
    except Unreachable as error:
        return replace(facts, notes=(*facts.notes, f"the state of monitoring is unknown: {error!s}"))
    try:
        return add_state(facts, Notifications(facts.stack).state())
    except ToolkitError as error:
        # A stack on several hosts may be watched from another machine.
        if facts.inventory.is_on_hosts or isinstance(error, OlderRelease):
            return replace(facts, notes=(*facts.notes, f"the state of monitoring is unknown on this machine: {error!s}"))
        return replace(facts, unwatched=error.message.reason)


def add_state(facts: Facts, state: State) -> Facts:
    """Add receivers that fail, and silences as warnings. Pure."""
    return replace(facts, undelivered=tuple(undelivered(state)), notes=(*facts.notes, *map(describe_silence, state.silences)))


def undelivered(state: State) -> list[str]:
    """A sentence for each receiver whose last notification did not arrive."""
    return [
        f"{'the heartbeat does not arrive' if name == HEARTBEAT else f'alerts do not reach {name}'}: {delivery.error}"
        for name, delivery in state.deliveries.items()
        if delivery.error
    ]


def describe_silence(silence: Silence) -> str:
    return f"{f'{silence.alert} is' if silence.alert else 'all alerts are'} silenced until {day(silence.until.timestamp())}"
