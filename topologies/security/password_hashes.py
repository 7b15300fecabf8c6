"""Hashes of passwords: as servers keep them, and as the inventory may show them. Pure.

The inventory is not secret, and lists the hashes of old passwords. Nobody finds a generated password from its hash, but one that
a person chose can be found by trying. Its hash is therefore listed as `GENERATION:HEX`, XORed with a key that is derived from
the password of `admin`.
"""

import hashlib
import hmac
from collections.abc import Iterable

KEY_USER = "admin"


def password_hash(password: str) -> str:
    """The SHA-256 hash by which servers know a password."""
    return hashlib.sha256(password.encode()).hexdigest()


def masked_hash(password: str, user: str, generation: int, key: str) -> str:
    """The hash of an own password as the inventory lists it. `key` is the password of KEY_USER."""
    return _toggled(f"{generation}:{password_hash(password)}", user, key)


def server_hashes(listed: Iterable[str], user: str, key: str) -> list[str]:
    """The hashes in an inventory as servers know them."""
    return [_toggled(entry, user, key).rpartition(":")[2] for entry in listed]


def with_other_key(listed: Iterable[str], user: str, old_key: str, new_key: str) -> list[str]:
    """The hashes in an inventory after the password of KEY_USER has changed."""
    return [_toggled(_toggled(entry, user, old_key), user, new_key) for entry in listed]


def _toggled(entry: str, user: str, key: str) -> str:
    """Mask the hash in `GENERATION:HEX`, or unmask it. A plain hash stays as it is."""
    generation, _, digest = entry.rpartition(":")
    if not generation:
        return entry
    mask = hmac.digest(key.encode(), f"{user} {generation}".encode(), "sha256")
    return f"{generation}:{int(digest, 16) ^ int.from_bytes(mask):064x}"
