"""Encryption"""

import ssl
import time
from typing import Any

import pytest

from topologies.remedies import Remedy
from topologies.security.certificate_authority import new_authority
from topologies.security.certificate_lifetimes import alarm_time
from topologies.servers.connect import is_redis_at
from topologies.servers.node_connections import endpoint, plain_endpoint
from topologies.servers.tls_handshake import certificate_of
from topologies.verify.subject import Subject

SECONDS = 2.0


def certificate(node: Subject, name: str) -> dict[str, Any]:
    """The certificate that the node shows to a client who expects `name`; raises SSLError when it does not fit."""
    return certificate_of(endpoint(node.entry), node.access.inventory.ca, name)


def test_plaintext_is_accepted_only_where_it_is_declared(node: Subject) -> None:
    assert is_redis_at(plain_endpoint(node.entry), SECONDS) == bool(node.entry.plain_port)


def test_the_certificate_is_valid_for_every_name_under_which_clients_reach_the_node(node: Subject) -> None:
    # Certificates from elsewhere need no names: stacks announce addresses.
    names = () if node.access.inventory.declared.tls.ca else (node.name, node.entry.container)
    for name in (node.entry.address, node.entry.host, *names, *filter(None, [node.access.inventory.announced_name])):
        assert certificate(node, name)["subjectAltName"]


def test_a_client_who_expects_another_name_refuses_the_certificate(node: Subject) -> None:
    with pytest.raises(ssl.SSLCertVerificationError):
        certificate(node, "example.com")


def test_a_client_who_trusts_other_authorities_refuses_the_certificate(node: Subject) -> None:
    with pytest.raises(ssl.SSLCertVerificationError):
        certificate_of(endpoint(node.entry), new_authority("other").certificates, node.entry.host)


def test_the_certificate_does_not_expire_soon(node: Subject) -> None:
    shown = certificate(node, node.entry.host)
    begins, expires = (ssl.cert_time_to_seconds(shown[name]) for name in ("notBefore", "notAfter"))
    assert time.time() < alarm_time(begins, expires), f"it expires on {shown['notAfter']}; `{Remedy.UP().command()}` renews it"
