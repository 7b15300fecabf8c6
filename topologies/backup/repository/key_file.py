"""Writes a key file of restic that opens at once, for a password that cannot be guessed.

restic tunes scrypt to about half a second, pays that at each start, and has no option for it. The cost is a field of the key
file, so any restic reads this one. Format: https://restic.readthedocs.io/en/stable/100_references.html#keys-encryption-and-mac.

The client image has no Python library for AES. OpenSSL is called as a library, because its command takes keys as arguments.
"""

import ctypes
import hashlib
import json
import secrets
from base64 import b64encode
from datetime import UTC, datetime
from functools import cache
from typing import Any

from topologies.errors import ToolkitError

SCRYPT = {"N": 128, "r": 1, "p": 1}
SALT_BYTES = 64
BLOCK_BYTES = 16


def key_file(master_key: str, password: str, host: str) -> str:
    """The content of a file for the folder `keys`. `master_key` is what `restic cat masterkey` prints."""
    salt = secrets.token_bytes(SALT_BYTES)
    derived = hashlib.scrypt(password.encode(), salt=salt, n=SCRYPT["N"], r=SCRYPT["r"], p=SCRYPT["p"], dklen=64)
    encryption_key, mac_key, mac_factor = derived[:32], derived[32:48], derived[48:]
    nonce = secrets.token_bytes(BLOCK_BYTES)
    ciphertext = _aes_ctr(encryption_key, nonce, master_key.encode())
    encrypted_nonce = _aes_ctr(mac_key, nonce, bytes(BLOCK_BYTES))  # the first block of the key stream
    mac = _poly1305(mac_factor + encrypted_nonce, ciphertext)
    origin = {"created": datetime.now(UTC).isoformat(), "username": "root", "hostname": host}
    data = b64encode(nonce + ciphertext + mac).decode()
    return json.dumps({**origin, "kdf": "scrypt", **SCRYPT, "salt": b64encode(salt).decode(), "data": data})


@cache
def _openssl() -> Any:
    library = ctypes.CDLL("libcrypto.so.3")
    for function in (library.EVP_CIPHER_CTX_new, library.EVP_get_cipherbyname, library.EVP_Q_mac):
        function.restype = ctypes.c_void_p
    return library


def _aes_ctr(key: bytes, counter: bytes, data: bytes) -> bytes:
    openssl = _openssl()
    cipher = ctypes.c_void_p(openssl.EVP_get_cipherbyname(b"aes-%d-ctr" % (len(key) * 8)))
    context = ctypes.c_void_p(openssl.EVP_CIPHER_CTX_new())
    result = ctypes.create_string_buffer(len(data))
    try:
        _require(openssl.EVP_EncryptInit_ex(context, cipher, None, key, counter))
        _require(openssl.EVP_EncryptUpdate(context, result, ctypes.byref(ctypes.c_int()), data, len(data)))
    finally:
        openssl.EVP_CIPHER_CTX_free(context)
    return result.raw


def _poly1305(key: bytes, data: bytes) -> bytes:
    result = ctypes.create_string_buffer(BLOCK_BYTES)
    buffers = []
    for buffer in (key, data, result):
        buffers += [buffer, ctypes.c_size_t(len(buffer))]
    _require(_openssl().EVP_Q_mac(None, b"POLY1305", None, None, None, *buffers, None))
    return result.raw


def _require(outcome: int | None) -> None:
    if not outcome:
        raise ToolkitError("OpenSSL could not encrypt the key of the repository")
