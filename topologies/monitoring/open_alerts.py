"""Carries alerts over a restart of the monitoring container, so that each one that was sent is also resolved.

Alertmanager keeps alerts in memory only, and Prometheus resolves only those that it has raised since its own start. So the agent
saves them, and hands them back. One that Prometheus does not raise again in the time that its rule needs then ends.
"""

import json
import logging
from collections.abc import Callable
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any

from topologies.monitoring.deliveries import TEST_LABEL
from topologies.monitoring.programs import Stacks
from topologies.util.drafts import write_whole

RAISE_AGAIN_SECONDS = 120
"""For Prometheus to start, scrape a few times and evaluate, on top of the time for which a rule's condition must hold."""
ENDED_KEPT = timedelta(minutes=5)
"""The news of an alert's end may still be waiting for its group's turn, or for a receiver."""
QUIET_CALLS = 5
"""After so many calls without activity and without an alert, Alertmanager is not asked: that is most of its idle CPU time."""
FIELDS = ("labels", "annotations", "startsAt")

log = logging.getLogger(__name__)


class OpenAlerts:
    """`request` sends a method and a body to Alertmanager's list of alerts, and raises OSError."""

    def __init__(self, file: Path, request: Callable[[str, str], str]) -> None:
        self._file, self._request = file, request
        self._is_handed_back = False
        self._quiet_calls = 0
        self._saved: list[dict[str, Any]] = []
        """As Alertmanager takes them; those that have ended have `endsAt`."""
        try:
            self._saved = json.loads(file.read_text())
        except (OSError, ValueError) as error:
            log.info("no saved alerts: %s", error)

    def note_activity(self) -> None:
        """Alertmanager has logged something, as it does for each alert that it gets."""
        self._quiet_calls = 0

    def follow(self, stacks: Stacks, now: datetime) -> None:
        """Hand the saved alerts back once, and from then on save every change. After a failure, the next call tries again."""
        self._quiet_calls += 1
        if self._quiet_calls > QUIET_CALLS and not self._saved:
            return
        try:
            if not self._is_handed_back and self._saved:
                self._request("POST", json.dumps([{"endsAt": _deadline(alert, stacks, now), **alert} for alert in self._saved]))
            self._is_handed_back = True
            self._save(json.loads(self._request("GET", "")), now)
        except OSError as error:  # Alertmanager is starting, or the disk is full
            log.info("alerts were not saved: %s", error)

    def _save(self, listed: list[dict[str, Any]], now: datetime) -> None:
        own = (alert for alert in listed if "stack" in alert["labels"] and TEST_LABEL not in alert["labels"])
        firing = [{name: alert[name] for name in FIELDS} for alert in own]
        labels = [alert["labels"] for alert in firing]
        ended = [{"endsAt": now.isoformat(), **alert} for alert in self._saved if alert["labels"] not in labels]
        # Those that fire come first: Alertmanager would declare a whole group resolved whose first alert has ended.
        alerts = firing + [alert for alert in ended if now - datetime.fromisoformat(alert["endsAt"]) < ENDED_KEPT]
        if alerts != self._saved:
            write_whole(self._file, json.dumps(alerts))
            self._saved = alerts


def _deadline(alert: dict[str, Any], stacks: Stacks, now: datetime) -> str:
    groups = stacks.get(alert["labels"]["stack"], {}).get("rules", {}).get("groups", ())
    rules = (rule for group in groups for rule in group["rules"] if rule.get("alert") == alert["labels"]["alertname"])
    holds_seconds = next((int(rule["for"].removesuffix("s")) for rule in rules), 0)
    return (now + timedelta(seconds=holds_seconds + RAISE_AGAIN_SECONDS)).isoformat()
