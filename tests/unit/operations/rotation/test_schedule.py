"""What `--if-due` replaces, and when it fails."""

from datetime import UTC, datetime
from pathlib import Path

import pytest

from tests.unit.observations import inventory_of
from topologies.errors import CheckFailed, Unreachable
from topologies.health.observing.observation import NodeState, Observation
from topologies.operations.rotation.renewal import require_lasting
from topologies.operations.rotation.schedule import what_is_due
from topologies.security.certificate_authority import CLOCK_SKEW, new_authority
from topologies.security.rotation_phases import NO_ROTATIONS, Rotation, Rotations
from topologies.servers.tls_handshake import ServedCertificate
from topologies.stack.inventory import Login

ISSUED = datetime(2026, 12, 1, tzinfo=UTC)
OWN_AUTHORITY = {"mode": "required", "ca": "/pki"}


def at(days):
    return ISSUED.timestamp() + days * 86400


def aged(days, certificate=(0, 365), tls="required", **rotation):
    """The inventory and the observation of a stack of that age, whose certificate is valid between these days."""
    known = {"ca": new_authority("shop", ISSUED).certificates, "users": {"data": {"app": "+@all"}}}
    inventory = inventory_of("standalone", tls=tls, rotation=rotation)
    inventory = inventory.model_copy(update={**known, "logins": {"app": Login(issued=ISSUED.isoformat())}})
    shown = certificate and ServedCertificate("f", at(certificate[0]) - CLOCK_SKEW.total_seconds(), at(certificate[1]))
    return inventory, Observation("shop", "standalone", at(days), 0, (NodeState("node-1", certificate=shown),))


@pytest.mark.parametrize(
    ("days", "due"),
    [(29, []), (31, ["passwords"]), (61, ["passwords", "certificates"]), (201, ["passwords", "certificates", "ca"])],
)
def test_what_is_older_than_declared_is_due(days, due):
    assert [*what_is_due(*aged(days, passwords="30d", certificates="60d", ca="200d"), NO_ROTATIONS)] == due
    assert [*what_is_due(*aged(days), NO_ROTATIONS)] == []


@pytest.mark.parametrize(
    ("days", "certificate", "due"),
    [
        (334, (0, 365), []),
        (336, (0, 365), ["certificates"]),
        (400, (0, 365), ["certificates"]),
        (3439, (3285, 3650), []),
        (3441, (3285, 3650), ["ca"]),
        (3640, (3285, 3650), ["ca"]),
    ],
)
def test_what_expires_is_due_without_a_setting(days, certificate, due):
    assert [*what_is_due(*aged(days, certificate), NO_ROTATIONS)] == due


def test_what_has_begun_or_is_not_ours_to_replace_is_not_due():
    assert [*what_is_due(*aged(3500, (3441, 3650)), Rotations(ca=Rotation(generation=2)))] == []
    assert [*what_is_due(*aged(3640, (3441, 3650), OWN_AUTHORITY), NO_ROTATIONS)] == []
    assert [*what_is_due(*aged(336, tls=OWN_AUTHORITY), NO_ROTATIONS)] == ["certificates"]
    assert [*what_is_due(*aged(336, tls=OWN_AUTHORITY), NO_ROTATIONS, issues_certificates=False)] == []


def test_a_password_of_an_earlier_release_has_no_known_age_and_is_due():
    inventory, observation = aged(0, passwords="3650d")
    assert [*what_is_due(inventory.model_copy(update={"logins": {}}), observation, NO_ROTATIONS)] == ["passwords"]


@pytest.mark.parametrize(
    ("stack", "folder", "error", "words"),
    [
        ((351,), None, CheckFailed, "node-1 were not renewed.*2027-12-01.*redis-topologies up"),
        ((351, (0, 365), OWN_AUTHORITY), Path("/pki"), CheckFailed, "put renewed ones into /pki"),
        ((3636, (3600, 3900), OWN_AUTHORITY), None, CheckFailed, "only you can replace it"),
        ((1, None), None, Unreachable, "age of the certificates is unknown"),
    ],
)
def test_a_certificate_that_was_not_renewed_in_time_fails_with_the_reason(stack, folder, error, words):
    inventory, observation = aged(*stack)
    with pytest.raises(error, match=words):
        require_lasting(observation, inventory, folder)
    require_lasting(aged(349)[1], inventory, folder)
