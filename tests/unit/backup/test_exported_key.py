"""The key that reads backups elsewhere: opened by its passphrase alone, and never in the place of another one by mistake."""

from pathlib import Path

import pytest

from topologies.backup.job.job_context import JobContext
from topologies.backup.job.main import do_secret
from topologies.backup.job.protocol import ExportKey, ImportKey, JobSetup, StoreSecret
from topologies.backup.repository.exported_key import export_key, import_key
from topologies.backup.repository.home import BackupHome
from topologies.errors import InvalidInput, Unreachable
from topologies.spec.fields.backup import BackupSettings

PHRASE = "correct horse battery"


def session(folder: Path) -> JobContext:
    folder.mkdir(exist_ok=True)
    return JobContext(
        JobSetup.model_validate({"stack": "shop", "settings": BackupSettings().model_dump(mode="json")}),
        BackupHome(folder),
        lambda _: None,
    )


@pytest.fixture
def exported(tmp_path: Path) -> str:
    one = session(tmp_path / "first")
    one.home.store_secret("password", "the password")
    one.home.store_secret("AWS_SECRET_ACCESS_KEY", "the key")
    one.home.store_secret("SSH_KEY", "several\nlines")
    return export_key(one, ExportKey(PHRASE))


@pytest.mark.parametrize("as_piped", ["\ufeff{}", "{}\r", "\ufeff{}\r"])
def test_a_key_of_an_earlier_release_opens_without_the_mark_of_its_passphrase_file(as_piped, tmp_path):
    one, other = session(tmp_path / "first"), session(tmp_path / "second")
    one.home.store_secret("password", "the password")
    import_key(other, ImportKey(export_key(one, ExportKey(as_piped.format(PHRASE))), PHRASE, replace=False))
    assert other.home.password() == "the password"


def test_a_key_brings_all_secrets_to_another_machine_and_shows_none_of_them(exported: str, tmp_path: Path) -> None:
    other = session(tmp_path / "second")
    assert import_key(other, ImportKey(exported, PHRASE, replace=False)).stack == "shop"
    assert other.home.password_file.read_text() == "the password"
    assert other.home.secrets() == {"AWS_SECRET_ACCESS_KEY": "the key"}
    assert (tmp_path / "second" / "ssh_key").read_text() == "several\nlines\n"
    assert (tmp_path / "second" / "ssh_key").stat().st_mode & 0o077 == 0
    assert other.home.password_file.stat().st_mode & 0o077 == 0
    assert "password" not in exported


@pytest.mark.parametrize(
    "damage", [lambda key: key[:-8], lambda key: key.replace(key[40:44], "AAAA"), lambda key: f"no key {len(key)}"]
)
def test_a_wrong_passphrase_and_a_damaged_key_are_told_as_such(exported: str, tmp_path: Path, damage: object) -> None:
    other = session(tmp_path / "second")
    with pytest.raises(InvalidInput, match="cannot be opened"):
        import_key(other, ImportKey(exported, "another phrase", replace=False))
    with pytest.raises(InvalidInput, match=r"cannot be opened|damaged"):
        import_key(other, ImportKey(damage(exported), PHRASE, replace=False))  # type: ignore[operator]
    assert not other.home.password_file.exists()


def test_another_password_in_place_is_kept_unless_it_was_given_up(exported: str, tmp_path: Path) -> None:
    other = session(tmp_path / "second")
    other.home.store_secret("password", "mine")
    with pytest.raises(InvalidInput, match="another repository password already"):
        import_key(other, ImportKey(exported, PHRASE, replace=False))
    assert other.home.password_file.read_text() == "mine"
    import_key(other, ImportKey(exported, PHRASE, replace=True))
    assert other.home.password_file.read_text() == "the password"


def test_a_password_that_is_replaced_is_kept_and_exported(tmp_path: Path) -> None:
    """`secret password` for another repository destroyed the only key to all backups in the former one."""
    one, other = session(tmp_path / "first"), session(tmp_path / "second")
    with one.home.ensured_password():
        generated = one.home.password()
    for value, is_replaced in (("second", True), ("second\n", False), ("third", True), ("second", True), ("third", True)):
        assert do_secret(one, StoreSecret("password", value)) is is_replaced
    former = {"password.former-1": generated, "password.former-2": "second", "password.former-3": "third"}
    assert one.home.former_passwords() == former
    assert all((one.home.folder / name).stat().st_mode & 0o077 == 0 for name in former)
    (one.home.folder / "password.former-1").unlink()
    other.home.store_secret("password", "mine")
    import_key(other, ImportKey(export_key(one, ExportKey(PHRASE)), PHRASE, replace=True))
    assert other.home.password() == "third"
    assert set(other.home.former_passwords().values()) == {"mine", "second", "third"}
    one.home.store_secret("password", "fourth")
    one.home.store_secret("password", "fifth")
    assert set(one.home.former_passwords().values()) == {"second", "third", "fourth"}, "none is overwritten"


def test_nothing_is_exported_before_there_is_a_password_or_under_a_short_phrase(tmp_path: Path) -> None:
    one = session(tmp_path / "first")
    with pytest.raises(Unreachable, match="no backup yet"):
        export_key(one, ExportKey(PHRASE))
    one.home.store_secret("password", "the password")
    with pytest.raises(InvalidInput, match="fewer than 12"):
        export_key(one, ExportKey("short"))


def test_a_key_that_was_exported_before_a_secret_changed_is_no_key_any_more(tmp_path: Path) -> None:
    one = session(tmp_path / "first")
    one.home.store_secret("password", "the password")
    export_key(one, ExportKey(PHRASE))
    for value, is_kept in (("the password", True), ("another one", False)):
        do_secret(one, StoreSecret("password", value))
        assert bool(one.home.status()["exported"]) is is_kept


@pytest.mark.parametrize(
    ("name", "value"), [("password", " \n"), ("password", "two\nlines"), ("PATH", "/opt/mine"), ("SSH_KEY", " \n")]
)
def test_secrets_that_nobody_would_read_are_refused(tmp_path: Path, name: str, value: str) -> None:
    with pytest.raises(InvalidInput):
        session(tmp_path / "first").home.store_secret(name, value)
