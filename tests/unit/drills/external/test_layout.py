"""The server at the address that a sentinel names must be the one that the sentinel means."""

from unittest.mock import MagicMock

import pytest

from tests.unit.clock import FakeClock
from topologies.drills.external import layout
from topologies.drills.external.address import Address
from topologies.errors import NotOurs


def discover_with(monkeypatch, run_ids):
    """The primary is the process `new`, and the sentinel names each of `run_ids` in turn."""
    sentinel, primary = MagicMock(), MagicMock()
    sentinel.__enter__().fields = {"redis_mode": "sentinel"}
    sentinel.__enter__().sentinel_masters.side_effect = [
        {"main": {"ip": "10.0.0.1", "port": 6379, "runid": run}} for run in run_ids
    ]
    primary.__enter__().fields = {"run_id": "new"}
    monkeypatch.setattr(layout, "connect", lambda _address, server, *_, **__: sentinel if server[1] == 26379 else primary)
    monkeypatch.setattr(layout, "read_infos", lambda client: [client.fields])
    monkeypatch.setattr("topologies.util.waiting.time", FakeClock())
    return layout.discover(Address(host="10.0.0.9", port=26379))


def test_a_sentinel_gets_the_time_to_learn_of_a_restart(monkeypatch):
    assert discover_with(monkeypatch, ["old"] * 20 + ["new"]).primaries == {1: ("10.0.0.1", 6379)}


def test_a_stranger_is_refused(monkeypatch):
    with pytest.raises(NotOurs):
        discover_with(monkeypatch, ["other"] * 100)
