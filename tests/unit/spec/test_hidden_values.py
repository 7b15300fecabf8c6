"""Each override is named with the values of the spec that it hides."""

import pytest

from topologies.spec.overrides import describe_overrides
from topologies.spec.spec_files import spec_document

SPEC = """
topology: sentinel
persistence: rdb
endpoint: {}
parameters: {hz: 30}
backup: {schedule: "0 3 * * *", point_in_time: true}
monitoring:
  webhook: https://hooks.example/token
  alertmanager: {receivers: [{name: token}]}
"""


def described(overrides):
    return [line.strip() for line in describe_overrides("shop", overrides, spec_document(SPEC, "shop.yaml")).splitlines()]


def test_all_overrides_are_listed_with_a_way_to_end_one():
    assert described({"replicas": "3", "parameters.hz": "20"}) == [
        "set over the spec of stack shop:",
        "parameters.hz=20 hides parameters.hz: 30",
        "replicas=3",
        "to end that: redis-topologies up --stack shop --unset parameters.hz",
    ]


@pytest.mark.parametrize(
    ("name", "text", "line"),
    [
        ("parameters.hz", "30", "parameters.hz=30"),
        ("persistence", "{policy: both}", "persistence={policy: both} hides persistence.policy: rdb"),
        ("endpoint.name", "cache", "endpoint.name=cache"),
        ("endpoint", "null", "endpoint=null hides endpoint: {}"),
        ("backup", "null", 'backup=null hides backup.schedule: "0 3 * * *", backup.point_in_time: true'),
    ],
)
def test_a_value_is_hidden_if_the_override_changes_or_removes_it(name, text, line):
    assert described({name: text})[1] == line


@pytest.mark.parametrize("overrides", [{"monitoring.webhook": "https://other.example/token"}, {"monitoring": "null"}])
def test_no_secret_is_shown(overrides):
    line = described(overrides)[1]
    assert "hides monitoring.webhook" in line
    assert "token" not in line
