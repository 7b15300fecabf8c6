"""The administrative commands that a spec may give to `app`, and what each one exposes.

Commands that change roles, slots or users are not among them, because the stack's guarantees depend on those.
"""

from collections.abc import Iterable, Iterator, Mapping

SERIES_QUERIES = ("TS.MGET", "TS.MRANGE", "TS.MREVRANGE", "TS.QUERYINDEX")
"""They are no administrative commands. Only a cluster denies them, and only if its TimeSeries cannot ask the other shards."""

_BY_EXPOSURE = {
    ("CONFIG GET",): "read the replication password, with which a client can copy all data and pose as a replica",
    ("CONFIG SET",): "change any setting of a node, and so switch off its persistence, its replication or its limits",
    ("FLUSHALL", "SWAPDB"): "delete or swap all databases at once",
    ("RESTORE",): "make the server parse any payload, and a malformed one can crash it",
    ("MIGRATE",): "make a node connect to any address, and send keys there",
    ("CLIENT KILL", "CLIENT UNBLOCK", "CLIENT NO-EVICT"): "disconnect replicas and other clients, or escape its buffer limit",
    ("SAVE", "BGSAVE", "BGREWRITEAOF"): "keep a node busy with saving, and SAVE can block it until a failover",
    ("MONITOR", "SLOWLOG GET"): "see the commands of all users, with their keys and values",
    ("CONFIG RESETSTAT", "SLOWLOG RESET", "LATENCY RESET"): "erase the statistics that alerts and `advise` read",
    (
        "LASTSAVE",
        "MODULE LIST",
        "SLOWLOG LEN",
        "LATENCY DOCTOR",
        "LATENCY HISTOGRAM",
        "LATENCY HISTORY",
        "LATENCY LATEST",
    ): "read statistics and the list of modules",
    SERIES_QUERIES: "get only the series of one shard from a cluster before Redis 8.10, without an error",
}
EXPOSES: Mapping[str, str] = {command: exposure for commands, exposure in _BY_EXPOSURE.items() for command in commands}


def typed_name(command: str) -> str:
    """A command as people type it: `config|get` becomes `CONFIG GET`."""
    return " ".join(command.replace("|", " ").upper().split())


def acl_name(command: str) -> str:
    """A command as ACL rules and INFO commandstats name it: `CONFIG GET` becomes `config|get`."""
    return command.lower().replace(" ", "|")


def exposure_notes(commands: Iterable[str]) -> Iterator[str]:
    """Say what an application can do with these commands."""
    given = set(commands)
    for group, exposure in _BY_EXPOSURE.items():
        if names := [command for command in group if command in given]:
            yield f"with {', '.join(names)} in app_commands, an application can {exposure}"
