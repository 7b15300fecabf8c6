"""Commands other than `up` work from the deployed spec."""

import json
from types import SimpleNamespace

import pytest

from tests.unit.projects import checkout
from tests.unit.states import resource, state_of
from topologies.errors import InvalidInput
from topologies.monitoring.receivers import receiver_block
from topologies.provision.resources import as_deployed as in_program
from topologies.spec.load import spec_from_data
from topologies.stack.deployed_spec import VARIABLE, deployed_spec, edited_fields
from topologies.stack.pending_edits import as_deployed, edited_resources
from topologies.stack.state_resources import resources_in


def spec_of(**fields):
    return spec_from_data({"topology": "sentinel", **fields}, "the test", "shop")


def test_a_value_stays_that_is_the_default_of_other_topologies():
    spec = spec_of(replication={"min_replicas_to_write": 0}, memory={"maxmemory": "64mb"})
    assert deployed_spec(state_of(spec=spec), "shop").as_data() == spec.as_data()


@pytest.mark.parametrize("mode", ["off", "required"])
def test_a_command_changes_its_own_field_alone(mode):
    spec = spec_of(tls={"mode": "preferred"})
    assert edited_fields(spec, deployed_spec(state_of(spec=spec), "shop", {"tls": mode})) == ["tls.mode"]


def test_an_engine_that_up_has_chosen_is_no_edit():
    deployed = spec_of(engine={"version": "8.8", "image": "redis:8.8"})
    assert edited_fields(deployed, spec_of()) == []
    assert edited_fields(deployed, spec_of(engine={"version": "8.0"})) == ["engine"]


@pytest.mark.parametrize(("text", "note"), [("topology: sentinel", "(users.reports)"), ("[", "is not valid"), (None, "is gone")])
def test_whatever_became_of_the_file_is_only_mentioned(text, note, tmp_path, monkeypatch):
    stack = checkout(tmp_path).stack("shop")
    if text:
        stack.spec_file().write_text(text)
    monkeypatch.setattr(stack.home, "export", lambda: state_of(spec=spec_of(users={"reports": "+get"})))
    monkeypatch.setattr(stack, "take_over_settings", list)
    with as_deployed(stack):
        assert "reports" in stack.spec().users
    assert note in stack.edit_notes()[0]
    assert VARIABLE not in stack.home.variables


def test_a_pending_override_is_not_recorded_as_deployed(monkeypatch):
    state = state_of(settings=json.dumps({"values": {"shards": "3", "tls": "preferred"}}))
    monkeypatch.setattr(in_program, "running_home", lambda: SimpleNamespace(export=lambda: state))
    monkeypatch.setenv(VARIABLE, '{"shop": {"tls": "off"}}')
    assert in_program.settings_as_deployed("shop", {"shards": "5", "rotation-of-shop": "{}"}) == {
        "shards": "3",
        "rotation-of-shop": "{}",
    }


def test_receivers_keep_their_secrets(monkeypatch):
    block = receiver_block(
        spec_of(monitoring={"slack": "https://chat.example/key", "pagerduty": {"routing_key": "key"}}).monitoring
    )
    inputs = {"registration": json.dumps({"receivers": block, "heartbeat": "https://watch.example/key"})}
    state = state_of(others=[resource("monitoring", in_program.MONITORING_TYPE, "shop", inputs=inputs)])
    monkeypatch.setattr(in_program, "running_home", lambda: SimpleNamespace(state=state))
    settings = in_program.receivers_as_deployed("shop")
    assert (receiver_block(settings), settings.heartbeat.get_secret_value()) == (block, "https://watch.example/key")


def test_of_a_program_only_the_stack_and_what_uses_it_are_updated():
    users = [resource(name, dependencies=["credentials"]) for name in ("app", "worker")]
    state = state_of(others=[*users, resource("database")])
    known = {entry["urn"]: entry for entry in resources_in(state)}

    def edited(**operations):
        steps = [{"op": op, "urn": urn, "oldState": known.get(urn, resource(urn))} for urn, op in operations.items()]
        return edited_resources(state, "shop", steps)

    assert edited(root="same", credentials="update", a="delete", app="replace") == []
    assert edited(worker="delete", database="update", new="create") == ["database", "new", "worker"]
    with pytest.raises(InvalidInput, match="no longer declares stack shop"):
        edited(shop="delete")
