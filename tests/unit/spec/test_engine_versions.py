"""The table of engine versions, and what a spec may say about its engine."""

from datetime import date

import pytest

from topologies.errors import InvalidInput
from topologies.spec.engine_candidates import DEFAULT_ENGINES, as_new_stack, planning_notes
from topologies.spec.engine_versions import TESTED, reads_data_of, release, version_key, version_notes
from topologies.spec.load import parse_spec
from topologies.spec.server_commands import command_categories
from topologies.spec.server_parameters import parameter_table


def load(text):
    return parse_spec(f"topology: standalone\n{text}")


def engine(text):
    return load(f"engine: {text}").spec.engine


def problems(text):
    return [str(problem) for problem in load(text).findings.problems]


def test_8_10_is_later_than_8_8_and_never_8_1():
    assert engine("{version: 8.10}").version == "8.10"
    assert parse_spec("topology: standalone", {"engine.version": "8.10"}).spec.engine.version == "8.10"
    assert version_key("8.10.1") > version_key("8.8.0")
    assert not reads_data_of(release("redis", "8.8"), release("redis", "8.10.0"))


@pytest.mark.parametrize(
    ("reader", "writer", "expected"),
    [
        ("redis 8.8", "redis 7.0", True),
        ("redis 7.4", "redis 8.8", False),
        ("valkey 9.1", "redis 7.2", True),
        ("valkey 9.1", "redis 7.4", False),
        ("redis 8.8", "valkey 7.2", False),
    ],
)
def test_who_reads_whose_data(reader, writer, expected):
    assert reads_data_of(release(*reader.split()), release(*writer.split())) is expected


@pytest.mark.parametrize("server", TESTED, ids=str)
def test_the_table_agrees_with_what_real_servers_said(server):
    commands = frozenset().union(*command_categories(server.name, server.version).values())
    assert release(server.name, parameter_table(server.name, server.version).exact_version) == server
    assert server.can("field_expiry") == ("hexpire" in commands)
    assert server.can("arrays") == ("arset" in commands)
    assert server.can("slot_migration_login") == (server.name == "valkey" and "cluster|syncslots" in commands)


def test_notes_on_end_of_life_and_untested_versions():
    assert list(version_notes("redis", "8.0.2", date(2026, 12, 1))) == []
    assert "redis 8.0 reached its end of life (2026-12-01)" in next(version_notes("redis", "8.0.2", date(2026, 12, 2)))
    assert list(version_notes("redis", "7.4", date(2029, 12, 31))) == []
    assert list(version_notes("valkey", "9.2", date(2027, 1, 1))) == [
        "valkey 9.2 is untested with this toolkit; tested are 8.1, 9.1"
    ]


@pytest.mark.parametrize("text", ['{version: "8.2"}', "{version: 8.10}", "{name: valkey, version: 9.2}", "{version: 7.0}"])
def test_untested_and_ended_versions_are_no_warning(text):
    findings = load(f"engine: {text}").findings
    assert findings.problems == findings.warnings == ()


@pytest.mark.parametrize(
    ("text", "versions"),
    [
        ("{}", ("8.8", "8.0", "7.4", "7.0")),
        ("{version: 8}", ("8.8", "8.0")),
        ("{version: 8.0}", ("8.0",)),
        ("valkey", ("9.1", "8.1")),
        ("{name: valkey, version: 8}", ("8.1",)),
    ],
)
def test_the_versions_that_a_spec_leaves_open(text, versions):
    assert engine(text).versions == versions


def test_a_plan_shows_what_a_new_stack_gets(monkeypatch):
    spec = load("").spec
    assert as_new_stack(spec).engine.image == "redis:8.8"
    assert "an existing stack keeps its version" in next(planning_notes(spec.engine))
    monkeypatch.setenv(DEFAULT_ENGINES, "redis-8")
    with pytest.raises(InvalidInput, match="redis-8, which is not a tested engine"):
        as_new_stack(spec)


@pytest.mark.parametrize(
    "text",
    [
        "memory: {eviction: allkeys-lrm}",
        "memory: {eviction: volatile-lrm}\nengine: {version: 8.6}",
        "users: {doc: '~* +@json +json.get +@read'}",
        "users: {doc: '~* +xnack'}",
        "users: {doc: '~* +@own +own'}\nengine: {image: 'mine:1', version: 8.8, modules: [/own.so]}",
        "parameters: {search-timeout: 500}",
        "parameters: {of-a-later-version: 1}\nengine: {image: 'redis:8.10'}",
    ],
)
def test_what_some_server_of_the_spec_may_know_is_left_to_that_server(text):
    assert problems(text) == []


@pytest.mark.parametrize(
    ("text", "sentence"),
    [
        ("memory: {eviction: allkeys-lrm}\nengine: {version: 8.0}", "redis 8.0 has no such policy; use allkeys-lru"),
        ("users: {doc: '~* +@json'}\nengine: {modules: none}", "has no category @json"),
        ("users: {doc: '~* +xnack'}\nengine: {version: 7.4}", "redis 7.4 has no command xnack"),
        ("users: {doc: '~* +@json +gett'}", "did you mean +get?"),
        ("parameters: {search-timeout: 500}\nengine: {modules: []}", "is not a parameter of redis 8.8"),
        ("parameters: {hz: many}\nengine: {image: 'redis:8.10'}", "must be a whole number"),
        ("parameters: {loadmodule: /own.so}", "use engine.modules"),
        ("engine: {version: 6.2}", "needs commands of redis 7.0"),
        ("engine: {modules: ['/own.so $(id)']}", "neither the name nor the absolute path"),
        ("engine: {modules: ['/own.so --requirepass x']}", "neither the name nor the absolute path"),
        ("engine: {modules: ['']}", "neither the name nor the absolute path"),
    ],
)
def test_what_no_server_of_the_spec_knows_is_refused(text, sentence):
    assert sentence in " ".join(problems(text))


@pytest.mark.parametrize(
    ("text", "modules"),
    [("none", ()), ("off", ()), ("false", ()), ("[]", ()), ("all", ("all",)), ("'json, search'", ("json", "search"))],
)
def test_modules_as_people_type_them(text, modules):
    assert engine(f"{{modules: {text}}}").modules == modules


@pytest.mark.parametrize(
    ("image", "version"),
    [("redis:8.10-alpine", "8.10"), ("host:5000/redis:7.4.7", "7.4"), ("mine:1.2", "8.8"), ("redis:8", "8.8")],
)
def test_a_plan_guesses_the_version_of_an_image_and_says_so(image, version):
    spec = load(f"engine: {{image: '{image}'}}").spec
    assert as_new_stack(spec).engine.version == version
    assert next(planning_notes(spec.engine)).endswith(f"this plan assumes {version}")


def test_a_version_that_was_only_read_about_has_its_caveat_among_the_notes():
    assert "expiry of set members" in list(version_notes("redis", "8.12.0", date(2027, 1, 1)))[-1]
