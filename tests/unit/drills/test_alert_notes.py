"""What the report of a drill says about alerts."""

import json
from typing import Any

import pytest

from tests.unit.observations import inventory_of
from topologies.drills import alerts
from topologies.drills.catalogue_files import CATALOGUE
from topologies.drills.definition import read
from topologies.errors import InvalidInput


def answer(*series: tuple[str, float]) -> str:
    """What Prometheus says: alerts, and since when each was raised."""
    found: list[dict[str, Any]] = [
        {"metric": {"alertname": name}, "values": [[since, "1"], [since + 1, "1"]]} for name, since in series
    ]
    return json.dumps({"data": {"result": found}})


@pytest.mark.parametrize(
    ("prometheus", "notes"),
    [
        (
            answer(("RedisNodeDown", 160), ("RedisNodeDown", 170), ("RedisFailover", 105), ("RedisBackupProblem", 100)),
            [
                "Alert RedisBackupProblem: since before the fault.",
                "Alert RedisFailover: 5 s after the fault.",
                "Alert RedisNodeDown: 60 s after the fault.",
            ],
        ),
        ("", ["No alert could be seen, because Prometheus does not answer."]),
    ],
)
def test_each_alert_is_reported_with_its_time(prometheus: str, notes: list[str], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(alerts, "ask", lambda _path: prometheus)
    assert list(alerts.alert_notes(inventory_of("cluster", monitoring={}), 100, 200)) == notes


def test_a_failover_while_the_last_one_is_still_shown_has_its_own_time(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(alerts, "ask", lambda path: answer(("RedisFailover", 100 if "ALERTS" in path else 109)))
    notes = alerts.alert_notes(inventory_of("cluster", monitoring={}), 100, 200)
    assert list(notes) == ["Alert RedisFailover: 9 s after the fault."]


def test_nothing_is_reported_when_nobody_watches() -> None:
    assert list(alerts.alert_notes(inventory_of("cluster"), 100, 200)) == []


def test_a_drill_cannot_declare_an_alert_that_does_not_exist(tmp_path) -> None:
    (tmp_path / "own.yaml").write_text((CATALOGUE / "crash-process.yaml").read_text().replace("Crashed", "Burned"))
    with pytest.raises(InvalidInput, match="there is no alert RedisNodeBurned"):
        read(tmp_path / "own.yaml")


@pytest.mark.parametrize(
    ("fired", "still_fires", "wrong"),
    [
        (range(160, 175), False, ""),
        (range(160, 175), True, "still fires after the heal"),
        ((), False, "did not fire while the fault lasted"),
        (range(173, 180), False, "did not fire while the fault lasted"),
        (range(160, 165), False, "ended while the fault lasted"),
        ((160, 161, 169, 170), False, "ended while the fault lasted"),
    ],
)
def test_the_alert_of_a_state_lasts_until_the_heal_and_no_longer(fired, still_fires: bool, wrong: str) -> None:
    assert alerts.judge_state("Down", fired, 170, still_fires).removeprefix("Down ") == wrong


@pytest.mark.parametrize(
    ("series", "verdict"),
    [
        (("redis_node_up", "ALERTS", "latency"), "true"),
        (("redis_node_up", "ALERTS"), "false"),  # still shown for an earlier crash
        (("redis_node_up",), "false"),
        ((), "unknown"),
    ],
)
def test_silence_and_missing_metrics_do_not_pass(series, verdict: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(alerts, "LATE_SECONDS", 0)
    monkeypatch.setattr(alerts, "is_engine_remote", lambda: False)
    monkeypatch.setattr(alerts, "ask", lambda path: answer(*[("x", 105) for name in series if name in path]))
    expected = alerts.ExpectedAlerts(inventory_of("cluster", monitoring={}), ["RedisNodeCrashed"])
    assert expected.check(100, 110).verdict == verdict
    assert alerts.ExpectedAlerts(inventory_of("cluster"), ["RedisNodeCrashed"]).check(100, 110) is None
