"""`app_commands` gives the application user single administrative commands."""

import json

import pytest

from topologies.commands import plan
from topologies.commands._command import exit_code
from topologies.paths import PROJECT_FOLDER
from topologies.security.acl_rules import data_node_rules
from topologies.spec.acl_syntax import allowed_commands, read_rules
from topologies.spec.app_commands import EXPOSES, SERIES_QUERIES, acl_name
from topologies.spec.engine_versions import TESTED
from topologies.spec.load import parse_spec
from topologies.spec.server_commands import command_categories
from topologies.spec.stored import stored_spec


def loaded(value, topology="sentinel"):
    return parse_spec(f"topology: {topology}\napp_commands: {value}\n")


@pytest.mark.parametrize("value", ["[FLUSHALL, CONFIG GET]", "[config|get, flushall, Config  Get]", "config get, FLUSHALL"])
def test_commands_can_be_typed_in_several_ways(value):
    spec = loaded(value).spec
    assert spec.app_commands == stored_spec(spec.as_data()).app_commands == ("CONFIG GET", "FLUSHALL")


@pytest.mark.parametrize(
    "value", ["[REPLICAOF]", "[CONFIG]", "['+@all']", "['CONFIG GET nopass']", "[1]", "true", "{a: b}", "''"]
)
def test_other_commands_and_rules_are_refused(value):
    assert [problem.path for problem in loaded(value).findings.problems] == ["app_commands"]


@pytest.mark.parametrize("engine", TESTED, ids=str)
def test_each_command_adds_exactly_itself_on_every_engine(engine):
    def allowed(value):
        rights = read_rules(data_node_rules(loaded(value).spec)["app"])[0]
        return allowed_commands(rights.commands, command_categories(engine.name, engine.version))

    by_default = allowed("[]")
    for command in EXPOSES.keys() - SERIES_QUERIES:
        assert allowed(f"[{command}]") - by_default == {acl_name(command)}


SERIES = "modules: [/usr/local/lib/redis/modules/redistimeseries.so]"


@pytest.mark.parametrize(
    ("topology", "engine", "rest", "denied"),
    [
        ("cluster", f"version: '8.8', {SERIES}", "", 4),
        ("cluster", f"version: '8.8', {SERIES}", "app_commands: [ts.mget]", 3),
        ("cluster", f"version: '8.10', {SERIES}", "", 0),
        ("cluster", "version: '8.8'", "app_commands: [ts.mget]", 0),
        ("sentinel", f"version: '8.8', {SERIES}", "", 0),
    ],
)
def test_a_cluster_denies_the_queries_that_would_see_only_one_shard(topology, engine, rest, denied):
    spec = parse_spec(f"topology: {topology}\nengine: {{{engine}}}\nusers: {{report: '~* +@read'}}\n{rest}").spec
    for user in ("app", "report"):
        rules = data_node_rules(spec)[user]
        assert (rules.count(" -ts."), rules.count("ts.")) == (denied, denied)


def test_plan_and_the_security_page_say_what_each_command_exposes(tmp_path, capfd):
    file = tmp_path / "shop.yaml"
    file.write_text(f"topology: standalone\napp_commands: [{', '.join(EXPOSES)}]\n")
    assert exit_code(plan.main, [str(file), "--json"]) == 0
    notes = json.loads(capfd.readouterr().out)["notes"]
    for lines in (notes, (PROJECT_FOLDER / "SECURITY.md").read_text().splitlines()):
        for command, exposure in EXPOSES.items():
            assert any(command in line and exposure in line for line in lines), command
