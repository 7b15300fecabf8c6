"""Reads the commands of a server's append-only file, with their positions and the keys that they write."""

from collections import defaultdict
from collections.abc import Iterable, Iterator, Sequence
from contextlib import suppress
from dataclasses import dataclass
from itertools import batched
from pathlib import Path
from typing import BinaryIO

from topologies.data.file_formats import Damaged, Truncated, parse_number, read_line, read_word
from topologies.servers.server_connection import BinaryConnection, Refused

Key = tuple[int, bytes]
"""A database and a name."""

FRAMING = (b"SELECT", b"MULTI", b"EXEC")
WRITE_EVERY_KEY = (b"FLUSHALL", b"FLUSHDB", b"SWAPDB")
COMMANDS_PER_STEP = 250


def by_database(keys: Iterable[Key]) -> dict[int, list[bytes]]:
    names: dict[int, list[bytes]] = defaultdict(list)
    for database, name in keys:
        names[database].append(name)
    return names


@dataclass(frozen=True)
class LoggedCommand:
    """`begin` and `end` count the bytes of all parts of the log, as `aof_current_size` does."""

    begin: int
    end: int
    database: int
    words: tuple[bytes, ...]

    @property
    def name(self) -> bytes:
        return self.words[0].upper()


def read_commands(increments: Sequence[Path], base_bytes: int) -> Iterator[LoggedCommand]:
    """The whole commands of the incremental files, without SELECT, MULTI and EXEC. Raises Damaged."""
    start = base_bytes
    for path in increments:
        with path.open("rb") as file, suppress(Truncated):
            yield from _commands_in(file, start)
        start += path.stat().st_size


def _commands_in(file: BinaryIO, start: int) -> Iterator[LoggedCommand]:
    database = 0
    while line := read_line(file):
        if line.startswith(b"#"):
            continue
        if not line.startswith(b"*") or line == b"*0":
            raise Damaged
        begin = start + file.tell() - len(line) - 2
        words = tuple(read_word(file) for _ in range(parse_number(line[1:])))
        name = words[0].upper()
        if name == b"SELECT":
            database = parse_number(words[-1])
        if name not in FRAMING:
            yield LoggedCommand(begin, start + file.tell(), database, words)


def with_written_keys(server: BinaryConnection, commands: Iterable[LoggedCommand]) -> Iterator[tuple[LoggedCommand, list[Key]]]:
    """Each command with the keys that it writes. `server` must know the commands, and so have the stack's modules."""
    for step in batched(commands, COMMANDS_PER_STEP, strict=False):
        replies = server.try_all([("COMMAND", "GETKEYSANDFLAGS", *command.words) for command in step])
        for command, reply in zip(step, replies, strict=True):
            if isinstance(reply, Refused):  # it has no keys
                yield command, []
            else:
                names = [name for name, flags in reply if b"RO" not in flags]
                yield command, _in_their_databases(command, names)


def _in_their_databases(command: LoggedCommand, names: Sequence[bytes]) -> list[Key]:
    if command.name == b"MOVE":
        return [(command.database, command.words[1]), (int(command.words[2]), command.words[1])]
    database = command.database
    if command.name == b"COPY":
        options = [word.upper() for word in command.words[3:]]
        if b"DB" in options:
            database = int(options[options.index(b"DB") + 1])
    return [(database, name) for name in names]
