"""Tells what applications do on a server from what replication, sentinels and the toolkit do there."""

import math
import re
from collections.abc import Collection, Iterator, Mapping

from topologies.servers.node_connections import Link
from topologies.servers.replies import items, text
from topologies.spec.user_names import SERVICE_USERS

NOT_LOAD = frozenset({
    "info", "latency", "slowlog", "ping", "role", "auth", "hello", "acl", "config", "client", "select", "readonly", "psync",
    "replconf", "cluster", "command", "bgsave", "bgrewriteaof", "save", "shutdown", "replicaof", "slaveof", "failover", "debug",
    "wait", "waitaof", "quit", "lastsave", "monitor", "memory", "hotkeys", "function", "pubsub", "multi", "discard",
})  # fmt: skip
"""Commands that administer a server or watch it. A transaction counts with its EXEC."""
ALSO_REPLICATED = frozenset({"publish", "spublish", "exec"})
"""A replica gets these from its primary, although they are no writes."""
HELLO_SECONDS = 2
"""Each sentinel publishes a message on each data node this often."""

Totals = Mapping[str, tuple[int, int]]
"""Calls and microseconds by command."""


def command_totals(info: Mapping[str, str]) -> Iterator[tuple[str, tuple[int, int]]]:
    """Calls and microseconds by command: `cmdstat_get:calls=21,usec=175,usec_per_call=8.33,…`."""
    for name, value in info.items():
        if name.startswith("cmdstat_"):
            fields = dict(part.split("=", 1) for part in value.split(","))
            yield name.removeprefix("cmdstat_"), (int(fields["calls"]), int(fields["usec"]))


def replicated_commands(link: Link, names: Collection[str]) -> frozenset[str]:
    """Those of these commands that a replica runs only for its primary."""
    entries = items(link.ask("COMMAND", "INFO", *names)) if names else ()
    writes = {name for name, entry in zip(names, entries, strict=True) if entry and "write" in items(items(entry)[2])}
    return ALSO_REPLICATED | writes


def sentinel_calls(sentinels: int, seconds: float) -> dict[str, int]:
    """At most how many calls the sentinels add on a primary within some time, of commands that applications use too. Pure."""
    return {"publish": sentinels * math.ceil(seconds / HELLO_SECONDS)}


def application_calls(
    before: Totals, after: Totals, *, own: Mapping[str, int], replicated: Collection[str]
) -> Iterator[tuple[str, int, float]]:
    """Name, calls and seconds of each command that applications have sent between two readings. Pure.

    `own` counts calls that were not theirs. `replicated` is empty for a primary.
    """
    for name, (calls, microseconds) in after.items():
        if name in replicated or name.partition("|")[0] in NOT_LOAD:
            continue
        earlier_calls, earlier_microseconds = before.get(name, (0, 0))
        new_calls = calls - earlier_calls
        theirs = new_calls - own.get(name, 0)
        if theirs > 0:
            yield name, theirs, (microseconds - earlier_microseconds) / 1e6 * theirs / new_calls


def count_own_clients(link: Link) -> int:
    """How many of a server's `connected_clients` are no application's: those of the toolkit's users, and its primary."""
    count = 0
    for flags, user in re.findall(r" flags=(\S+) .* user=(\S+)", text(link.ask("CLIENT", "LIST"))):
        is_replica = "S" in flags  # not among `connected_clients`
        if not is_replica and ("M" in flags or user in SERVICE_USERS):
            count += 1
    return count
