"""Files that users name give the same result, whichever editor or shell has written them."""

import io
import json
import sys

import pytest

from tests.unit.backup.test_private_ca import CERTIFICATE
from tests.unit.security.company import issued
from topologies.commands.backup import passphrase
from topologies.commands.drill import read_origin
from topologies.drills.catalogue_files import CATALOGUE
from topologies.drills.definition import find, read
from topologies.errors import InvalidInput
from topologies.migration.source import SourceAddress
from topologies.migration.source_login import LoginFiles, read_login
from topologies.operations.standby.source import read_source
from topologies.security.ca_folder import read_ca_folder
from topologies.spec.fields.backup import BackupSettings
from topologies.spec.fields.standby import StandbyOf
from topologies.stack.program_state import read_outputs
from topologies.util.user_files import read_pem, read_piped_text, read_user_text

BUNDLE = f"# Főtanúsítvány\n{CERTIFICATE}"


@pytest.fixture(params=[("utf-8", "\n"), ("utf-8-sig", "\r\n")], ids=["unix", "notepad"])
def saved(request, tmp_path):
    encoding, newline = request.param

    def save(name, text):
        (tmp_path / name).write_text(text, encoding=encoding, newline=newline)
        return tmp_path / name

    return save


def test_the_login_of_a_standby(saved, tmp_path):
    files = {"ca_file": saved("ca", BUNDLE).name, "password_file": saved("password", "sécret\n").name}
    source = read_source(StandbyOf(stack="main", addresses=["site:1"], **files), tmp_path)
    assert source.password == "sécret"
    assert source.ca.endswith(CERTIFICATE.strip())


def test_the_login_of_a_migration(saved):
    files = LoginFiles(password=saved("password", "sécret\n"), authority=saved("ca", BUNDLE), certificate=None, key=None)
    login = read_login(SourceAddress.parse("rediss://source:6379"), files)
    assert login.password == "sécret"
    assert login.ca.endswith(CERTIFICATE)


def test_the_authority_of_a_backup_repository(saved):
    assert BackupSettings(ca=str(saved("ca", BUNDLE))).ca.endswith(CERTIFICATE)


def test_the_authority_of_a_stack(saved, tmp_path):
    root = issued("Root")
    saved("ca.crt", root.pem)
    saved("ca.key", root.key_pem()).chmod(0o600)
    assert read_ca_folder(tmp_path, {"node-1": ["127.0.0.1"]}).authority.certificates == root.pem


def pipe(monkeypatch, content):
    monkeypatch.setattr(sys, "stdin", io.TextIOWrapper(io.BytesIO(content), encoding="utf-8", newline="\n"))


def test_a_piped_secret(saved, monkeypatch):
    pipe(monkeypatch, saved("key", "first líne\nsecond\n").read_bytes())
    assert read_piped_text() == "first líne\nsecond\n"


def test_a_piped_passphrase(saved, monkeypatch):
    pipe(monkeypatch, saved("phrase", " correct hörse \nanother line\n").read_bytes())
    assert passphrase(twice=True) == " correct hörse "


def test_piped_bytes_that_are_no_text_are_refused(monkeypatch):
    pipe(monkeypatch, b"\xe9\n")
    with pytest.raises(InvalidInput, match="standard input is not UTF-8 text"):
        read_piped_text()


def test_saved_outputs(saved):
    outputs = {"inventory": {"stack": "shop"}, "credentials": {"app": "secret"}}
    assert read_outputs(saved("outputs.json", json.dumps(outputs, indent=2))) == {"shop": outputs}


def test_the_url_of_an_origin(saved):
    assert read_origin(saved("url", "postgresql://app:secret@db/shop\n")) == "postgresql://app:secret@db/shop"


def test_a_drill(saved):
    assert read(saved("switchover.yaml", (CATALOGUE / "switchover.yaml").read_text())) == find("switchover")


def test_a_drill_that_is_no_text_is_refused(tmp_path):
    (tmp_path / "mine.yaml").write_bytes(b"title: \xe9")
    with pytest.raises(InvalidInput, match="is not UTF-8 text"):
        read(tmp_path / "mine.yaml")


@pytest.mark.parametrize("reader", [read_user_text, read_pem])
@pytest.mark.parametrize("encoding", ["utf-16", "utf-16-le", "utf-32"])
def test_another_encoding_is_named_and_never_misread(tmp_path, reader, encoding):
    (file := tmp_path / "password").write_text("secret", encoding=encoding)
    with pytest.raises(InvalidInput) as refusal:
        reader(file)
    assert str(refusal.value) == f"{file} is not UTF-8 text; save it as UTF-8"


def test_a_file_may_reach_its_limit(tmp_path):
    (file := tmp_path / "text").write_text("x" * 1024)
    assert len(read_user_text(file, limit=1024)) == 1024
    with pytest.raises(InvalidInput, match="larger than the limit of 1023 B"):
        read_user_text(file, limit=1023)
