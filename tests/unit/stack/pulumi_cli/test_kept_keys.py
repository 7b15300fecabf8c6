"""The key of the generated passphrase is derived once; that of any other passphrase never reaches the disk."""

import stat
from base64 import b64encode

import pytest
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from topologies.stack.pulumi_cli import kept_keys, passphrase, state_key

GENERATED = b"5e" * 32
SALT = b64encode(b"salt").decode()


@pytest.fixture(autouse=True)
def derivations(tmp_path, monkeypatch):
    monkeypatch.setattr(passphrase, "state_folder", lambda: tmp_path)
    monkeypatch.setattr(state_key, "KEY_ITERATIONS", 1)
    passphrase.default_file().write_bytes(GENERATED)
    derive, calls = state_key._derive, []
    monkeypatch.setattr(state_key, "_derive", lambda *arguments: calls.append(arguments) or derive(*arguments))
    yield calls
    state_key._cipher.cache_clear()


def key_of(words, salt=SALT):
    return state_key.PBKDF2HMAC(state_key.SHA256(), 32, state_key.b64decode(salt), 1).derive(words)


def open_in_new_process(words, made_with=None, salt=SALT):
    nonce = bytes(12)
    secret = AESGCM(key_of(made_with or words, salt)).encrypt(nonce, b"s3cret", None)
    state_key._cipher.cache_clear()
    return state_key.decrypter(words, salt)(f"v1:{b64encode(nonce).decode()}:{b64encode(secret).decode()}")


def test_it_is_derived_once_and_kept_privately_and_encrypted(derivations):
    assert open_in_new_process(GENERATED) == open_in_new_process(GENERATED) == "s3cret"
    assert len(derivations) == 1
    (file,) = kept_keys.folder().iterdir()
    assert [stat.S_IMODE(path.stat().st_mode) for path in (file.parent, file)] == [0o700, 0o600]
    assert key_of(GENERATED).hex() not in file.read_text()


@pytest.mark.parametrize(("words", "in_default_file"), [(b"open sesame", False), (b"open sesame", True), (b"ab" * 32, False)])
def test_nothing_is_kept_for_a_passphrase_of_the_user(words, in_default_file):
    if in_default_file:
        passphrase.default_file().write_bytes(words)
    assert open_in_new_process(words) == "s3cret"
    assert not kept_keys.folder().exists()


def test_a_kept_key_does_not_open_the_state_for_another_passphrase():
    open_in_new_process(GENERATED)
    other = b"77" * 32
    passphrase.default_file().write_bytes(other)
    with pytest.raises(ValueError, match="passphrase is wrong"):
        open_in_new_process(other, made_with=GENERATED)
    passphrase.default_file().write_bytes(GENERATED)
    assert open_in_new_process(GENERATED) == "s3cret"


@pytest.mark.parametrize("damage", [b"", b"00" * 60, b"\xff"])
def test_a_damaged_key_is_replaced(derivations, damage):
    open_in_new_process(GENERATED)
    next(kept_keys.folder().iterdir()).write_bytes(damage)
    assert open_in_new_process(GENERATED) == open_in_new_process(GENERATED) == "s3cret"
    assert len(derivations) == 2


def test_a_folder_that_cannot_be_written_only_costs_time():
    kept_keys.folder().write_text("no folder")
    assert open_in_new_process(GENERATED) == "s3cret"


def test_the_number_of_keys_is_bounded(monkeypatch):
    monkeypatch.setattr(kept_keys, "MOST_KEYS", 2)
    for number in range(4):
        open_in_new_process(GENERATED, salt=b64encode(bytes([number])).decode())
    assert len(list(kept_keys.folder().iterdir())) == 2
