"""Certificates are what strict clients accept, and are issued anew only when they have to be."""

import ssl
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest

from topologies.security.certificate_authority import expiry, issue, new_authority, outdated
from topologies.security.certificate_lifetimes import NODE_LIFE, RENEW_BEFORE_DAYS

NAMES = {"node-1": ["10.213.7.10", "127.0.0.1", "node-1", "localhost"], "node-2": ["10.213.7.58", "127.0.0.1", "node-2"]}
NOW = datetime(2026, 12, 17, 12, tzinfo=UTC)


def handshake(folder: Path, pem: str, ca: str, name: str) -> None:
    """A strict client and a server in memory; raises SSLCertVerificationError when the client refuses."""
    (folder / "node.pem").write_text(pem)
    client_context = ssl.create_default_context(cadata=ca)
    client_context.verify_flags |= ssl.VERIFY_X509_STRICT
    server_context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    server_context.load_cert_chain(folder / "node.pem")
    there, back = ssl.MemoryBIO(), ssl.MemoryBIO()
    client = client_context.wrap_bio(back, there, server_hostname=name)
    server = server_context.wrap_bio(there, back, server_side=True)
    done: set[ssl.SSLObject] = set()
    while len(done) < 2:
        for side in (client, server):
            try:
                side.do_handshake()
                done.add(side)
            except ssl.SSLWantReadError:
                continue


@pytest.mark.parametrize("name", NAMES["node-1"])
def test_a_strict_client_accepts_a_node_under_each_of_its_names(tmp_path: Path, name: str) -> None:
    authority = new_authority("shop")
    handshake(tmp_path, issue(authority, "node-1", NAMES["node-1"]), authority.certificates, name)


def test_a_client_refuses_other_names_and_other_authorities(tmp_path: Path) -> None:
    authority = new_authority("shop")
    pem = issue(authority, "node-1", NAMES["node-1"])
    with pytest.raises(ssl.SSLCertVerificationError, match="mismatch"):
        handshake(tmp_path, pem, authority.certificates, "10.213.7.58")
    with pytest.raises(ssl.SSLCertVerificationError, match=r"self-signed|unable to get"):
        handshake(tmp_path, pem, new_authority("other").certificates, "localhost")


def test_certificates_are_kept_until_they_expire_soon() -> None:
    authority = new_authority("shop", NOW)
    known = {node: issue(authority, node, names, NOW) for node, names in NAMES.items()}
    assert outdated(authority, NAMES, known, NOW + NODE_LIFE - timedelta(days=RENEW_BEFORE_DAYS, hours=1)) == []
    assert outdated(authority, NAMES, known, NOW + NODE_LIFE - timedelta(days=RENEW_BEFORE_DAYS, hours=-1)) == [
        "node-1",
        "node-2",
    ]


def test_only_nodes_with_other_names_get_another_certificate() -> None:
    authority = new_authority("shop", NOW)
    known = {node: issue(authority, node, names, NOW) for node, names in NAMES.items()}
    moved = {**NAMES, "node-2": ["192.168.1.10", *NAMES["node-2"]], "node-3": ["10.213.7.106"]}
    assert outdated(authority, moved, known, NOW) == ["node-2", "node-3"]
    assert outdated(authority, {"node-1": NAMES["node-1"]}, known, NOW) == ["node-2"]
    assert outdated(new_authority("shop", NOW), NAMES, known, NOW) == ["node-1", "node-2"]


def test_no_certificate_outlives_its_authority() -> None:
    authority = new_authority("shop", NOW - timedelta(days=3600))
    assert expiry(issue(authority, "node-1", NAMES["node-1"], NOW)) == expiry(authority.certificates)
