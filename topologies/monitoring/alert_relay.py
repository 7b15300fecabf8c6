"""Hands the alerts of stacks on several hosts to their nodes, where `events` finds them from any machine."""

import logging
import time
from collections.abc import Mapping
from threading import Thread
from typing import Any

from topologies.errors import ToolkitError
from topologies.monitoring.alert_history import EVALUATION_SECONDS, REPORT_SECONDS, Ask, Episode, as_report, read_episodes
from topologies.monitoring.image import ELSEWHERE
from topologies.monitoring.programs import Stacks
from topologies.monitoring.targets import USER
from topologies.servers.event_relay import relay
from topologies.stack.inventory import Access, Credentials, Inventory

log = logging.getLogger(__name__)


class AlertRelays:
    """The relays of all stacks. Each round runs in a thread, because it waits for the nodes."""

    def __init__(self, ask: Ask) -> None:
        self._ask = ask
        self._relays: dict[str, AlertRelay] = {}
        self._rounds: dict[str, Thread] = {}
        self._due_at = 0.0

    def follow(self, stacks: Stacks) -> None:
        """Begin the rounds that are due. Returns at once."""
        if time.monotonic() < self._due_at:
            return
        self._due_at = time.monotonic() + EVALUATION_SECONDS
        self._relays = {name: kept for name, kept in self._relays.items() if name in stacks}
        self._rounds = {name: running for name, running in self._rounds.items() if running.is_alive()}
        for name, registration in stacks.items():
            if registration.get(ELSEWHERE) and "inventory" in registration and name not in self._rounds:
                own = self._relays.setdefault(name, AlertRelay(name, self._ask))
                self._rounds[name] = Thread(target=_try_round, args=(own, registration), daemon=True)
                self._rounds[name].start()


class AlertRelay:
    """Reports each beginning and end of an alert. A report at least every REPORT_SECONDS shows that none is missing."""

    def __init__(self, stack: str, ask: Ask) -> None:
        self._stack = stack
        self._ask = ask
        self._reported: set[tuple[str, str, float | None]] = set()
        self._reported_at = 0.0

    def report(self, registration: Mapping[str, Any], now: float) -> None:
        """Raises a ToolkitError or OSError. The next call then reports the same."""
        episodes = read_episodes(self._ask, self._stack, now, since=now)  # those of the last day
        news = [episode for episode in episodes if _state(episode) not in self._reported]
        if not news and now - self._reported_at < REPORT_SECONDS:
            return
        credentials = Credentials.of({USER: registration["password"]})
        access = Access(inventory=Inventory.model_validate(registration["inventory"]), credentials=credentials)
        report = [episode for episode in episodes if episode in news or not episode.ended]
        relay(access, USER, "alerts", [as_report(report, now)])
        self._reported = set(map(_state, episodes))
        self._reported_at = now


def _state(episode: Episode) -> tuple[str, str, float | None]:
    return episode.alert, episode.subject, episode.last_seen if episode.ended else None


def _try_round(own: AlertRelay, registration: Mapping[str, Any]) -> None:
    try:
        own.report(registration, time.time())
    except (ToolkitError, OSError) as error:  # Prometheus is starting, or the stack is down
        log.info("alerts were not relayed: %s", error)
