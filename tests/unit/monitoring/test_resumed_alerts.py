"""Alerts outlast a restart of the monitoring container."""

import json
from datetime import UTC, datetime, timedelta

from topologies.monitoring.open_alerts import OpenAlerts

NOW = datetime(2026, 5, 4, 12, tzinfo=UTC)
STACKS = {"shop": {"rules": {"groups": [{"rules": [{"record": "x"}, {"alert": "Down", "for": "60s"}]}]}}}


def alert(name: str, **labels: str) -> dict:
    return {"labels": {"alertname": name, **labels}, "annotations": {}, "startsAt": "then", "endsAt": "soon"}


class Alertmanager:
    def __init__(self, *alerts: dict) -> None:
        self.alerts, self.posted, self.is_up = list(alerts), [], True

    def __call__(self, method: str, body: str) -> str:
        if not self.is_up:
            raise ConnectionRefusedError
        self.posted += json.loads(body) if method == "POST" else []
        return json.dumps(self.alerts)


def handed_back(file, now: datetime) -> list[tuple[str, float]]:
    """What a new agent posts to an Alertmanager that starts late, with the seconds until each alert ends."""
    server = Alertmanager()
    agent = OpenAlerts(file, server)
    for server.is_up in (False, True, True):
        agent.follow(STACKS, now)
    return [(one["labels"]["alertname"], (datetime.fromisoformat(one["endsAt"]) - now).total_seconds()) for one in server.posted]


def test_alerts_come_back_until_their_rules_could_have_raised_them_again(tmp_path):
    server = Alertmanager(alert("Down", stack="shop"), alert("Heartbeat"), alert("Test", stack="shop", test="1"))
    OpenAlerts(tmp_path / "saved", server).follow(STACKS, NOW)
    assert handed_back(tmp_path / "saved", NOW + timedelta(days=1)) == [("Down", 180)]


def test_an_alert_that_had_just_ended_comes_back_as_resolved(tmp_path):
    server = Alertmanager(alert("Old", stack="shop"), alert("Recent", stack="shop"), alert("Down", stack="shop"))
    agent = OpenAlerts(tmp_path / "saved", server)
    for minutes in (0, 1, 10):
        agent.follow(STACKS, NOW + timedelta(minutes=minutes))
        del server.alerts[0]
    assert handed_back(tmp_path / "saved", NOW + timedelta(minutes=11)) == [("Down", 180), ("Recent", -60)]
