"""Reads what keys hold, in a form that can be compared between servers."""

import hashlib
from collections.abc import Callable, Iterator, Sequence
from typing import Any

from topologies.data.copy.key_values import LARGE_BYTES, READ_VALUES, STRING, KeyValues
from topologies.data.copy.snapshot_requirements import used_databases
from topologies.data.log_commands import Key, by_database
from topologies.data.scratch_server import ScratchConnection
from topologies.data.server_digest import DigestReader

KEYS_PER_STEP = 250
READ_BYTES = 1 << 18
"""Both limit how long one call keeps the clients of a live server waiting."""

Ask = Callable[..., Any]
State = object
"""Equal for equal values with equal expiries. None stands for a key that does not exist."""
EXPIRED: State = "expired"
"""Equals no state of a live key: whether the stack has deleted such a key or let it expire, only its log can tell."""


def read_values(ask: Ask, keys: Sequence[bytes]) -> Iterator[KeyValues]:
    while keys:
        values = KeyValues.of(keys, ask("EVAL_RO", READ_VALUES, 0, READ_BYTES, LARGE_BYTES, *keys))
        yield values
        keys = keys[len(values.keys) :]


def fingerprints(ask: Ask, keys: Sequence[bytes]) -> dict[bytes, tuple[object, ...] | None]:
    """For each key that exists, something that is equal for equal bytes and expiries; None for a large key."""
    found: dict[bytes, tuple[object, ...] | None] = {}
    for values in read_values(ask, keys):
        rows = zip(values.keys, values.values, values.expiries, values.forms, strict=True)
        found |= {key: (form, expiry, hashlib.sha256(value).digest()) for key, value, expiry, form in rows if value is not None}
        found |= dict.fromkeys(key for key, _, _ in values.large)
    return found


def surely_differ(first: tuple[object, ...] | None, second: tuple[object, ...] | None) -> bool:
    """Whether two fingerprints tell that their keys differ. Unequal DUMPs do not. Pure."""
    if first is None or second is None:
        return False
    return first != second if first[0] == STRING else first[:2] != second[:2]


def digest_of(ask: Ask, database: int, keys: Sequence[bytes]) -> object:
    """Slower than `fingerprints`, but the bytes of equal values differ with their encoding, and with the order of hash tables."""
    digest = DigestReader(ask, ()).read_keys({database: keys}).all
    ask("SELECT", database)
    return digest


def read_states(ask: Ask, database: int, keys: Sequence[bytes]) -> dict[bytes, State]:
    """The connection must be in that database."""
    states: dict[bytes, State] = dict.fromkeys(keys)
    for key, fingerprint in fingerprints(ask, keys).items():
        is_short_string = fingerprint is not None and fingerprint[0] == STRING
        states[key] = fingerprint if is_short_string else digest_of(ask, database, [key])
    return states


def take_states(session: ScratchConnection, keys: Sequence[Key]) -> dict[Key, State]:
    """The states of keys on a scratch server, which may lose them."""
    states: dict[Key, State] = {}
    for database, names in in_batches(keys):
        session.ask("SELECT", database)
        for name, state in read_states(session.ask, database, names).items():
            states[database, name] = state
            if state is None:  # A replica hides a key that has expired, but counts it until it is deleted.
                before, _, after = session.ask_all([("DBSIZE",), ("DEL", name), ("DBSIZE",)])
                if after < before:
                    states[database, name] = EXPIRED
    return states


def scan(session: ScratchConnection) -> Iterator[tuple[int, list[bytes]]]:
    """All keys of a scratch server, in batches of one database."""
    for database in sorted(used_databases(session)):
        cursor = None
        while cursor != b"0":
            _, (cursor, keys) = session.ask_all([("SELECT", database), ("SCAN", cursor or 0, "COUNT", KEYS_PER_STEP)])
            yield database, keys


def in_batches(keys: Sequence[Key]) -> Iterator[tuple[int, list[bytes]]]:
    for database, names in sorted(by_database(keys).items()):
        for start in range(0, len(names), KEYS_PER_STEP):
            yield database, names[start : start + KEYS_PER_STEP]
