"""The fields that a preview begins with."""

import json

import pytest

from topologies.spec.changed_fields import changed_fields
from topologies.spec.engine_candidates import as_new_stack
from topologies.spec.fields.stack import Spec
from topologies.spec.stored import stored_spec

BASE = {"topology": "sentinel", "memory": {"maxmemory": "64mb"}, "engine": {"version": "8.0"}}


def changes(before, after):
    deployed = stored_spec(json.loads(as_new_stack(Spec.model_validate(BASE | before)).model_dump_json()))
    return [(change.path, change.old, change.new) for change in changed_fields(deployed, Spec.model_validate(BASE | after))]


@pytest.mark.parametrize(
    ("after", "expected"),
    [
        ({}, []),
        ({"engine": {}}, []),
        ({"memory": {"maxmemory": "1gb"}}, [("memory.maxmemory", "64mb", "1gb"), ("replication.backlog", "16mb", "64mb")]),
        ({"engine": {"version": "8.2"}}, [("engine.version", "8.0", "8.2")]),
        ({"labels": {"team": "shop"}}, [("labels.team", "unset", "shop")]),
        ({"limits": {"cpus": 1}}, [("limits.cpus", "unset", "1")]),
    ],
)
def test_a_change_has_its_path_and_both_values(after, expected):
    assert changes({}, after) == expected


def test_a_number_of_nodes_that_the_spec_leaves_open_is_its_default():
    cluster = {"topology": "cluster"}
    assert changes(cluster | {"shards": 4}, cluster) == [("shards", "4", "3")]
    assert changes(cluster, cluster | {"shards": 3, "replicas": 2}) == [("replicas", "1", "2")]


def test_a_count_is_not_written_as_a_size():
    assert changes({"limits": {"files": 16384}}, {"limits": {"files": 32768}}) == [("limits.files", "16384", "32768")]


def test_a_section_that_comes_or_goes_is_one_line():
    assert changes({}, {"endpoint": {}}) == [("endpoint", "unset", "on")]
    assert changes({"endpoint": {}}, {}) == [("endpoint", "on", "unset")]


def test_no_secret_is_shown():
    def watched(word):
        return {"monitoring": {"heartbeat": f"https://example.com/{word}"}}

    assert "secret" not in str([changes({}, watched("secret")), changes(watched("secret-1"), watched("secret-2"))])
