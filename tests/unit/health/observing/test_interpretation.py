"""What a fresh server shows becomes the expected state, unless it contradicts a value of the spec."""

import pytest

from topologies.health.observing.interpretation import NotAsWritten, ServerSettings, interpret
from topologies.node.engine_defaults import undeclared
from topologies.plan import outputs
from topologies.plan.addresses import addressing
from topologies.plan.config_files import stack_files
from topologies.plan.interpretation import AS_WRITTEN, Interpretation
from topologies.plan.nodes import make_plan
from topologies.plan.redis_conf_parameters import data_node_parameters
from topologies.security.acl_rules import data_node_rules, user_names
from topologies.servers.acl_users import User
from topologies.spec.fields.stack import Spec

CATEGORIES = {"read": {"get"}, "write": {"set"}}


def spec_of(topology="standalone", **fields):
    return Spec.model_validate({"topology": topology, "engine": {"version": "8.8"}, **fields})


def interpreted(spec, parameters=None, users=None):
    """With a server that has everything as written, apart from `parameters` and `users`."""
    values = {**undeclared("redis", "8.8"), **data_node_parameters(spec), **(parameters or {})}
    rules = data_node_rules(spec) | (users or {})
    live = {name: User(True, rules=tuple(text.split())) for name, text in rules.items()}
    return interpret(spec, ServerSettings(values, live, CATEGORIES))


def test_the_same_value_in_other_words_is_taken_as_written():
    spec = spec_of(parameters={"client-query-buffer-limit": "2mb"}, users={"reports": "allkeys +@read"})
    assert interpreted(spec, {"client-query-buffer-limit": "2097152"}, {"reports": "~* -@all +get"}) == AS_WRITTEN


def test_every_value_that_the_server_changes_is_refused_with_the_one_that_it_would_use():
    with pytest.raises(NotAsWritten) as refusal:
        interpreted(spec_of("cluster", parameters={"hz": 1000, "databases": 32}), {"hz": "500", "databases": "1"})
    assert refusal.value.reasons == (
        "parameters.hz is 1000, but redis 8.8 would use 500; write that value, or remove the parameter",
        "parameters.databases is 32, but redis 8.8 would use 1 in a cluster; write that value, or remove the parameter",
    )


def test_a_line_that_repeats_the_default_is_accepted_and_nodes_are_compared_with_the_servers_value():
    spec = spec_of("cluster", parameters={"databases": 16})
    plan = make_plan(spec, "shop", addressing(7)).interpreted(interpreted(spec, {"databases": "1"}))
    assert outputs.inventory(plan, "", "")["parameters"]["data"]["databases"] == "1"
    assert interpreted(spec_of("cluster"), {"databases": "1"}) == AS_WRITTEN


def test_another_default_of_an_image_is_adopted():
    assert interpreted(spec_of(), {"tcp-backlog": "100"}) == Interpretation({"tcp-backlog": "100"})


def test_the_guards_of_a_node_that_has_just_started_do_not_count():
    spec = spec_of("sentinel", parameters={"replica-priority": 50})
    assert interpreted(spec, {"replica-priority": "0", "min-replicas-to-write": "1000000"}) == AS_WRITTEN


def test_nodes_are_compared_with_the_servers_form_of_a_user():
    spec = spec_of(users={"orders": "%R~orders:* %W~orders:* +get"})
    plan = make_plan(spec, "shop", addressing(7)).interpreted(interpreted(spec, users={"orders": "~orders:* -@all +get"}))
    assert outputs.inventory(plan, "", "")["users"]["data"]["orders"] == "~orders:* +get"


def test_the_order_in_which_a_server_lists_commands_does_not_reach_the_inventory():
    spec = spec_of(users={"orders": "%R~a %W~a +get +set (+get ~b)"})
    for commands in ("+get +set", "+set +get"):
        listed = {"orders": f"~a &* -@all {commands} (~b &* -@all +get)"}
        assert interpreted(spec, users=listed).users == {"orders": "&* ~a +get +set (&* ~b +get)"}


def test_rules_that_the_server_could_not_read_again_are_refused():
    with pytest.raises(NotAsWritten, match=r"users.all would become ~\* ~a, in which ~a has no effect after ~\*"):
        interpreted(spec_of(users={"all": "%R~* %W~* ~a"}), users={"all": "~* ~a"})


def test_other_rights_of_an_own_user_are_never_adopted():
    with pytest.raises(NotAsWritten, match="own user replication"):
        interpreted(spec_of(), users={"replication": "&* +psync +replconf +ping"})


def test_own_users_and_their_selectors_do_not_depend_on_the_default_for_channels():
    spec = spec_of("sentinel", users={"reports": "~* +get"})
    files = stack_files(make_plan(spec, "shop", addressing(7)), dict.fromkeys(user_names(spec), "secret"))
    rules = {line.split()[1]: line.split()[5:] for line in files["data/users.acl"].splitlines()}
    assert {name for name, words in rules.items() if words[:1] != ["resetchannels"]} == {"default", "reports"}
    assert [word for word in rules["app"] if word.startswith("(")] == ["(resetchannels"]
