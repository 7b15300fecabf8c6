"""A Docker certificate that is refused gets the remedy for its cause."""

import ssl

import pytest

from topologies.docker.engine.docker_client import docker_client
from topologies.errors import Unreachable


@pytest.mark.parametrize(
    ("reason", "remedy"),
    [
        ("Missing Authority Key Identifier", "issue the certificates again"),
        ("unable to get local issuer certificate", "DOCKER_CERT_PATH must have the ca.pem"),
    ],
)
def test_a_refused_certificate_gets_the_reason_of_openssl(monkeypatch: pytest.MonkeyPatch, reason: str, remedy: str) -> None:
    def refuse(_address: str) -> None:
        raise ssl.SSLCertVerificationError(
            1, f"[SSL: CERTIFICATE_VERIFY_FAILED] certificate verify failed: {reason} (_ssl.c:1032)"
        )

    monkeypatch.setattr("topologies.docker.engine.docker_client._require_listener", refuse)
    with pytest.raises(Unreachable, match=rf"was not accepted \({reason}\): {remedy}"):
        docker_client("tcp://127.0.0.1:2376")
