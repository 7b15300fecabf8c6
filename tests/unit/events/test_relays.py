"""What monitoring and the backup agent hand to the nodes is enough for a reader on another machine."""

from types import SimpleNamespace

import pytest

from tests.unit.events.test_alert_history import NOW, prometheus
from tests.unit.observations import inventory_of
from topologies.backup.agent import event_notes
from topologies.errors import Unreachable
from topologies.events.command_events import backup_events
from topologies.monitoring import alert_relay
from topologies.monitoring.alert_history import REPORT_SECONDS, Episode, as_report, firing_by_report, joined, saved_episodes

REGISTRATION = {"password": "x", "inventory": inventory_of("cluster").model_dump(mode="json")}


class Nodes:
    def __init__(self):
        self.records = []
        self.are_down = False

    def relay(self, _access, _user, _subject, records):
        if self.are_down:
            raise Unreachable("no node has taken them")
        self.records += records


@pytest.fixture
def nodes(monkeypatch):
    found = Nodes()
    monkeypatch.setattr(alert_relay, "relay", found.relay)
    monkeypatch.setattr(event_notes, "relay", found.relay)
    return found


def test_an_alert_is_reported_at_its_beginning_and_at_its_end_also_after_an_outage(nodes):
    began = NOW - 1000
    samples = [began]
    relay = alert_relay.AlertRelay("shop", prometheus(samples, []))
    relay.report(REGISTRATION, began + 5)
    samples.append(began + 15)
    relay.report(REGISTRATION, began + 20)
    assert len(nodes.records) == 1
    assert firing_by_report(nodes.records, began + 30) == [Episode("Down", "node-1", began, began + 30, ended=False)]

    nodes.are_down = True
    with pytest.raises(Unreachable):
        relay.report(REGISTRATION, began + 100)
    nodes.are_down = False
    relay.report(REGISTRATION, began + 200)
    assert firing_by_report(nodes.records, began + 300) == []
    assert joined(saved_episodes(nodes.records)) == [Episode("Down", "node-1", began, began + 15)]


def test_a_reader_can_tell_a_quiet_stack_from_monitoring_that_has_stopped(nodes):
    relay = alert_relay.AlertRelay("shop", prometheus([], []))
    assert firing_by_report(nodes.records, NOW) is None
    for now in range(NOW - REPORT_SECONDS, NOW + 1, 600):
        relay.report(REGISTRATION, now)
    assert len(nodes.records) == 2
    assert firing_by_report(nodes.records, NOW + REPORT_SECONDS) == []
    assert firing_by_report(nodes.records, NOW + 2 * REPORT_SECONDS) is None


def test_each_result_of_a_backup_is_relayed_once_and_shown_once(nodes, tmp_path):
    event_notes.note_step(tmp_path, "create", "first")
    nodes.are_down = True
    with pytest.raises(Unreachable):
        event_notes.relay_new_records(tmp_path, None)
    nodes.are_down = False
    event_notes.relay_new_records(tmp_path, None)
    event_notes.relay_new_records(tmp_path, None)
    assert [record.text("id") for record in nodes.records] == ["first"]
    assert [event.text for event in backup_events(nodes.records * 3)] == ["scheduled backup first ok"]


def test_a_clock_that_was_years_ahead_holds_nothing_back(nodes, tmp_path, monkeypatch):
    for backup, now in (("early", 100 * NOW), ("late", NOW)):
        monkeypatch.setattr(event_notes, "time", SimpleNamespace(time=lambda now=now: now))
        event_notes.note_step(tmp_path, "create", backup)
        event_notes.relay_new_records(tmp_path, None)
    assert [record.text("id") for record in nodes.records] == ["early", "late"]
    assert firing_by_report([as_report([], 100 * NOW)], NOW) is None
