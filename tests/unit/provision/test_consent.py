"""`up --accept-loss` counts for one stack and one update, and a refused override can be undone."""

import copy

import pytest

from tests.unit.operations.converge.test_replacement_gate import PROPS
from tests.unit.projects import checkout
from topologies import providers
from topologies.errors import InvalidInput
from topologies.provision.lifecycle.undo_advice import undo_advice, with_advice
from topologies.stack import consent


@pytest.mark.parametrize(("given_for", "is_accepted"), [("shop", True), (consent.ALL_STACKS, True), ("blog", False)])
def test_the_providers_see_the_consent_and_store_none(given_for, is_accepted, monkeypatch):
    monkeypatch.setenv(consent.VARIABLE, given_for)
    monkeypatch.setattr(providers, "_has_problems", lambda _props: False)
    props = copy.deepcopy(PROPS)
    assert providers._access(props).inventory.declared.change.accept_loss is is_accepted
    assert providers.change_of(props, props).accept_loss is is_accepted
    assert providers.ConvergenceProvider().diff("c", props, props).changes is is_accepted
    assert props == PROPS


def test_a_refusal_names_the_command_that_restores_the_former_overrides(monkeypatch, tmp_path):
    stack = checkout(tmp_path).stack("shop")
    monkeypatch.setattr(stack, "overrides", lambda: {"shards": "4", "replicas": "2", "tls": "preferred"})
    advice = undo_advice(stack, {"shards": "3", "replicas": "2", "tls": None, "limits.files": "9", "spec": "shop.yaml"})
    with pytest.raises(InvalidInput) as refusal, with_advice(advice):
        raise InvalidInput("it does not fit")
    assert "`redis-topologies up --stack shop --set shards=4 --set tls=preferred --unset limits.files`" in str(refusal.value)
    assert undo_advice(stack, {"replicas": "2"}) == ""


def test_every_later_refusal_names_the_overrides_that_were_never_deployed(monkeypatch, tmp_path):
    stack = checkout(tmp_path).stack("shop")
    stack.config.create()
    stack.config.note_base({"shards": "4", "tls": "preferred", "monitoring.slack": "[secret]"})
    monkeypatch.setattr(stack, "overrides", lambda: {"shards": "4", "replicas": "1"})
    assert "`redis-topologies up --stack shop --set tls=preferred --unset replicas`" in undo_advice(stack, {}).text
