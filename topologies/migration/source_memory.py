"""Room in the source for the data that `migrate back` copies there.

A full cache would evict keys during that copy, and then fail the comparison. So its limit is raised meanwhile.
"""

import math
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import replace

from topologies.errors import CheckFailed
from topologies.migration.record import Record, write_record
from topologies.migration.source import Source
from topologies.migration.source_server import SourceConnection
from topologies.servers.capacity import Capacity
from topologies.servers.replies import data_memory_bytes
from topologies.servers.server_connection import Refused
from topologies.stack.inventory import evicts_any_key
from topologies.util.byte_sizes import MIB
from topologies.util.progress import Report

MOST_WITH_CONSENT = 1.5
"""Multiple of its limit that a cache may be sent. How much memory its machine has is not known."""


def raised(limit: int) -> int:
    """The odd byte tells this limit from one that a person has doubled."""
    return 2 * limit + 1


def require_room(stack: Source, source: Source, record: Record, may_evict: bool) -> dict[str, int]:
    """Raise CheckFailed unless the stack's data fits into the source. Returns the limits to raise, by server."""
    share = sum(map(data_memory_bytes, _primaries_info(stack).values())) / len(source.primaries)
    limits = {}
    for name, fields in _primaries_info(source).items():
        limit, policy = _own_limit(name, fields, record), fields.get("maxmemory_policy", "noeviction")
        backlog = int(fields.get("repl_backlog_size", 0)) if fields.get("repl_backlog_active") == "1" else 0
        with_consent = int(limit * MOST_WITH_CONSENT) if evicts_any_key(policy) else limit
        capacity = Capacity(0, with_consent if may_evict else limit, backlog, with_consent_bytes=with_consent)
        if capacity.memory_problem(share):
            problem = replace(capacity, maxmemory_bytes=limit).memory_problem(share)
            enough = math.ceil(2 * (share + backlog) / MIB)
            raise CheckFailed(
                f"{name} {problem}. Nothing was changed. To make room, send `CONFIG SET maxmemory {enough}mb` to each server of "
                "the source, and run the same command again"
            )
        if policy != "noeviction" and 0 < limit < 2 * (share + backlog):
            limits[name] = limit
    return limits


@contextmanager
def raised_limits(stack: str, record: Record, limits: Mapping[str, int], say: Report) -> Iterator[Record]:
    """Raise these limits for a while. Yields the record, from which `restore_limits` undoes that after a kill."""
    record = replace(record, memory_limits={**record.memory_limits, **limits})
    if limits:
        write_record(stack, record)
    try:
        for server in (server for server in record.source.servers if str(server) in limits):
            with SourceConnection(server, record.source.login) as connection:
                try:
                    connection.ask("CONFIG", "SET", "maxmemory", raised(limits[str(server)]))
                    say(f"{server} has twice its maxmemory during the copy, so that it evicts nothing")
                except Refused as error:
                    say(f"{server} may evict keys during the copy ({error!s}); if the comparison fails, give it more memory")
        yield record
    finally:
        restore_limits(record)


def restore_limits(record: Record) -> None:
    """Lower the limits that a return has raised, unless somebody has changed them since. Idempotent."""
    for server in record.source.servers:
        if limit := record.memory_limits.get(str(server)):
            with SourceConnection(server, record.source.login) as connection:
                if connection.info("memory").get("maxmemory") == str(raised(limit)):
                    connection.ask("CONFIG", "SET", "maxmemory", limit)


def _own_limit(name: str, fields: Mapping[str, str], record: Record) -> int:
    live, former = int(fields.get("maxmemory", 0)), record.memory_limits.get(name)
    return former if former and live == raised(former) else live


def _primaries_info(source: Source) -> dict[str, dict[str, str]]:
    found = {}
    for server in source.primaries:
        with SourceConnection(server, source.login) as connection:
            found[str(server)] = connection.info()
    return found
