"""Specs that earlier releases stored with their stacks (`stored/`, written by those releases) open in this one."""

import json
from pathlib import Path

import pytest

from topologies.errors import InvalidInput
from topologies.spec.stored import stored_spec

STORED = sorted((Path(__file__).parent / "stored").glob("*.json"))


def assert_kept(stored, read):
    for name, value in stored.items():
        if isinstance(value, dict):
            assert_kept(value, read[name])
        else:
            assert read[name] == value, name


@pytest.mark.parametrize("path", STORED, ids=lambda path: path.stem)
def test_every_value_of_an_earlier_release_is_kept(path):
    stored = json.loads(path.read_text())
    assert_kept(stored, stored_spec(stored).as_data())


def test_fields_of_a_later_release_are_ignored():
    stored = json.loads(STORED[-1].read_text())
    later = {**stored, "future": 1, "tls": {**stored["tls"], "future": 1}, "monitoring": {"future": 1}}
    assert stored_spec(later) == stored_spec(stored)


def test_a_value_that_this_release_does_not_know_is_named():
    with pytest.raises(InvalidInput, match=r"persistence\.policy"):
        stored_spec({"topology": "standalone", "persistence": {"policy": "future"}})
