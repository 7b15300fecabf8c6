"""Declared parameters are tried on a server of their own when they, or the image, are new."""

from dataclasses import replace

from topologies.docker.engine.engine_state import EngineState, FoundContainer
from topologies.plan.addresses import addressing
from topologies.plan.interpretation import Interpretation
from topologies.plan.nodes import AS_WRITTEN_LABEL, PARAMETERS_LABEL, Plan, make_plan
from topologies.provision.preflight.parameter_trial import is_due
from topologies.spec.fields.stack import Spec


def plan_of(**fields: object) -> Plan:
    return make_plan(Spec.model_validate({"topology": "replication", **fields}), "shop", addressing(7))


def state_of(plan: Plan, brought: Plan | None = None) -> EngineState:
    """Return an engine state that has the image. `brought` is the last deployed plan, which the carrier's labels record."""
    carrier = () if brought is None else (FoundContainer(plan.carrier, brought.carrier_labels, "", frozenset(), False),)
    return EngineState("", carrier, images={plan.image: "sha256:1"})


def test_new_parameters_and_a_new_image_are_tried_and_nothing_else() -> None:
    plan, other = plan_of(parameters={"hz": 20}), plan_of(parameters={"hz": 30})
    newer = plan_of(parameters={"hz": 20}, engine={"name": "redis", "version": "7.0"})
    assert is_due(plan, state_of(plan))
    assert is_due(plan, state_of(plan, other))
    assert is_due(newer, state_of(newer, plan))
    assert not is_due(plan, state_of(plan, plan))
    larger = plan_of(parameters={"hz": 20}, memory={"maxmemory": "1gb"})
    assert not is_due(larger, state_of(larger, plan))


def test_without_parameters_nothing_is_tried_and_no_label_is_added() -> None:
    plan = plan_of()
    assert not is_due(plan, state_of(plan))
    assert PARAMETERS_LABEL not in plan.carrier_labels


def test_more_open_files_than_by_default_are_tried_since_the_engine_may_have_less() -> None:
    plan, parameters = plan_of(limits={"files": 30000}), plan_of(parameters={"hz": 20})
    assert is_due(plan, state_of(plan))
    assert not is_due(plan, state_of(plan, plan))
    fewer = plan_of(limits={"files": 10000}, parameters={"hz": 20})
    assert fewer.carrier_labels == parameters.carrier_labels


def test_what_a_server_has_not_taken_as_written_is_asked_again_by_every_update() -> None:
    for plan in (plan_of(), plan_of(parameters={"databases": 16})):
        assert is_due(plan, state_of(plan, plan.interpreted(Interpretation({"databases": "1"}))))
        assert not is_due(plan, state_of(plan, plan.interpreted(Interpretation())))


def test_the_parameters_of_an_earlier_release_are_tried_again_because_nobody_has_asked_its_server() -> None:
    plan = plan_of(parameters={"hz": 20})
    labels = {name: value for name, value in plan.carrier_labels.items() if name != AS_WRITTEN_LABEL}
    assert is_due(plan, state_of(plan, replace(plan, carrier_labels=labels)))
