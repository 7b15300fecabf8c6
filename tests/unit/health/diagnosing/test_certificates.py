"""Certificates that expire are seen in time, and a stack says until when clients accept it."""

from dataclasses import replace

import pytest

from tests.unit.observations import inventory_of, observed, primary
from topologies.health.diagnosing.diagnosis import diagnose_servers
from topologies.health.diagnosing.problem_types import StackState
from topologies.health.observing.drift import certificate_drift
from topologies.security.certificate_lifetimes import alarm_time, renewal_time
from topologies.servers.tls_handshake import ServedCertificate

DAY = 86400.0
STACK = inventory_of("standalone", tls="required")


@pytest.mark.parametrize(
    ("days_of_life", "days_left", "state", "says"),
    [
        (365, 60, StackState.OK, "certificates are valid until 1970-03-02"),
        (
            365,
            10,
            StackState.OK,
            "the certificate of node-1 will expire on 1970-01-11 00:00 UTC; to renew, run `redis-topologies up --stack shop`",
        ),
        (365, -1, StackState.DOWN, "the certificate of node-1 expired on"),
        (365, 400, StackState.DOWN, "the certificate of node-1 will be valid from 1970-02-05 00:00 UTC on"),
        (1, 0.5, StackState.OK, "certificates are valid until"),
        (1, 0.1, StackState.OK, "will expire on"),
    ],
)
def test_status_tells_until_when_clients_accept_the_certificates(
    days_of_life: float, days_left: float, state: StackState, says: str
) -> None:
    shown = ServedCertificate("ab", (days_left - days_of_life) * DAY, days_left * DAY)
    found = diagnose_servers(observed(STACK, {"node-1": replace(primary("node-1"), certificate=shown)}), STACK)
    assert found.state is state
    assert says in " ".join((found.line, *found.warnings))
    assert bool(found.warnings) == ("will expire" in says)


def test_short_lives_are_renewed_in_their_last_third_and_long_ones_a_month_before_their_end() -> None:
    assert renewal_time(0, 365 * DAY) == 335 * DAY
    assert renewal_time(0, 3 * DAY) == 2 * DAY
    assert renewal_time(0, 3 * DAY) < alarm_time(0, 3 * DAY) < 3 * DAY


def test_another_certificate_than_the_declared_one_is_drift() -> None:
    node = STACK.nodes[0].model_copy(update={"certificate": "a" * 64})
    state = replace(primary("node-1"), certificate=ServedCertificate("b" * 64, 0, DAY))
    (found,) = certificate_drift(node, state)
    assert "node-1: certificate is bbbbbbbbbbbb…, valid until 1970-01-02 00:00 UTC, declared aaaaaaaaaaaa…" in str(found)
    assert not list(certificate_drift(node.model_copy(update={"certificate": "b" * 64}), state))
