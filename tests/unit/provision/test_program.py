"""What the program adds to a spec before Pulumi creates anything."""

import json
from contextlib import nullcontext
from typing import Any

import pytest

from topologies.docker.containers import owned_objects
from topologies.docker.containers.owned_objects import labels
from topologies.docker.engine.engine_state import EngineState, FoundContainer
from topologies.plan.nodes import Plan
from topologies.provision import program
from topologies.provision.preflight import survey
from topologies.spec.fields.stack import Spec
from topologies.spec.host_names import LOCAL_HOST
from topologies.stack.spec_project import SpecStack


class Planned(Exception):
    """Ends the program when the plan is there."""


def planned(monkeypatch: pytest.MonkeyPatch, stack: str, spec: Spec, *found: EngineState) -> Plan:
    """The plan that the program makes of a spec; `found` are the engines of its hosts, and that of this environment."""
    plans: list[Plan] = []

    def stop(update: Any) -> None:
        plans.append(update.plan)
        raise Planned

    states = {state.docker_host: state for state in found}
    monkeypatch.setattr(SpecStack, "spec_by", lambda *_: spec)
    monkeypatch.setattr(program, "lasting_owner", lambda *_: nullcontext("0123456789ab"))
    monkeypatch.setattr(program, "clients_of", lambda hosts: {name: states[name] for name in hosts or [LOCAL_HOST]})
    monkeypatch.setattr(survey, "_own_client", lambda: states[LOCAL_HOST])
    monkeypatch.setattr(survey, "read_state", lambda client, *_: client)
    monkeypatch.setattr(survey, "with_image_ids", lambda _client, state, _images: state)
    monkeypatch.setattr(program, "deployed_resources", list)
    monkeypatch.setattr(program, "begin_generation", lambda *_: "")
    monkeypatch.setattr(program, "with_images", lambda spec, _stack, _clients, states, _report: (spec, states))
    monkeypatch.setattr(program, "refusals", stop)
    with pytest.raises(Planned):
        program.prepare(stack, {})
    return plans[0]


def test_everything_of_a_temporary_stack_carries_the_labels_by_which_it_is_removed(monkeypatch: pytest.MonkeyPatch) -> None:
    expected = labels("rehearsal", "shop")
    monkeypatch.setenv(owned_objects.ENVIRONMENT, json.dumps(expected))
    plan = planned(monkeypatch, "shop-rehearsal-123456", Spec(topology="replication"), EngineState("unix:///engine"))
    for found in (plan.labels, plan.carrier_labels, *(node.labels for node in plan.nodes)):
        assert expected.items() <= found.items()


def test_the_backup_agent_of_several_hosts_gets_a_port_that_is_free_here(monkeypatch: pytest.MonkeyPatch) -> None:
    """Another stack, on other hosts, may have its agent on this engine, too."""
    hosts = {name: {"docker": f"ssh://{name}", "address": f"10.0.0.{number}"} for number, name in enumerate("abc", start=1)}
    spec = Spec.model_validate({"topology": "cluster", "tls": "required", "hosts": hosts, "backup": {"schedule": "0 3 * * *"}})
    engines = [EngineState(f"ssh://{name}", docker_host=name) for name in hosts]
    port = planned(monkeypatch, "shop", spec, *engines, EngineState("unix:///engine")).agent_port
    other = FoundContainer("redis-else-backup-agent", {}, "", frozenset({port}), running=True)
    moved = planned(monkeypatch, "shop", spec, *engines, EngineState("unix:///engine", containers=(other,)))
    assert moved.agent_port not in (0, port)
