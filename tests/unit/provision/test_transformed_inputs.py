"""What a transform may change, and when its change has arrived on a container without a digest."""

import pytest

from topologies.provision.preflight.transformed_inputs import changed_inputs, digest_of, has_arrived, refused_changes

OWN_LABEL = {"label": "redis-topologies.revision", "value": "1"}
TEAM = {"label": "team", "value": "shop"}
DATA = {"volumeName": "data", "containerPath": "/data"}
DECLARED = {"name": "node", "labels": [OWN_LABEL], "volumes": [DATA], "logOpts": {"max-size": "10m"}, "restart": "no"}


def changes(**inputs):
    return changed_inputs(DECLARED, DECLARED | inputs)


@pytest.mark.parametrize(
    ("inputs", "is_refused"),
    [
        ({"labels": [TEAM, OWN_LABEL], "volumes": [DATA, {"hostPath": "/etc/localtime"}], "logOpts": None}, False),
        ({"labels": [TEAM]}, True),
        ({"volumes": None}, True),
        ({"volumes": [DATA | {"volumeName": "other"}]}, True),
        ({"name": "other"}, True),
        ({"memory": 512}, True),
    ],
)
def test_a_transform_keeps_the_identity_and_the_data_of_a_container(inputs, is_refused):
    assert any(refused_changes(DECLARED, changes(**inputs))) == is_refused


def test_the_digest_stays():
    """It is stored on containers. If this fails, updating the toolkit would replace every transformed node."""
    assert digest_of(changes(envs=["A=1"], labels=[OWN_LABEL, TEAM])) == "d4d81d9a47ee55a8"


def test_what_docker_changes_in_place_has_no_digest():
    assert digest_of(changes(restart="always", cpuShares=512)) == ""


@pytest.mark.parametrize(
    ("name", "wanted", "stored", "expected"),
    [
        ("envs", ["A=1", "B=2"], ["B=2", "A=1"], True),
        ("envs", ["A=1"], ["A=1", "B=2"], False),
        ("envs", ["A=1"], None, False),
        ("envs", None, ["A=1"], False),
        ("envs", None, [], True),
        ("logOpts", {"tag": "a"}, {"tag": "a", "max-size": "10m"}, False),
        ("ports", [{"internal": 1.0}], [{"internal": 1, "protocol": "tcp"}], True),
        ("labels", [OWN_LABEL, TEAM], [TEAM, {"label": "redis-topologies.options", "value": "2"}], True),
    ],
)
def test_a_change_has_arrived_if_the_state_has_its_value(name, wanted, stored, expected):
    assert has_arrived({name: wanted}, {name: stored}, [name]) == expected
