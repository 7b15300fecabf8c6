"""Derives the key of a state's secrets from its passphrase, as Pulumi does. The key stays in memory."""

from base64 import b64decode
from collections.abc import Callable
from functools import cache
from threading import Lock

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM
from cryptography.hazmat.primitives.hashes import SHA256
from cryptography.hazmat.primitives.kdf.pbkdf2 import PBKDF2HMAC

KEY_BYTES, KEY_ITERATIONS = 32, 1_000_000
_deriving = Lock()


@cache
def _cipher(passphrase: bytes, salt: str) -> AESGCM:
    return AESGCM(PBKDF2HMAC(SHA256(), KEY_BYTES, b64decode(salt), KEY_ITERATIONS).derive(passphrase))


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
