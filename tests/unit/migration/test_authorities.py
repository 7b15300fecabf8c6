"""Which CAs a login trusts, and for which of them a name check may be left out."""

import ssl
from pathlib import Path

import certifi
import pytest

from topologies.errors import InvalidInput, UsageError
from topologies.migration.authorities import CERTIFICATE
from topologies.migration.source_login import LoginFiles
from topologies.scripting import read_address
from topologies.security.certificate_authority import new_authority
from topologies.servers.connect import ANY_NAME

URL = "rediss://cache.test:6379"
BUNDLE = Path(certifi.where()).read_text(encoding="utf-8")
PUBLIC = CERTIFICATE.search(BUNDLE)[0] + "\n"
PRIVATE = new_authority("company").certificates


@pytest.fixture
def system(tmp_path, monkeypatch):
    """The folder of an OpenSSL that has no certificates yet."""
    paths = ssl.DefaultVerifyPaths(None, None, "SSL_CERT_FILE", f"{tmp_path}/cert.pem", "SSL_CERT_DIR", f"{tmp_path}/certs")
    monkeypatch.setattr(ssl, "get_default_verify_paths", lambda: paths)
    monkeypatch.delenv("SSL_CERT_DIR", raising=False)
    (tmp_path / "certs").mkdir()
    return tmp_path


def address_with(ca=None, *, checks_hostname=True):
    return read_address(URL, LoginFiles(None, ca, None, None, checks_hostname))


def test_the_certificates_of_the_system_come_from_its_file_and_its_folder(system):
    with pytest.raises(InvalidInput):
        address_with()
    (system / "certs/0a1b2c3d.0").write_text(PUBLIC)
    (system / "certs/0a1b2c3e.0").symlink_to("removed.pem")
    (system / "certs/not-trusted.pem").write_text(PRIVATE)
    assert address_with().ca == PUBLIC
    (system / "cert.pem").write_text(PRIVATE + PUBLIC)
    assert address_with().ca == PRIVATE + PUBLIC
    assert not address_with().is_private_ca


def test_the_variable_may_name_several_folders(system, monkeypatch):
    (system / "0a1b2c3d.0").write_text(PRIVATE)
    (system / "certs/0a1b2c3d.0").write_text(PUBLIC)
    monkeypatch.setenv("SSL_CERT_DIR", f"{system}:{system}/missing:{system}/certs")
    assert address_with().ca == PRIVATE + PUBLIC


@pytest.mark.parametrize("ca", [BUNDLE, PUBLIC, PRIVATE + PUBLIC], ids=["bundle", "one root", "mixed"])
def test_names_are_always_checked_for_a_public_ca(tmp_path, ca):
    (tmp_path / "ca.pem").write_text(ca, encoding="utf-8")
    address = address_with(tmp_path / "ca.pem")
    assert address.tls_for("node.test").name == "node.test"
    assert address.tls_for("10.0.0.1").name == "cache.test"
    with pytest.raises(UsageError):
        address_with(tmp_path / "ca.pem", checks_hostname=False)


def test_a_private_ca_stays_private_if_the_system_trusts_it(system):
    (system / "cert.pem").write_text(PRIVATE)
    assert address_with(system / "cert.pem").tls_for("10.0.0.1").name == ANY_NAME
    assert address_with(system / "cert.pem").tls_for("cache.test").name == "cache.test"
    assert address_with(system / "cert.pem", checks_hostname=False).tls_for("cache.test").name == ANY_NAME
    with pytest.raises(UsageError):
        address_with(checks_hostname=False)
