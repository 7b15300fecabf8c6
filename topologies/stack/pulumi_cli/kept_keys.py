"""Keeps the keys that were derived from this machine's generated passphrase, in a folder beside it.

Deriving is slow so that a passphrase cannot be guessed, which 256 random bits rule out anyway. Each key is encrypted with the
passphrase, so it is of no use without that.
"""

import hashlib
import logging
import secrets
from pathlib import Path

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from topologies.stack.pulumi_cli.passphrase import default_file
from topologies.util.drafts import write_whole

MOST_KEYS = 200
"""Each stack has a key. The oldest are removed, and derived again if their stack still exists."""
NONCE_BYTES = 12

log = logging.getLogger(__name__)


def folder() -> Path:
    return default_file().with_name("derived-keys")


def kept_key(passphrase: bytes, salt: str) -> bytes | None:
    """None if there is none, or if it is damaged or belongs to another passphrase."""
    try:
        stored = bytes.fromhex(_file(salt).read_text())
        return _cipher(passphrase).decrypt(stored[:NONCE_BYTES], stored[NONCE_BYTES:], salt.encode())
    except OSError, ValueError, InvalidTag:
        return None


def keep_key(passphrase: bytes, salt: str, key: bytes) -> None:
    nonce = secrets.token_bytes(NONCE_BYTES)
    stored = nonce + _cipher(passphrase).encrypt(nonce, key, salt.encode())
    try:
        folder().mkdir(mode=0o700, exist_ok=True)
        write_whole(_file(salt), stored.hex(), mode=0o600)
        oldest_first = sorted(folder().iterdir(), key=lambda file: file.stat().st_mtime)
        for file in oldest_first[:-MOST_KEYS]:
            file.unlink()
    except OSError as error:  # the next command derives it again
        log.debug("the derived key was not kept: %s", error)


def _file(salt: str) -> Path:
    return folder() / hashlib.sha256(salt.encode()).hexdigest()


def _cipher(passphrase: bytes) -> AESGCM:
    return AESGCM(bytes.fromhex(passphrase.decode()))
