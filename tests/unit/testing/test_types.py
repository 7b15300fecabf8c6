"""The types that users see agree with the spec and with the stack output `connection`."""

import pytest

from tests.program.test_components import plan_of
from topologies.plan import outputs
from topologies.spec.fields.stack import Spec
from topologies.stack.connection_types import Addresses, Connection
from topologies.testing.fields import SandboxFields


def test_a_sandbox_takes_every_field_of_a_spec():
    assert SandboxFields.__annotations__.keys() == {"spec", *Spec.model_fields}


@pytest.mark.parametrize("fields", [{}, {"tls": "preferred", "password_only_login": True}])
@pytest.mark.parametrize("topology", ["standalone", "replication", "sentinel", "cluster"])
def test_the_type_of_a_connection_has_its_keys(topology, fields):
    endpoint = {"endpoint": {}} if topology == "sentinel" else {}
    connection = outputs.connection(plan_of(topology, **fields, **endpoint), {"app": "secret"}, "PEM")
    assert Connection.__required_keys__ <= connection.keys() <= Connection.__annotations__.keys()
    assert {*connection["host"], *connection["inside"]} <= Addresses.__annotations__.keys()
