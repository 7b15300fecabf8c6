"""Which alerts a drill has raised, and when: from the Prometheus that watches the stack."""

import json
from collections.abc import Iterator
from typing import Any
from urllib.parse import urlencode

from topologies.monitoring.alerts import rules
from topologies.monitoring.shared_container import ask
from topologies.stack.inventory import Inventory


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
    found = [rule for group in rules(inventory)["groups"] for rule in group["rules"]]
    return {rule["alert"]: rule["expr"] for rule in found if rule.get("keep_firing_for", "0s") != "0s"}


def _series(expression: str, since: float, until: float) -> list[dict[str, Any]] | None:
    answer = ask(f"/api/v1/query_range?{urlencode({'query': expression, 'start': since, 'end': until, 'step': 1})}")
    found: list[dict[str, Any]] | None = json.loads(answer)["data"]["result"] if answer else None
    return found


def _begin(series: dict[str, Any]) -> float:
    return float(series["values"][0][0])
