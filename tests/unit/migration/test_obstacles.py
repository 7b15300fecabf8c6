"""Obstacles to a migration that show in the source's statistics."""

from contextlib import nullcontext
from dataclasses import replace
from types import SimpleNamespace

import pytest

from topologies.errors import CheckFailed
from topologies.migration import obstacles
from topologies.migration.fitting_spec import fitting_spec
from topologies.migration.obstacles import clock_problem, size_obstacles
from topologies.migration.source_facts import SourceFacts, count_in_keyspace
from topologies.servers.server_connection import Refused
from topologies.spec.fields.stack import Spec

FACTS = SourceFacts("standalone", "redis", "8.0.2", keys={0: 1}, data_bytes=1000)


@pytest.mark.parametrize(
    ("facts", "topology", "said"),
    [
        ({"keys": {0: 1, 3: 1}}, "cluster", "keys in database 3, and the stack has only 1"),
        ({"keys": {16: 1}}, "standalone", "keys in database 16, and the stack has only 16"),
        ({"data_bytes": 1 << 30}, "standalone", "raise memory.maxmemory"),
    ],
)
def test_a_stack_that_is_too_small_is_named(facts, topology, said):
    spec = Spec.model_validate({"topology": topology})
    [found] = size_obstacles(replace(FACTS, **facts), spec)
    assert said in found
    assert not [*size_obstacles(FACTS, spec)]


def test_a_full_cache_fits_the_spec_that_is_written_for_it():
    full = replace(FACTS, topology="replication", replicas=1, data_bytes=300 << 20, config={"maxmemory": str(300 << 20)})
    assert not [*size_obstacles(full, Spec.model_validate(fitting_spec(full).data))]


def test_clocks_differ_only_beyond_the_time_that_asking_took():
    assert not clock_problem({"here": (0, 0), "far away": (-2.5, 0.5)})
    assert "stack is 45.0 s ahead of that of source" in clock_problem({"here": (0, 0), "source": (-41, -40), "stack": (5, 6)})


def test_figures_of_all_databases_add_up():
    fields = {"db0": "keys=3,expires=1,subexpiry=2", "db7": "keys=1,expires=0,subexpiry=1", "other": "subexpiry=9"}
    assert count_in_keyspace(fields, "subexpiry") == 3


def refusing(replies):
    def ask(command, *_):
        if command not in replies:
            raise Refused("NOPERM")
        return replies[command]

    return SimpleNamespace(ask=ask, info=lambda _: {"db0": "keys=1,expires=1"})


def test_a_stream_that_cannot_be_read_does_not_pass_as_deleted(monkeypatch):
    replies = {"TYPE": b"none"}
    monkeypatch.setattr(obstacles, "_scan", lambda *_: [("source", refusing(replies), [b"jobs"])])
    assert not [*obstacles._streams_with_released_entries(None)]
    replies["TYPE"] = b"stream"
    with pytest.raises(CheckFailed, match="allow XINFO"):
        next(obstacles._streams_with_released_entries(None))


def test_a_clock_that_cannot_be_read_is_reported(monkeypatch):
    said = []
    monkeypatch.setattr(obstacles, "SourceConnection", lambda *_: nullcontext(refusing({})))
    obstacles.require_same_time(SimpleNamespace(primaries=["source"], login=None), report=said.append)
    assert "TIME is refused on source" in said[0]
