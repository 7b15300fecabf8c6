"""The spec that `redis-topologies migrate plan` writes for a source."""

from dataclasses import replace
from typing import Any

import pytest

from topologies.migration.fitting_spec import fitting_spec, unfit
from topologies.migration.source_facts import SourceFacts
from topologies.spec.fields.stack import Spec
from topologies.spec.load import parse_spec

PLAIN = SourceFacts(
    "standalone", "redis", "7.0.15", keys={0: 1000}, data_bytes=300 << 20,
    config={"maxmemory": "0", "maxmemory-policy": "noeviction", "appendonly": "no", "save": "3600 1 300 100 60 10000"},
)  # fmt: skip


def data(facts: SourceFacts, topology: str | None = None) -> dict[str, Any]:
    made = fitting_spec(facts, topology)
    assert parse_spec(made.text).spec is not None
    return dict(made.data)


def test_a_source_without_a_limit_gets_room_for_twice_its_data() -> None:
    assert data(PLAIN) == {
        "topology": "standalone",
        "engine": {"name": "redis"},
        "memory": {"maxmemory": "600mb", "eviction": "noeviction"},
    }


@pytest.mark.parametrize(("source", "proposed"), [("8.2.1", "8.8"), ("8.8.0", "8.8"), ("8.10.1", "8.10")])
def test_no_older_version_is_proposed(source, proposed):
    made = fitting_spec(replace(PLAIN, version=source))
    assert made.data["engine"] == {"name": "redis", "version": proposed}
    assert any("untested" in note for note in made.notes) == (proposed == "8.10")


def test_shards_of_a_cluster_share_the_memory_of_the_source() -> None:
    limited = replace(PLAIN, config={**PLAIN.config, "maxmemory": str(3 << 30), "maxmemory-policy": "allkeys-lru"})
    made = data(limited, "cluster")
    assert (made["shards"], made["memory"]) == (3, {"maxmemory": "1gb", "eviction": "allkeys-lru"})
    assert data(replace(limited, topology="cluster", shards=6, replicas=1))["shards"] == 6


def test_persistence_is_at_least_that_of_the_source() -> None:
    assert data(replace(PLAIN, config={"appendonly": "yes", "appendfsync": "always"}))["persistence"] == {
        "aof": {"fsync": "always"}
    }
    assert data(replace(PLAIN, config={"appendonly": "no", "save": ""}))["persistence"] == {"policy": "none"}


def test_parameters_that_were_changed_come_along_and_others_do_not() -> None:
    config = {**PLAIN.config, "hz": "50", "dir": "/data", "io-threads": "4", "databases": "16", "list-max-listpack-size": "-2"}
    assert data(replace(PLAIN, config=config))["parameters"] == {"hz": "50"}
    assert data(replace(PLAIN, keys={0: 1, 40: 1}))["parameters"] == {"databases": 41}


def test_users_come_along_unless_the_toolkit_has_them() -> None:
    made = fitting_spec(
        replace(PLAIN, users={"default": "~* +@all", "app": "~* +@all", "report": "~r:* +@read", "odd one": "~*"})
    )
    assert made.data["users"] == {"report": "~r:* +@read"}
    assert any("odd one" in note for note in made.notes)


@pytest.mark.parametrize(
    ("facts", "spec", "said"),
    [
        ({"module_versions": {"ReJSON": 20803}}, {"topology": "standalone"}, "modules ReJSON"),
        ({"version": "8.8.0"}, {"topology": "standalone", "engine": {"version": "8.0"}}, 'set engine.version to "8.8"'),
        ({"scripts": 2}, {"topology": "standalone"}, "2 cached Lua scripts do not move"),
        ({"calls": {"sunionstore": 12, "get": 5}, "several_keys": {"sunionstore"}}, {"topology": "cluster"}, "SUNIONSTORE (12)"),
        ({"hidden": ("its users",)}, {"topology": "standalone"}, "may not read its users"),
    ],
)
def test_what_will_not_work_is_named(facts: dict[str, Any], spec: dict[str, Any], said: str) -> None:
    assert any(said in note for note in unfit(replace(PLAIN, **facts), Spec.model_validate(spec)))
    assert not list(unfit(PLAIN, Spec.model_validate({"topology": "standalone"})))
