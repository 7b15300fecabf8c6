"""What a source has served is compared with what a stack offers."""

from dataclasses import replace

import pytest

from topologies.migration.application_changes import usage_changes
from topologies.migration.fitting_spec import fitting_spec
from topologies.migration.probes import calls_without_probes
from topologies.migration.served import denied_commands, lacking_parameters, missing_commands, needed_app_commands
from topologies.migration.source_facts import SourceFacts
from topologies.spec.fields.stack import Spec

SPRING = SourceFacts(
    "standalone",
    "redis",
    "8.8.0",
    config={"notify-keyspace-events": "gxE", "hz": "10", "maxmemory-policy": "noeviction"},
    calls={"config|get": 2, "config|set": 1, "hset": 50, "psync": 1, "acl|list": 3, "keys": 1},
)


def spec(**fields):
    return Spec.model_validate({"topology": "sentinel", **fields})


@pytest.mark.parametrize(
    ("statistics", "calls"),
    [
        ({"config|get": (3, 0), "module|list": (3, 0), "lolwut": (3, 0)}, {}),
        ({"config|get": (4, 0), "module|list": (3, 0), "lolwut": (3, 0)}, {"config|get": 1}),
        ({"config|get": (1, 3), "module|list": (0, 3), "lolwut": (3, 0)}, {"config|get": 1}),
        ({"config|get": (0, 9), "lolwut": (1, 0)}, {}),
        ({"config": (5, 0), "module": (3, 0), "lolwut": (3, 0)}, {"config": 2}),
    ],
    ids=["only ours", "one more", "ours were denied", "all were denied", "Redis 6"],
)
def test_our_own_probes_do_not_count(statistics, calls):
    fields = {f"cmdstat_{name}": f"calls={ran},usec=1,rejected_calls={denied}" for name, (ran, denied) in statistics.items()}
    assert calls_without_probes(fields) == calls


def test_only_commands_that_applications_lose_are_named():
    assert denied_commands(SPRING, spec()) == {"CONFIG GET": 2, "CONFIG SET": 1}
    assert denied_commands(SPRING, spec(app_commands=["CONFIG GET"])) == {"CONFIG SET": 1}
    assert denied_commands(replace(SPRING, users={"default": "+@all", "app": "+@all -@admin"}), spec()) == {}


def test_the_proposed_spec_leaves_nothing_to_change():
    assert not [*usage_changes(SPRING, Spec.model_validate(fitting_spec(SPRING).data), "shop")]


def test_the_advice_keeps_the_commands_that_the_stack_has():
    advice = [change.advice[0].arguments for change in usage_changes(SPRING, spec(app_commands=["FLUSHALL"]), "shop")]
    assert advice == [
        ("--set", "app_commands=[CONFIG GET, CONFIG SET, FLUSHALL]"),
        ("--set", "parameters.notify-keyspace-events=gxE"),
    ]


def test_a_command_that_no_spec_can_allow_is_named_but_not_proposed():
    facts = replace(SPRING, config={}, calls={"debug": 1})
    (change,) = usage_changes(facts, spec(), "shop")
    assert "DEBUG" in change and needed_app_commands(facts) == []


def test_a_command_that_modules_may_have_sent_is_named_but_not_proposed():
    facts = replace(SPRING, config={}, calls={"config|get": 2}, has_calls_of_modules=True)
    assert needed_app_commands(facts) == [] and len([*usage_changes(facts, spec(), "shop")]) == 1
    assert needed_app_commands(replace(SPRING, has_calls_of_modules=True)) == ["CONFIG GET", "CONFIG SET"]


def test_redis_6_gets_only_the_subcommand_that_reads_and_the_doubt_is_named():
    facts = replace(SPRING, version="6.2.14", config={}, calls={"config": 3, "client": 8})
    assert needed_app_commands(facts) == ["CONFIG GET"]
    (change,) = usage_changes(facts, spec(app_commands=["CONFIG GET"]), "shop")
    assert "CONFIG SET" in change


def test_commands_that_an_older_engine_lacks_are_named():
    facts = replace(SPRING, calls={"hexpire": 4, "vadd": 1, "get": 1, "client|setinfo": 2, "json.get": 1})
    assert missing_commands(facts, spec(engine={"version": "7.0"})) == {"HEXPIRE": 4, "VADD": 1}
    assert missing_commands(facts, spec(engine={"version": "8.0"})) == {}


def test_parameters_are_compared_by_their_meaning():
    assert lacking_parameters(SPRING, spec(parameters={"notify-keyspace-events": "Ex"})) == {"notify-keyspace-events": "gxE"}
    assert lacking_parameters(SPRING, spec(parameters={"notify-keyspace-events": "Egx", "hz": 20})) == {}
