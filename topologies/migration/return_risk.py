"""Whether the source may have data that the stack has not, so that a return would lose it."""

from redis.crc import key_slot

from topologies.data.log_commands import Key
from topologies.errors import NotOurs
from topologies.migration.source import Source
from topologies.migration.source_server import Login, SourceConnection, SourceServer, binary_connection
from topologies.migration.source_writes import SourceWrites, source_writes
from topologies.migration.target import stack_as_source
from topologies.servers.replies import databases_with_keys, info_fields, slots_in
from topologies.stack.inventory import Access
from topologies.util.plural import plural

FEWEST = 0.1
"""A stack that holds a smaller part of the source's keys has probably lost its data, for example with its memory."""
SAMPLE = 100


def find_return_risk(access: Access, source: Source, writes: SourceWrites) -> str:
    """As `return_risk`, for a stack that has taken over from a source. Raises Unreachable unless all primaries answer."""
    with source_writes(stack_as_source(access)) as stack:
        keys = stack.count_keys()
    return return_risk(
        access.inventory.stack,
        str(source.primaries[0]),
        keys=keys,
        source_keys=writes.count_keys(),
        accepts=any(writes.read_writers().values()),
        are_stopped=writes.are_stopped,
    )


def return_risk(stack: str, source: str, keys: int, source_keys: int, accepts: bool, are_stopped: bool) -> str:
    """Why only the source may have some data; empty when the stack has all of it. Pure."""
    if are_stopped:
        return f"{source} has never refused writes"
    if accepts:
        return f"{source} accepts writes again, probably since a restart"
    if keys < source_keys * FEWEST:
        return f"stack {stack} holds {plural(keys, 'key')}, and {source} {source_keys:,}"
    return ""


def require_same_data(stack: Source, source: Source) -> None:
    """Raises NotOurs when another process than at the cut-over answers for the source, with keys that the stack does not know.

    That is a stranger, for example behind a port that is forwarded elsewhere now. A source that has restarted shares keys.
    """
    for server in source.primaries:
        with SourceConnection(server, source.login) as connection:
            is_same_process = server.run_id in ("", connection.info("server").get("run_id"))
        if not is_same_process and (keys := _sample(server, source.login)) and not _holds_any(stack, keys):
            raise NotOurs(
                f"{server} is another process than at the cut-over, and stack {stack.stack} has none of {len(keys)} keys "
                "sampled there. Nothing was written to it; if it is the source and nobody needs its keys, delete them first"
            )


def _sample(server: SourceServer, login: Login) -> set[Key]:
    with binary_connection(server, login) as connection:
        databases = databases_with_keys(info_fields(bytes(connection.ask("INFO", "keyspace")).decode()))
        found = {number: connection.ask_all([("SELECT", number), *[("RANDOMKEY",)] * SAMPLE])[1:] for number in databases}
    return {(database, name) for database, names in found.items() for name in names if name is not None}


def _holds_any(stack: Source, keys: set[Key]) -> bool:
    for server in stack.primaries:
        slots = frozenset(slots_in(server.slots))
        own = [(number, name) for number, name in keys if number < server.databases and (not slots or key_slot(name) in slots)]
        with binary_connection(server, stack.login) as connection:
            if any(connection.ask_all([("SELECT", number), ("EXISTS", name)])[1] for number, name in own):
                return True
    return False
