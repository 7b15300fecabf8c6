"""What a node did within some time: the difference between two readings of its own statistics.

They are read as `monitor`, who reaches no keys.
"""

import time
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from topologies.errors import Undetermined
from topologies.servers.application_use import application_calls, command_totals, replicated_commands
from topologies.servers.node_connections import Link
from topologies.servers.replies import DataRole, Reply, info_fields, items, pairs, text
from topologies.servers.server_connection import Refused
from topologies.spec.modules.known import module_versions
from topologies.tuning.key_groups import readable
from topologies.tuning.samples import Buckets, CommandUse, NodeUse, SlowCall

INFO_SECTIONS = ("server", "clients", "memory", "stats", "replication", "persistence", "commandstats", "modules")
SLOW_CALLS = 64
KEY_IN_FIRST_ARGUMENT = frozenset({"eval", "evalsha", "eval_ro", "evalsha_ro", "fcall", "fcall_ro", "xread", "xreadgroup"})
"""Commands whose first argument is no key."""


@dataclass(frozen=True)
class Reading:
    """The statistics of a node at the moment `at` (monotonic clock), and its slow log with the Unix time of each entry.

    `replicated` are the commands that a replica has run for its primary.
    """

    at: float
    info: Mapping[str, str]
    latency: Mapping[str, Buckets]
    slow_calls: tuple[tuple[int, SlowCall], ...]
    modules: Mapping[str, int] = field(default_factory=dict)
    replicated: frozenset[str] = frozenset()


def read(link: Link) -> Reading:
    """The statistics of a node now."""
    info, latency, slow = link.try_all([["INFO", *INFO_SECTIONS], ["LATENCY", "HISTOGRAM"], ["SLOWLOG", "GET", SLOW_CALLS]])
    for reply in (info, latency, slow):
        if isinstance(reply, Refused):
            raise reply
    at = time.monotonic()
    fields = info_fields(text(info))  # type: ignore[arg-type]
    return Reading(
        at=at,
        info=fields,
        latency=dict(_histograms(latency)),  # type: ignore[arg-type]
        slow_calls=tuple(_slow_calls(slow)),  # type: ignore[arg-type]
        modules=module_versions(str(info)),
        replicated=frozenset() if fields["role"] == "master" else replicated_commands(link, dict(command_totals(fields))),
    )


def use_between(before: Reading, after: Reading, node: str, shard: int, asked: Counter[str], since: float) -> NodeUse:
    """What a node did for applications between two readings; `asked` are our own calls, `since` is the Unix time of `before`.

    Raises Undetermined when it has restarted meanwhile, because its counters began again.
    """
    if before.info.get("run_id") != after.info.get("run_id"):
        raise Undetermined(f"{node} has restarted meanwhile")
    role: DataRole = "primary" if after.info.get("role") == "master" else "replica"
    commands = {}
    earlier, later = dict(command_totals(before.info)), dict(command_totals(after.info))
    for name, calls, seconds in application_calls(earlier, later, own=asked, replicated=before.replicated | after.replicated):
        commands[name] = CommandUse(calls, seconds, _growth(before.latency.get(name, {}), after.latency.get(name, {})))
    return NodeUse(
        node=node,
        shard=shard,
        role=role,
        seconds=after.at - before.at,
        commands=commands,
        info=after.info,
        growth={name: int(value) - int(before.info.get(name, "0")) for name, value in after.info.items() if value.isdigit()},
        slow_calls=tuple(call for at, call in after.slow_calls if at >= int(since)),
        modules=after.modules,
    )


def _histograms(reply: Reply) -> Iterator[tuple[str, Buckets]]:
    for name, histogram in pairs(reply).items():
        buckets = items(pairs(histogram)["histogram_usec"])
        yield name, {int(str(end)): int(str(count)) for end, count in zip(buckets[::2], buckets[1::2], strict=True)}


def _growth(before: Buckets, after: Buckets) -> Buckets:
    """The calls that came after `before`. A server leaves out buckets that add nothing to the one below."""
    known, counted, grown = 0, 0, {}
    for end in sorted({*before, *after}):
        known, counted = before.get(end, known), after.get(end, counted)
        grown[end] = counted - known
    return grown


def _slow_calls(reply: Reply) -> Iterator[tuple[int, SlowCall]]:
    for entry in items(reply):
        _, at, microseconds, arguments, *_ = items(entry)
        yield int(str(at)), _slow_call(int(str(microseconds)) / 1e6, [str(word) for word in items(arguments)])


def _slow_call(seconds: float, arguments: Sequence[str]) -> SlowCall:
    command = arguments[0].lower()
    has_key = len(arguments) > 1 and command not in KEY_IN_FIRST_ARGUMENT
    return SlowCall(command, readable(arguments[1].encode()) if has_key else "", seconds)
