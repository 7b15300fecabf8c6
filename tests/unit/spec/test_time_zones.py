"""Time zones on a machine that has no data for them."""

import sys
import zoneinfo
from datetime import UTC, datetime

import pytest

from topologies.errors import InvalidInput
from topologies.spec.time_zones import time_zone


@pytest.fixture(autouse=True)
def without_tzdata(monkeypatch):
    monkeypatch.setattr(zoneinfo, "TZPATH", ())
    monkeypatch.setitem(sys.modules, "tzdata", None)


def test_the_default_zone_needs_no_data():
    assert datetime(2030, 7, 1, 12, tzinfo=time_zone("UTC")) == datetime(2030, 7, 1, 12, tzinfo=UTC)


def test_another_zone_names_the_missing_package():
    with pytest.raises(InvalidInput, match="install the package tzdata"):
        time_zone("Europe/Berlin")
