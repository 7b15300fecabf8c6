"""What `--if-due` replaces."""

from dataclasses import replace
from datetime import UTC, datetime

import pytest

from tests.unit.observations import inventory_of
from topologies.health.observation import NodeState, Observation
from topologies.rotation.schedule import what_is_due
from topologies.security.certificate_authority import AUTHORITY_LIFE, CLOCK_SKEW, new_authority
from topologies.servers.tls_handshake import ServedCertificate
from topologies.spec.fields.rotation import RotationSettings
from topologies.stack.inventory import Login

DAY = 86400.0
ISSUED = datetime(2026, 12, 1, tzinfo=UTC)
BEGINS = ISSUED - CLOCK_SKEW


@pytest.mark.parametrize(("days", "due"), [(29, set()), (31, {"passwords"}), (61, {"passwords", "certificates"}), (400, None)])
def test_what_is_older_than_declared_is_due(days: float, due: set[str] | None) -> None:
    inventory = inventory_of("standalone", tls="required").model_copy(
        update={"ca": new_authority("shop", ISSUED).certificates, "users": {"data": {"app": "+@all"}}}
    )
    inventory = inventory.model_copy(update={"logins": {"app": Login(issued=ISSUED.isoformat())}})
    shown = ServedCertificate("f", BEGINS.timestamp(), 0)
    nodes = tuple(NodeState(node.name, certificate=shown) for node in inventory.nodes)
    observation = Observation("shop", "standalone", ISSUED.timestamp() + days * DAY, 0, nodes)
    settings = RotationSettings(passwords="30d", certificates="60d", ca="365d")
    assert set(what_is_due(inventory, settings, observation)) == (due if due is not None else {"passwords", "certificates", "ca"})
    assert not [*what_is_due(inventory, RotationSettings(), observation)]
    ends_soon = replace(observation, at=(ISSUED + AUTHORITY_LIFE).timestamp() - 20 * DAY)
    assert [*what_is_due(inventory, RotationSettings(), ends_soon)] == ["ca"]


def test_a_password_of_an_earlier_release_has_no_known_age_and_is_due() -> None:
    inventory = inventory_of("standalone").model_copy(update={"users": {"data": {"app": "+@all"}}})
    observation = Observation("shop", "standalone", ISSUED.timestamp(), 0, ())
    assert [*what_is_due(inventory, RotationSettings(passwords="3650d"), observation)] == ["passwords"]
