"""The program declares a stack for every two features that a spec may have together."""

from collections.abc import Iterator
from itertools import combinations

import pytest
from pydantic import ValidationError

from tests.program.record import TOPOLOGIES
from tests.program.test_components import plan_of, register
from tests.program.test_hosts import HOSTS
from topologies.provision.lifecycle.deployed_objects import declared_name
from topologies.spec.fields.stack import Spec

FEATURES = {
    "hosts": {"hosts": HOSTS},
    "announce": {"network": {"announce": "localhost"}},
    "announce_hosts": {"hosts": HOSTS, "network": {"announce_hosts": True}},
    "unpublished": {"network": {"publish": False}},
    "endpoint": {"endpoint": {}},
    "tls": {"tls": "required"},
    "schedule": {"backup": {"schedule": "0 3 * * *"}},
    "archive": {"backup": {"point_in_time": True}},
    "monitoring": {"monitoring": {}},
    "restore_from": {"restore_from": {"stack": "old"}},
    "password_only_login": {"password_only_login": True},
    "surge": {"change": {"surge": True}},
    "valkey": {"engine": {"name": "valkey"}},
}


def fields_of(names) -> dict:
    return {field: value for name in names for field, value in FEATURES[name].items()}


def may_have(topology: str, names) -> bool:
    fields = fields_of(names)
    try:
        Spec.model_validate({"topology": topology, **fields})
    except ValidationError:
        return False
    return all(FEATURES[name].items() <= fields.items() for name in names)  # none has replaced the section of another


def full_specs() -> Iterator[tuple[str, list[str]]]:
    """Few specs with many features each, so that every allowed pair is in one of them."""
    for topology in TOPOLOGIES:
        covered: list[set[str]] = []
        for pair in combinations(FEATURES, 2):
            if may_have(topology, pair) and not any(names.issuperset(pair) for names in covered):
                names = list(pair)
                for name in FEATURES:
                    names += [name] if name not in names and may_have(topology, [*names, name]) else []
                covered.append(set(names))
                yield topology, names


SPECS = list(full_specs())


def test_every_feature_is_tried():
    assert {name for _, names in SPECS for name in names} == set(FEATURES)


@pytest.mark.parametrize(("topology", "names"), SPECS, ids=lambda value: value if isinstance(value, str) else "+".join(value))
def test_every_node_is_declared(topology, names):
    plan = plan_of(topology, **fields_of(names))
    recorder, outputs = register(plan)
    assert {node.name for node in plan.nodes} <= recorder.of_type("Container").keys()
    assert [node["name"] for node in outputs["inventory"]["nodes"]] == [node.name for node in plan.nodes]
    for resource_name, inputs in recorder.of_type("Container").items():  # `up` gives each container this name back
        assert inputs["name"] == declared_name(plan.stack, resource_name, inputs)
