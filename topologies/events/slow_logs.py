"""Reads the slow logs of a stack's servers. Of each command only the name leaves this module, never an argument."""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, field
from typing import Any

from topologies.errors import ToolkitError
from topologies.events.command_names import command_name
from topologies.events.event import Event, Kind
from topologies.servers.node_connections import Fleet, Link
from topologies.servers.replies import text
from topologies.stack.inventory import Access


@dataclass
class SlowLogs:
    """`begins_at` has the time of the oldest entry of each log that has lost earlier ones, because it is full or was reset."""

    events: list[Event] = field(default_factory=list)
    begins_at: dict[str, float] = field(default_factory=dict)
    unread: list[str] = field(default_factory=list)


def read_slow_logs(access: Access, names: Collection[str]) -> SlowLogs:
    nodes = [node for node in access.inventory.data_nodes if node.name in names]
    with Fleet(access, nodes, user="monitor") as fleet:
        answers = fleet.each(_entries)
    found = SlowLogs()
    for node, entries in answers.items():
        if isinstance(entries, ToolkitError):
            found.unread.append(f"the slow log of {node}: {entries!s}")
            continue
        found.events += slow_events(node, entries)
        if entries and int(entries[-1][0]) > 0:  # The ids count from 0, and the oldest entry comes last.
            found.begins_at[node] = float(entries[-1][1])
    return found


def _entries(link: Link) -> Any:
    return link.ask("SLOWLOG", "GET", "-1")


def slow_events(node: str, entries: Sequence[Sequence[Any]]) -> Iterator[Event]:
    """A server logs a command when it has ended, in whole seconds. The event stands at its beginning. Pure."""
    for _id, ended_at, microseconds, arguments, *_ in reversed(entries):
        words = [text(word) for word in arguments[:2]]
        name = command_name(words) or words[0].upper()  # A server logs only commands that it knows, also of modules.
        seconds = int(microseconds) / 1e6
        details = {"command": name, "seconds": seconds}
        yield Event(
            int(ended_at) - int(seconds), Kind.SLOW_COMMAND, f"slow {name} on {node}, {duration(seconds)}", (node,), details
        )


def duration(seconds: float) -> str:
    return f"{seconds * 1000:.0f} ms" if seconds < 1 else f"{seconds:.1f} s"
