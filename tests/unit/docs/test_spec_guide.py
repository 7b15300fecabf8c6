"""docs/guide/spec.md describes every field, with the default that the code has."""

import re

import pytest

from toolchain.manual.spec import DEFAULT, NO_DEFAULT, PAGE, model_default, page
from topologies.paths import PROJECT_FOLDER
from topologies.plan.memory import PUBSUB_BUFFER
from topologies.spec.default_objectives import objectives_of
from topologies.spec.field_paths import FREE_SECTIONS, all_fields, by_word, section_of
from topologies.spec.fields.stack import Spec
from topologies.spec.server_parameters import recorded
from topologies.util.byte_sizes import write_bytes

ROWS = {
    path: (values, default)
    for path, values, default in re.findall(r"^\| `([\w.]+)` \| (.*?) \| (.*?) \| .+ \|$", page(), re.MULTILINE)
}
BY_WORD = {f"{path}.{word}" for path, info in all_fields().items() for word in by_word(info)}
LEAVES = {path for path, info in all_fields().items() if section_of(info) is None} - BY_WORD - set(FREE_SECTIONS)
SENTINEL, CLUSTER = (Spec.model_validate({"topology": topology}) for topology in ("sentinel", "cluster"))


def test_the_page_is_current():
    assert PAGE.read_text() == page(), "write it again: make generate"


def test_every_field_has_a_row():
    assert LEAVES - set(ROWS) == set(), "describe them, and name their section in toolchain/manual/spec.md.in"


@pytest.mark.parametrize(
    ("path", "values", "default"),
    [
        ("topology", "`standalone`, `replication`, `sentinel`, `cluster`", "required"),
        ("memory.maxmemory", "size, 16mb or more", "`256mb`"),
        ("backup.rate_limit", "size, 1mb or more", "no limit"),
        ("sentinel.count", "integer, 1 to 7", "`3`"),
        ("network.publish", "switch", "`true`"),
        ("rotation.grace", "time", "`1h`"),
        ("objectives.lost", "time, `any`", "as in the guarantees"),
        ("monitoring.slack", "secret", NO_DEFAULT),
    ],
)
def test_a_row_has_the_type_range_and_default(path, values, default):
    assert ROWS[path] == (values, default)


def test_a_default_in_a_description_begins_with_that_of_the_model():
    stated = {path: model_default(info) for path, info in all_fields().items() if DEFAULT in (info.description or "")}
    assert [path for path, default in stated.items() if default != NO_DEFAULT and not ROWS[path][1].startswith(default)] == []


@pytest.mark.parametrize(
    ("path", "derived"),
    [
        ("shards", CLUSTER.shard_count),
        ("replicas", SENTINEL.replica_count),
        ("memory.pubsub_buffer", write_bytes(PUBSUB_BUFFER)),
        ("objectives.writes", objectives_of(CLUSTER).writes),
        ("objectives.others_unavailable", objectives_of(CLUSTER).others_unavailable),
        ("objectives.two_primaries", objectives_of(CLUSTER).two_primaries),
        ("objectives.redundancy", f"{objectives_of(CLUSTER).redundancy:g}"),
    ],
)
def test_a_default_that_the_model_leaves_open_is_the_derived_one(path, derived):
    assert ROWS[path][1].startswith(f"`{derived}`")


def test_the_guide_names_the_engines_that_there_are() -> None:
    lines = (PROJECT_FOLDER / "docs" / "guide" / "engines.md").read_text().splitlines()
    tested = {cells[1].strip().lower(): cells[2] for line in lines if len(cells := line.split("|")) > 2}
    assert all(version in tested[engine] for engine, version in recorded())
