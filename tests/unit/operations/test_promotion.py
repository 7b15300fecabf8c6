"""A promotion that stops names its way out, also for programs."""

from types import SimpleNamespace
from unittest.mock import Mock

import pytest

from topologies.errors import CheckFailed
from topologies.operations import promotion
from topologies.remedies import Remedy


def test_a_failover_of_the_source_during_the_pause_is_reported_with_advice(monkeypatch):
    monkeypatch.setattr(promotion, "_catch_up", Mock())
    monkeypatch.setattr(promotion, "_catch_up_with_paused", Mock())
    primaries = Mock(side_effect=[["a:1"], ["b:1"]])
    source = SimpleNamespace(name="east", addresses=("a:1", "b:1"), primaries=primaries, info=Mock(), ask=Mock())
    with pytest.raises(CheckFailed, match="has just failed over") as caught:
        promotion._drain(source, Mock(), "west")
    assert caught.value.advice == (Remedy.STATUS("west"),)
