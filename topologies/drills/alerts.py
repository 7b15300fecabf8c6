"""Which alerts a drill has raised, and whether they are the ones that it declares: from the Prometheus that watches the stack."""

import json
import time
from collections.abc import Callable, Collection, Iterator
from itertools import pairwise
from typing import Any
from urllib.parse import urlencode

from topologies.docker.engine.location import is_engine_remote
from topologies.drills.judge.verdict import Check, Verdict
from topologies.monitoring.alerts import ALERTS, Alert, filled
from topologies.monitoring.shared_container import ask
from topologies.stack.inventory import Inventory
from topologies.util.progress import Report
from topologies.util.waiting import Deadline

CHECK = "alerts"
LATE_SECONDS = 60
"""How late an alert may come or end. A scrape and an evaluation take up to 15 s each."""
POLL_SECONDS = 1.0


def alert_notes(inventory: Inventory, fault: float, until: float) -> Iterator[str]:
    """For the report: when each alert came. `fault` and `until` are Unix times. Nothing for a stack that nobody watches."""
    if inventory.declared.monitoring is None:
        return
    raised = first_raised(inventory.stack, fault, until)
    if raised is None:
        yield "No alert could be seen, because Prometheus does not answer."
        return
    for name, condition in _events(inventory).items():
        if raised.get(name, until) <= fault and (again := _series(condition, fault, until)):
            raised[name] = min(_begin(series) for series in again)
    for name, moment in sorted(raised.items(), key=lambda one: one[1]):
        yield f"Alert {name}: {f'{moment - fault:.0f} s after the fault' if moment > fault else 'since before the fault'}."


def first_raised(stack: str, since: float, until: float) -> dict[str, float] | None:
    """When each alert of a stack was seen first, as Unix times; None when Prometheus does not answer."""
    found = _series(f'ALERTS{{stack="{stack}",alertstate="firing"}}', since, until)
    if found is None:
        return None
    names = {series["metric"]["alertname"] for series in found}
    return {name: min(_begin(series) for series in found if series["metric"]["alertname"] == name) for name in names}


def _events(inventory: Inventory) -> dict[str, str]:
    """Alerts that stay for minutes, with their conditions: only these show that one came again, as in the next repetition."""
    shown = (alert for alert in ALERTS if alert.shown_for != "0s" and alert.applies(inventory.declared))
    return {alert.name: filled(alert.condition, inventory) for alert in shown}


def _series(expression: str, since: float, until: float) -> list[dict[str, Any]] | None:
    answer = ask(f"/api/v1/query_range?{urlencode({'query': expression, 'start': since, 'end': until, 'step': 1})}")
    found: list[dict[str, Any]] | None = json.loads(answer)["data"]["result"] if answer else None
    return found


def _begin(series: dict[str, Any]) -> float:
    return float(series["values"][0][0])


class ExpectedAlerts:
    """The alerts that a drill declares, in one repetition. On a stack that nobody watches, nothing is expected.

    One that tells of an event must come soon after the heal. One that tells of a state must come while the fault is held, stay
    until the heal, and end after it.
    """

    def __init__(self, inventory: Inventory, names: Collection[str]) -> None:
        spec, self._stack = inventory.declared, inventory.stack
        declared = [alert for alert in ALERTS if alert.name in names and alert.applies(spec)]
        self._alerts = declared if spec.monitoring is not None and not self._is_watched_elsewhere(inventory) else []
        self._conditions = {alert.name: filled(alert.condition, inventory) for alert in self._alerts}
        self._holds = {alert.name: int(filled(alert.seconds, inventory)) for alert in self._alerts if not alert.is_event}
        self._is_cut_short = False

    def _is_watched_elsewhere(self, inventory: Inventory) -> bool:
        return (inventory.is_on_hosts or is_engine_remote()) and not self._is_watched()

    def _is_watched(self) -> bool:
        now = time.time()
        return bool(_series(f'redis_node_up{{stack="{self._stack}"}}', now, now))

    def hold_fault(self, is_writable: Callable[[], bool], report: Report) -> Iterator[str]:
        """Wait for the alerts of states, but only while clients can write. Yields a note if it gives up for that reason."""
        if not self._holds or not self._is_watched():
            return
        report(f"  holding the fault until {', '.join(self._holds)} fires")
        deadline = Deadline("the alerts", max(self._holds.values()) + LATE_SECONDS, POLL_SECONDS)
        while not all(map(self._is_firing, self._holds)) and deadline.pause():
            if not is_writable():
                self._is_cut_short = True
                yield f"{', '.join(self._holds)} was not awaited, because the fault kept clients from writing."
                return

    def check(self, fault: float, heal: float) -> Check | None:
        """Wait for what is still to come, and judge. `fault` and `heal` are the Unix times at which they began."""
        alerts = [alert for alert in self._alerts if alert.is_event or not self._is_cut_short]
        if not alerts:
            return None
        deadline = Deadline("the alerts", LATE_SECONDS, POLL_SECONDS)
        while self._is_watched():
            wrong = [text for alert in alerts if (text := self._what_is_wrong(alert, fault, heal))]
            if not wrong:
                return Check(CHECK, Verdict.TRUE, f"{', '.join(alert.name for alert in alerts)} fired in time")
            if not deadline.pause(wrong):
                return Check(CHECK, Verdict.FALSE, "; ".join(wrong))
        return Check(CHECK, Verdict.UNKNOWN, f"no alert could be seen, because Prometheus has no metrics of stack {self._stack}")

    def _what_is_wrong(self, alert: Alert, fault: float, heal: float) -> str:
        now = time.time()
        fired = _moments(self._firing(alert.name), fault, now)
        if alert.is_event:  # it may still be shown for an earlier event, so its condition must have held, too
            return "" if fired and _moments(self._conditions[alert.name], fault, now) else f"{alert.name} did not fire"
        return judge_state(alert.name, fired, heal, self._is_firing(alert.name))

    def _firing(self, name: str) -> str:
        return f'ALERTS{{stack="{self._stack}",alertname="{name}",alertstate="firing"}}'

    def _is_firing(self, name: str) -> bool:
        now = time.time()
        return bool(_series(self._firing(name), now, now))


def judge_state(name: str, fired: Collection[float], heal: float, still_fires: bool) -> str:
    """What is wrong with the alert of a state, given each second in which it fired; empty if nothing is. Pure."""
    held = sorted(moment for moment in fired if moment <= heal + 1)
    if not held:
        return f"{name} did not fire while the fault lasted"
    if any(later - earlier > 1.5 for earlier, later in pairwise([*held, heal])):
        return f"{name} ended while the fault lasted"
    return f"{name} still fires after the heal" if still_fires else ""


def _moments(expression: str, since: float, until: float) -> set[float]:
    return {float(moment) for series in _series(expression, since, until) or () for moment, _ in series["values"]}
