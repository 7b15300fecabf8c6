"""What snapshots need of the stack that they are copied into. Everything is read from their scratch servers, beforehand."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path
from typing import Any

from redis.crc import key_slot

from topologies.data.copy.target_shards import TargetShards
from topologies.data.scratch_server import ScratchConnection
from topologies.servers.replies import data_memory_bytes, databases_with_keys, info_fields, keys_by_database
from topologies.servers.server_connection import BinaryConnection

MEASURE = (Path(__file__).parent / "measure.lua").read_bytes()
SCAN_COUNT = 2000


def server_fields(session: BinaryConnection) -> dict[str, str]:
    """The fields of INFO of a scratch server."""
    return info_fields(bytes(session.ask("INFO")).decode(errors="replace"))


def used_databases(session: ScratchConnection) -> set[int]:
    """The databases in which a snapshot has keys."""
    return {number for number in databases_with_keys(server_fields(session)) if number != session.notes_database}


def loaded_keys(session: ScratchConnection) -> int:
    """How many keys a snapshot has, with those that have expired."""
    fields = server_fields(session)
    present = sum(count for number, count in keys_by_database(fields).items() if number != session.notes_database)
    return present + int(fields["expired_keys"])


def used_slots(session: ScratchConnection) -> set[int]:
    """The hash slots in which a snapshot has keys."""
    return {key_slot(key) for _, keys in _scan(session) for key in keys}


def shared_key(session: ScratchConnection, other: ScratchConnection, slots: set[int]) -> tuple[int, bytes] | None:
    """Database and name of a key in `slots` that both snapshots have, or None."""
    for database, found in _scan(session):
        keys = [key for key in found if key_slot(key) in slots]
        if keys and other.ask_all([("SELECT", database), ("EXISTS", *keys)])[1]:
            present = other.ask_all([("EXISTS", key) for key in keys])
            if any(present):
                return database, keys[present.index(1)]
    return None


def _scan(session: ScratchConnection) -> Iterator[tuple[int, list[bytes]]]:
    """All keys in batches, each with its database."""
    for database in sorted(used_databases(session)):
        session.ask("SELECT", database)
        cursor = b"0"
        while True:
            cursor, keys = session.ask("SCAN", cursor, "COUNT", SCAN_COUNT)
            yield database, keys
            if cursor == b"0":
                break


def memory_by_target(session: ScratchConnection, shards: TargetShards) -> dict[str, float]:
    """How much memory the keys of a snapshot take on each target; measured key by key when there are several targets."""
    total = data_memory_bytes(server_fields(session))
    if not shards.owners:
        return {shards.primaries[0]: total}
    found: dict[str, float] = defaultdict(float)
    for database in used_databases(session):
        session.ask("SELECT", database)
        cursor = b"0"
        while True:
            cursor, keys, sizes = session.ask("EVAL_RO", MEASURE, 0, cursor, SCAN_COUNT)
            for key, size in zip(keys, sizes, strict=True):
                found[shards.node_of(key)] += size
            if cursor == b"0":
                break
    session.ask("SELECT", 0)
    measured = sum(found.values())
    # The tables that find the keys take memory, too. They count in proportion.
    return {name: size * max(1.0, total / measured) for name, size in found.items()} if measured else {}


def read_libraries(session: BinaryConnection) -> list[tuple[bytes, bytes, frozenset[bytes]]]:
    """Name, code and functions of each function library."""
    libraries = [_pairs(flat) for flat in session.ask("FUNCTION", "LIST", "WITHCODE")]
    return [
        (one[b"library_name"], one[b"library_code"], frozenset(_pairs(function)[b"name"] for function in one[b"functions"]))
        for one in libraries
    ]


def library_conflict(libraries: Iterable[tuple[bytes, bytes, frozenset[bytes]]]) -> str | None:
    """Why no server can hold all these libraries together; None when one can. Pure."""
    code_of: dict[bytes, bytes] = {}
    library_of: dict[bytes, bytes] = {}
    for name, code, functions in libraries:
        if code_of.setdefault(name, code) != code:
            return f"the shards of the source have different versions of function library {name.decode(errors='replace')}"
        for function in functions:
            if (other := library_of.setdefault(function, name)) != name:
                names = " and ".join(sorted(one.decode(errors="replace") for one in (name, other)))
                return f"function {function.decode(errors='replace')} is in the libraries {names} of different shards"
    return None


def _pairs(flat: Any) -> Mapping[bytes, Any]:
    return dict(zip(flat[::2], flat[1::2], strict=True))
