"""Copies function libraries to primaries that lack them: new shards, and shards that lost their data."""

from typing import Any

from topologies.health.diagnosing.functions import LibraryDifference, library_differences
from topologies.health.observing.observation import Observation
from topologies.servers.key_connection import KeyLink
from topologies.servers.server_connection import worked
from topologies.stack.inventory import Access
from topologies.util.progress import Report


def copy_functions(access: Access, observation: Observation, report: Report) -> list[str]:
    """Give every primary the libraries of the others; returns one line for each library that was copied.

    Libraries of which there are different versions are left alone: which one is right, only the user can know.
    """
    lines = []
    for difference in library_differences(observation, access.inventory):
        if not difference.is_ambiguous:
            _copy(access, difference)
            lines.append(f"function library {difference.library} copied to {', '.join(difference.missing_on)}")
            report(lines[-1])
    return lines


def _copy(access: Access, difference: LibraryDifference) -> None:
    """As bytes, since the source of a function need not be valid UTF-8."""
    source, *targets = (
        KeyLink(access, access.inventory.node(name)) for name in (*list(difference.versions)[:1], *difference.missing_on)
    )
    try:
        source.ensure_ours()
        listed: Any = worked(source.raw([("FUNCTION", "LIST", "LIBRARYNAME", difference.library, "WITHCODE")])[0])
        fields = dict(zip(listed[0][::2], listed[0][1::2], strict=True))
        for target in targets:
            target.ensure_ours()
            worked(target.raw([("FUNCTION", "LOAD", "REPLACE", fields[b"library_code"])])[0])
    finally:
        for link in (source, *targets):
            link.close()
