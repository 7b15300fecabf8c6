"""Every parameter that a spec accepts, at its limits and beyond them, on a temporary node of each tested engine.

A value is refused before any real node gets it, or a node that has it does not differ from the inventory.
"""

import re
from dataclasses import replace
from itertools import zip_longest

import pytest

from tests.live.engines.parameter_values import PREVENT_START, accepted_values, beyond_limits, is_accepted
from tests.live.harness import build_image, engine
from topologies.health.observing.interpretation import GUARDS, NotAsWritten, interpret, read_settings
from topologies.health.observing.parameters import differing, expected_parameters
from topologies.operations.converge.due_restarts import NEEDS_RESTART, begins_tracking
from topologies.plan import outputs
from topologies.plan.addresses import addressing
from topologies.plan.nodes import make_plan
from topologies.provision.preflight.parameter_trial import temporary_node
from topologies.security.acl_rules import DATA_NODES
from topologies.servers.replies import pairs
from topologies.servers.server_connection import Refused
from topologies.spec.acl_syntax import allowed_commands
from topologies.spec.engine_versions import TESTED
from topologies.spec.fields.stack import Spec
from topologies.spec.server_parameters import parameter_table
from topologies.stack.inventory import Inventory

pytestmark = [pytest.mark.live, pytest.mark.full]

WOULD_USE = re.compile(r'parameters\.(\S+) is .*, but .* would use (?:""|(.*?))(?: in a cluster)?; write that value')


@pytest.fixture(params=TESTED, ids=lambda release: f"{release.name}-{release.version}")
def engine_fields(request):
    release = request.param
    build_image(f"{release.name}-{release.version}")
    return {"name": release.name, "version": release.version}


def plan_of(spec, parameters):
    return make_plan(Spec.model_validate({**spec, "parameters": parameters}), "t-parameters", addressing(7))


def settings_of(plan):
    with temporary_node(engine(), plan, plan.data_nodes[0]) as server:
        return read_settings(server, plan.spec)


def rounds(values):
    """Sets of parameters in which each value occurs once."""
    for column in zip_longest(*values.values()):
        yield {name: value for name, value in zip(values, column, strict=True) if value is not None}


def own_rights(settings):
    """With sets of commands, because Redis 7.0 lists the rules in another order after each start."""
    return {
        user: [replace(one, commands=allowed_commands(one.commands, settings.categories)) for one in settings.users[user].rights]
        for user in DATA_NODES
    }


class Trials:
    """Tries many parameters at once, and halves a set with which the server does not start."""

    def __init__(self, spec):
        self.spec = spec
        self.rights = own_rights(settings_of(plan_of(spec, {})))
        self.refused = {}

    def run(self, parameters):
        plan = plan_of(self.spec, parameters)
        try:
            settings = settings_of(plan)
        except NotAsWritten as refusal:
            self._halve(parameters, refusal)
            return
        assert own_rights(settings) == self.rights
        try:
            interpretation = interpret(plan.spec, settings)
        except NotAsWritten as refusal:
            self._follow_advice(parameters, refusal)
            return
        inventory = Inventory.model_validate(outputs.inventory(plan.interpreted(interpretation), "", ""))
        by_start_script = {*GUARDS, "min-replicas-to-write", "tls-cert-file", "tls-key-file", "tls-ca-cert-file"}
        assert differing(expected_parameters(inventory), settings.parameters).keys() - by_start_script == set()

    def _halve(self, parameters, refusal):
        items = list(parameters.items())
        if len(items) == 1:
            self.refused[items[0]] = refusal.reasons[0]
            return
        self.run(dict(items[: len(items) // 2]))
        self.run(dict(items[len(items) // 2 :]))

    def _follow_advice(self, parameters, refusal):
        corrected = dict(parameters)
        for reason in refusal.reasons:
            name, value = WOULD_USE.match(reason).groups(default="")
            assert (name, parameters[name]) not in self.refused, f"the advice does not lead out: {reason}"
            assert is_accepted(self.spec, {name: value}), reason
            self.refused[name, parameters[name]] = reason
            corrected[name] = value
        self.run(corrected)


@pytest.mark.parametrize("topology", ["standalone", "cluster"])
def test_a_value_at_a_limit_is_refused_or_a_node_that_starts_with_it_is_as_declared(engine_fields, topology):
    spec = {"topology": topology, "engine": engine_fields, "memory": {"maxmemory": "64mb"}}
    values = accepted_values(spec)
    assert len(values) > 90
    alone = {name: values.pop(name) for name in PREVENT_START if name in values}  # halving would take long to find them
    trials = Trials(spec)
    for parameters in rounds(values):
        trials.run(parameters)
    for name, limits in alone.items():
        for value in limits:
            trials.run({name: value})
    print(*(f"{name} {value}: {reason}" for (name, value), reason in trials.refused.items()), sep="\n")
    assert "would use 500" in trials.refused["hz", "2147483647"]
    assert len(trials.refused) < 20, "most values are taken"


def test_a_running_server_takes_a_value_as_a_starting_one_does_and_none_beyond_the_limits(engine_fields):
    spec = {"topology": "standalone", "engine": engine_fields, "memory": {"maxmemory": "64mb"}}
    table = parameter_table(engine_fields["name"], engine_fields["version"]).parameters
    values = accepted_values(spec)
    beyond = [(name, value) for name in values for value in beyond_limits(table[name])]
    assert [case for case in beyond if is_accepted(spec, dict([case]))] == []
    plan = plan_of(spec, {})
    with temporary_node(engine(), plan, plan.data_nodes[0]) as server:
        before = read_settings(server, plan.spec).parameters
        replies = server.try_all([("CONFIG", "SET", *case) for case in beyond])
        assert [case for case, reply in zip(beyond, replies, strict=True) if not isinstance(reply, Refused)] == []
        cases = [(name, value) for name in values if table[name].live for value in values[name]]
        commands = []
        for name, value in cases:
            commands += [("CONFIG", "SET", name, value), ("CONFIG", "GET", name), ("CONFIG", "SET", name, before[name])]
        replies = server.try_all(commands)
    changed = {}
    for (name, value), answer, shown in zip(cases, replies[::3], replies[1::3], strict=True):
        if begins_tracking(name, value, before):
            assert NEEDS_RESTART.search(str(answer))
        elif isinstance(answer, Refused) or differing({name: value}, pairs(shown)):
            changed[name, value] = answer if isinstance(answer, Refused) else shown
    print(changed)
    assert ("hz", "0") in changed
    trials = Trials(spec)
    by_name = {name: [value for other, value in changed if other == name] for name, _ in changed}
    for parameters in rounds(by_name):
        trials.run(parameters)
    assert changed.keys() - trials.refused.keys() == set(), "the trial accepts what CONFIG SET then fails on"
