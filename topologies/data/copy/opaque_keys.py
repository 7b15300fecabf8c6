"""Keys of types that only their module understands. They travel by DUMP and RESTORE, which is tried beforehand."""

from collections import Counter
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, closing

from topologies.data.copy.snapshot_requirements import used_databases
from topologies.data.scratch_server import DUMP_SECONDS, ScratchConnection, ScratchServer, scratch_server
from topologies.errors import CheckFailed
from topologies.servers.resp import restore_command
from topologies.servers.server_connection import Refused
from topologies.spec.modules import time_series
from topologies.spec.modules.known import READ_TYPES
from topologies.stack.inventory import Inventory

READABLE_TYPES = (b"string", b"list", b"set", b"zset", b"hash", b"stream", b"vectorset", b"array")
"""The types whose elements digest.lua reads."""
FIND = b"""
local readable, step, found = {none = true}, redis.call('SCAN', ARGV[1], 'COUNT', 2000), {}
for i = 2, #ARGV do readable[ARGV[i]] = true end
for _, key in ipairs(step[2]) do
  if not readable[redis.call('TYPE', key)['ok']] then found[#found + 1] = key end
end
return {step[1], found}
"""
BATCH_BYTES, MOST_KEYS = 8 << 20, 500
BY_FILES = "restore a backup into a stack with the same shards, which loads its files as they are"
VERSION_AND_CHECKSUM = 10
"""Bytes at the end of a DUMP."""


def opaque_keys(session: ScratchConnection) -> Iterator[tuple[int, list[bytes]]]:
    """All opaque keys in batches, each with its database, which is selected meanwhile."""
    for database in sorted(used_databases(session)):
        session.ask("SELECT", database)
        cursor = None
        while cursor != b"0":
            cursor, keys = session.ask("EVAL_RO", FIND, 0, cursor or 0, *READABLE_TYPES)
            if keys:
                yield database, keys


def require_faithful_copies(inventory: Inventory, sources: Sequence[ScratchServer]) -> None:
    """Copy each opaque key to a server like the stack's. Raises CheckFailed for one that it refuses or changes, and
    for compaction rules that it cannot keep."""
    with ExitStack() as resources:
        trial: ScratchConnection | None = None
        for source in sources:
            with closing(source.connect(DUMP_SECONDS)) as session:
                has_series = time_series.has_time_series(session.ask)
                for _, keys in opaque_keys(session):
                    if trial is None:
                        server = resources.enter_context(scratch_server(inventory.stack, "trial", inventory.temporary_engine))
                        trial = resources.enter_context(closing(server.connect(DUMP_SECONDS)))
                    for dumps in _read_dumps(session, keys):
                        _try_copies(session, trial, dumps, inventory.stack)
                    if has_series and (families := time_series.families_of(session.ask, keys)):
                        _require_rules_fit(inventory, families, trial)


def _require_rules_fit(inventory: Inventory, families: Sequence[time_series.Family], trial: ScratchConnection) -> None:
    if inventory.topology == "cluster" and (problem := time_series.slot_problem(families)):
        raise CheckFailed(f"{problem}. Nothing was changed")
    if not time_series.keeps_rules(trial.ask):
        raise CheckFailed(
            f"time series have compaction rules, and the TimeSeries of stack {inventory.stack} leaves those out of DUMP. Nothing "
            f"was changed; {BY_FILES}"
        )


def _read_dumps(session: ScratchConnection, keys: Sequence[bytes]) -> Iterator[dict[bytes, bytes]]:
    """The keys that still exist, in batches that take little memory."""
    sizes = session.ask_all([("MEMORY", "USAGE", key) for key in keys])
    step = max(1, min(MOST_KEYS, BATCH_BYTES // max(size or 1 for size in sizes)))
    for start in range(0, len(keys), step):
        names = keys[start : start + step]
        yield {name: dump for name, dump in zip(names, _dump_uncompressed(session, names), strict=True) if dump}


def _dump_uncompressed(session: ScratchConnection, keys: Sequence[bytes]) -> list[bytes]:
    compression = ("CONFIG", "SET", "rdbcompression")
    return session.ask_all([(*compression, "no"), *(("DUMP", key) for key in keys), (*compression, "yes")])[1:-1]


def _try_copies(session: ScratchConnection, trial: ScratchConnection, dumps: dict[bytes, bytes], stack: str) -> None:
    def describe(key: bytes) -> str:
        return f"key {repr(key[:100])[1:]} has the type {session.ask('TYPE', key).decode(errors='replace')} of a module"

    for key, dump in dumps.items():
        trial.send(*restore_command(key, dump, 0))
    for key in dumps:
        try:
            trial.receive()
        except Refused as error:
            raise CheckFailed(
                f"{describe(key)}, and stack {stack} cannot load it ({error}). Nothing was changed; give the stack that module "
                "in engine.modules, and an engine as new as the source's"
            ) from None
    for (key, dump), copy in zip(dumps.items(), _dump_uncompressed(trial, list(dumps)), strict=True):
        if not has_same_content(dump, copy or b"") and session.ask("TYPE", key) not in (*READ_TYPES, b"none"):
            raise CheckFailed(
                f"{describe(key)}, which changes it when it is copied with DUMP and RESTORE. Nothing was changed; {BY_FILES}"
            )
    trial.ask("FLUSHALL")


def has_same_content(dump: bytes, copy: bytes) -> bool:
    """Whether two uncompressed DUMPs differ at most in order, as the entries of a hash table do on another server. Pure."""
    first, second = dump[:-VERSION_AND_CHECKSUM], copy[:-VERSION_AND_CHECKSUM]
    return first == second or Counter(first) == Counter(second)
