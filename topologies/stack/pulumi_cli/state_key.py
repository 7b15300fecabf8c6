"""Derives the key of a state's secrets from its passphrase, as Pulumi does."""

from base64 import b64decode
from collections.abc import Callable
from functools import cache
from threading import Lock

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.pbkdf2 import PBKDF2HMAC

from topologies.stack.pulumi_cli.kept_keys import keep_key, kept_key
from topologies.stack.pulumi_cli.passphrase import is_generated

KEY_BYTES, KEY_ITERATIONS = 32, 1_000_000
_deriving = Lock()


@cache
def _cipher(passphrase: bytes, salt: str) -> AESGCM:
    """The key of a user's own passphrase stays in memory."""
    if not is_generated(passphrase):
        return AESGCM(_derive(passphrase, salt))
    key = kept_key(passphrase, salt)
    if key is None:
        key = _derive(passphrase, salt)
        keep_key(passphrase, salt, key)
    return AESGCM(key)


def _derive(passphrase: bytes, salt: str) -> bytes:
    return PBKDF2HMAC(SHA256(), KEY_BYTES, b64decode(salt), KEY_ITERATIONS).derive(passphrase)


def decrypter(passphrase: bytes, salt: str) -> Callable[[str], str]:
    """Return a function that decrypts a secret, or raises ValueError. Deriving a key is slow on purpose, so it happens once."""
    with _deriving:
        cipher = _cipher(passphrase, salt)

    def decrypt(text: str) -> str:
        _version, nonce, ciphertext = text.split(":")
        try:
            return cipher.decrypt(b64decode(nonce), b64decode(ciphertext), None).decode()
        except InvalidTag:
            raise ValueError("the passphrase is wrong, or the secret is damaged") from None

    return decrypt
