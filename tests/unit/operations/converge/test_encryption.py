"""Sentinels restart only for what they cannot change while they run, and busy nodes are waited for."""

import ssl
from typing import Any
from unittest.mock import Mock

import pytest

from tests.unit.observations import inventory_of
from topologies.errors import CheckFailed, Unreachable
from topologies.operations.converge import encryption


@pytest.mark.parametrize(
    ("shown", "accepts_plaintext", "is_other_trust", "restarts"),
    [
        ("declared", True, False, False),
        ("declared", False, False, True),  # `preferred` was declared while it runs as `required`
        ("former", True, False, True),
        ("declared", True, True, True),  # another authority is trusted, and its own certificate was issued elsewhere
        (ConnectionRefusedError(), False, True, False),  # it is stopped, or about to start
        (ssl.SSLEOFError("EOF occurred in violation of protocol"), False, True, False),  # only the published port answers
    ],
)
def test_a_sentinel_restarts_for_its_ports_and_certificates_but_never_while_it_is_silent(
    monkeypatch: pytest.MonkeyPatch, shown: Any, accepts_plaintext: bool, is_other_trust: bool, restarts: bool
) -> None:
    def handshake(*_: object) -> Any:
        if isinstance(shown, Exception):
            raise shown
        return shown

    monkeypatch.setattr(encryption, "fingerprint_at", handshake)
    monkeypatch.setattr(encryption, "is_redis_at", lambda *_: accepts_plaintext)
    sentinel = inventory_of("sentinel", tls="preferred").sentinels[0].model_copy(update={"certificate": "declared"})
    assert encryption.is_outdated(sentinel, is_other_trust) == restarts


def test_only_the_nodes_that_are_busy_with_handshakes_are_asked_again():
    fleet = Mock()
    fleet.each.side_effect = [{"node-1": None, "node-2": Unreachable("node-2 is busy")}, {"node-2": None}]
    encryption._all(fleet, ["node-1", "node-2"], print)
    assert [call.args[1] for call in fleet.each.call_args_list] == [["node-1", "node-2"], ["node-2"]]


def test_a_refusal_is_raised_at_once_although_another_node_is_busy():
    fleet = Mock()
    fleet.each.side_effect = [{"node-1": Unreachable("node-1 is busy"), "node-2": CheckFailed("node-2 refuses")}]
    with pytest.raises(CheckFailed, match="node-2 refuses"):
        encryption._all(fleet, ["node-1", "node-2"], print)
