"""Chooses keys by the patterns of SCAN. A scratch server does the matching, and drops all other keys."""

import os
import re
import shlex
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, field
from typing import Self

from topologies.data.copy.snapshot_requirements import used_databases
from topologies.data.log_commands import Key
from topologies.data.scratch_server import NO_PRIMARY, ScratchConnection
from topologies.errors import UsageError
from topologies.spec.modules import time_series

SCAN_COUNT = 10_000
SPECIAL = re.compile(rb"[*?[\\]")

Patterns = str | bytes | Iterable[str | bytes]


@dataclass(frozen=True)
class KeyFilter:
    """A key is chosen if it fits one pattern of `match`, or `match` is empty, and if it fits none of `exclude`."""

    match: tuple[bytes, ...] = ()
    exclude: tuple[bytes, ...] = ()

    @classmethod
    def of(cls, match: Patterns, exclude: Patterns) -> Self:
        """Raises UsageError for an empty pattern, which is what a shell makes of a variable that is not set."""
        made = cls(_encoded(match), _encoded(exclude))
        if b"" in made.patterns:
            raise UsageError("a pattern of --match or --exclude is empty; use one such as 'order:*'")
        return made

    @property
    def patterns(self) -> tuple[bytes, ...]:
        return (*self.match, *self.exclude)

    @property
    def prefixes(self) -> list[bytes]:
        """Every chosen key begins with exactly one of these. There are none if it can begin with anything."""
        prefixes: list[bytes] = []
        for literal in sorted(SPECIAL.split(pattern)[0] for pattern in self.match):
            if not literal.startswith(tuple(prefixes)):
                prefixes.append(literal)
        return [] if prefixes == [b""] else prefixes

    @property
    def options(self) -> list[str]:
        """The words of the command line."""
        words = []
        for option, patterns in (("--match", self.match), ("--exclude", self.exclude)):
            for pattern in patterns:
                words += [option, pattern.decode(errors="backslashreplace")]
        return words

    def __bool__(self) -> bool:
        return bool(self.patterns)

    def __str__(self) -> str:
        return shlex.join(self.options)


ALL_KEYS = KeyFilter()


def _encoded(patterns: Patterns) -> tuple[bytes, ...]:
    if isinstance(patterns, str | bytes):
        patterns = [patterns]
    return tuple(dict.fromkeys(map(os.fsencode, patterns)))


@dataclass
class Filtered:
    """What a filter has found on one server: the patterns that fit a key, and the keys that are `spared` but not chosen."""

    fitting: set[bytes] = field(default_factory=set)
    spared: set[Key] = field(default_factory=set)


def drop_other_keys(session: ScratchConnection, key_filter: KeyFilter, *, spares_families: bool) -> Filtered:
    """Delete the keys that are not chosen, and return their memory.

    With `spares_families`, time series with compaction rules stay, because deleting one end of a rule deletes the rule.
    """
    filtered = Filtered()
    session.ask("REPLICAOF", "NO", "ONE")  # SCAN then deletes what has expired; a replica would hide it, and keep its memory
    for database in used_databases(session):
        session.ask("SELECT", database)
        filtered.fitting.update(pattern for pattern in key_filter.patterns if any(_scan(session, "MATCH", pattern)))
        related = _related_series(session) if spares_families else set()
        for keys in _other_keys(session, key_filter):
            filtered.spared.update((database, key) for key in related.intersection(keys))
            if doomed := [key for key in keys if key not in related]:
                session.ask("DEL", *doomed)
    session.ask_all([("REPLICAOF", *NO_PRIMARY), ("MEMORY", "PURGE"), ("SELECT", 0)])
    return filtered


def _other_keys(session: ScratchConnection, key_filter: KeyFilter) -> Iterator[list[bytes]]:
    """The keys of the selected database that are not chosen, in batches."""
    for pattern in key_filter.exclude:
        yield from _scan(session, "MATCH", pattern)
    if not key_filter.match:
        return
    matched: set[bytes] = set()
    for pattern in key_filter.match:
        matched.update(*_scan(session, "MATCH", pattern))
    for keys in _scan(session):
        yield [key for key in keys if key not in matched]


def _related_series(session: ScratchConnection) -> set[bytes]:
    related: set[bytes] = set()
    if time_series.has_time_series(session.ask):
        for keys in _scan(session, "TYPE", time_series.TYPE):
            related.update(*time_series.families_of(session.ask, keys))
    return related


def _scan(session: ScratchConnection, *options: str | bytes) -> Iterator[list[bytes]]:
    """Batches of the keys in the selected database; none is empty."""
    cursor = None
    while cursor != b"0":
        cursor, keys = session.ask("SCAN", cursor or 0, "COUNT", SCAN_COUNT, *options)
        if keys:
            yield keys
