"""Asks a source for its settings, so that these questions can be told from the commands of its applications.

INFO commandstats does not say who has sent a command. So each probe sends the same commands once, and then LOLWUT, which no
application needs. The server's count of LOLWUT is then the count of probes, from every process and machine.
"""

from collections import Counter
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass

from topologies.migration.source_server import SourceConnection
from topologies.servers.replies import Reply, items, pairs
from topologies.servers.server_connection import Refused

MARKER = "lolwut"
PROBED = ("config|get", "module|list", "config", "module")
"""Before Redis 7, the statistics have no subcommands."""


@dataclass(frozen=True)
class Settings:
    """A server's parameters, and its modules by name. Each is None if the login may not read it."""

    parameters: Mapping[str, str] | None
    modules: Mapping[str, Mapping[str, Reply]] | None


def probe_settings(connection: SourceConnection, pattern: str = "*") -> Settings:
    """Read the modules, and the parameters that match `pattern`. Nothing else may send these two commands to a source."""
    parameters = None
    with suppress(Refused):
        parameters = {name: str(value) for name, value in pairs(connection.ask("CONFIG", "GET", pattern)).items()}
    modules = None
    with suppress(Refused):
        modules = {str(module["name"]): module for module in map(pairs, items(connection.ask("MODULE", "LIST")))}
    with suppress(Refused):
        connection.ask(MARKER, "VERSION", 1)  # a version without a picture
    return Settings(parameters, modules)


def count_calls(fields: Mapping[str, str], figure: str = "calls") -> Counter[str]:
    """One figure of INFO commandstats for each command. Names are in lower case: modules choose their own."""
    counts = Counter[str]()
    for name, line in fields.items():
        if name.startswith("cmdstat_"):
            figures = dict(part.split("=", 1) for part in line.split(",") if "=" in part)
            counts[name.removeprefix("cmdstat_").lower()] = int(figures.get(figure, 0))
    return counts


def calls_without_probes(fields: Mapping[str, str]) -> Counter[str]:
    """How often a server has run each command for others, given its INFO with commandstats. Pure."""
    calls = count_calls(fields)
    rejected = count_calls(fields, "rejected_calls")
    probes = calls.pop(MARKER, 0)
    for name in PROBED:
        calls[name] -= max(0, probes - rejected[name])  # a probe that was denied is not among the calls
    return +calls
