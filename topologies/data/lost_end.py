"""Reads the lost end of a kept append-only file: which keys it writes, and what they held before (docs/decisions/kept-files.md).

The branch is the point at which the stack's data left the history of the kept files. The lost end is what their log has after it.
"""

import shutil
from collections import deque
from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass, field
from itertools import dropwhile, takewhile
from pathlib import Path

from topologies.data.data_files import DataFiles
from topologies.data.file_formats import Damaged
from topologies.data.log_commands import WRITE_EVERY_KEY, Key, LoggedCommand, read_commands, with_written_keys
from topologies.data.scratch_content import AOF_MANIFEST
from topologies.data.slot_deletions import REPLACEMENTS as DELETE_SLOTS
from topologies.errors import Unreachable
from topologies.servers.server_connection import BinaryConnection

ESTIMATE_BYTES = 1024
"""By how much a lost end may be longer than the bytes of the stream that a verdict without positions counts."""
MATCHED_COMMANDS = 3
SEARCH_COMMANDS = (b"FT.", b"_FT.")


@dataclass(frozen=True)
class Log:
    """The files of an append-only file. Only the `increments` have commands that a client has sent."""

    increments: Sequence[Path]
    base_bytes: int

    @property
    def end(self) -> int:
        return self.base_bytes + sum(path.stat().st_size for path in self.increments)

    def commands(self) -> Iterator[LoggedCommand]:
        return read_commands(self.increments, self.base_bytes)

    def commands_after(self, position: int) -> Iterator[LoggedCommand]:
        return dropwhile(lambda command: command.end <= position, self.commands())


def log_of(files: DataFiles) -> Log | None:
    """None for a snapshot."""
    increments = [path for path in files.paths if path.name.endswith(".incr.aof")]
    base_bytes = sum(path.stat().st_size for path in files.paths if path not in increments)
    return Log(increments, base_bytes) if increments else None


@dataclass(frozen=True)
class LiveLog:
    """The log of a node that has gone on from the branch. All that it has before `branch` is older than the branch."""

    log: Log
    branch: int

    def written_since(self, server: BinaryConnection, keys: Collection[Key]) -> set[Key]:
        """Those of the keys that the stack has written since the branch."""
        names = {name for _, name in keys}
        commands = dropwhile(lambda command: command.end <= self.branch, self._commands())
        suspects = (command for command in commands if command.name in WRITE_EVERY_KEY or not names.isdisjoint(command.words))
        written: set[Key] = set()
        for command, its_keys in with_written_keys(server, suspects):
            if command.name in WRITE_EVERY_KEY:
                return set(keys)
            written.update(its_keys)
        return written.intersection(keys)

    def last_shared_commands(self) -> list[tuple[bytes, ...]]:
        shared = takewhile(lambda command: command.end <= self.branch, self._commands())
        return [command.words for command in deque(shared, MATCHED_COMMANDS)]

    def _commands(self) -> Iterator[LoggedCommand]:
        try:
            yield from self.log.commands()
        except Damaged:  # The kept files are not to blame, so nobody must be advised to discard them.
            raise Unreachable(
                "the append-only file of a node has a hole from a full disk; free space, so that the node rewrites it, and run "
                "this command again"
            ) from None


@dataclass(frozen=True)
class Branch:
    """A lost end begins between these positions of its log. The stack may or may not have the commands between them."""

    first: int
    last: int


def estimate_branch(log: Log, lacking_bytes: int, live: LiveLog | None) -> Branch | None:
    """The branch for a verdict without positions, as from release 0.9. None if the log may have been rewritten after it."""
    estimate = log.end - lacking_bytes
    first = max(estimate - ESTIMATE_BYTES, log.base_bytes)
    shared = live.last_shared_commands() if live else []
    recent: deque[tuple[bytes, ...]] = deque(maxlen=len(shared))
    matches = []
    for command in log.commands() if shared else ():
        recent.append(command.words)
        if command.end >= first and list(recent) == shared:
            matches.append(command.end)
    if len(matches) == 1:
        return Branch(matches[0], log.end)
    return Branch(first, log.end) if estimate >= log.base_bytes else None


@dataclass
class LostEnd:
    """What a lost end writes. The stack may have got some of the writes of the `doubtful` keys.

    `search_names` are the indexes, aliases and dictionaries that it names, and `keyless` its other commands without keys, such as
    FUNCTION LOAD.
    """

    keys: set[Key] = field(default_factory=set)
    doubtful: set[Key] = field(default_factory=set)
    search_names: set[bytes] = field(default_factory=set)
    keyless: list[tuple[bytes, ...]] = field(default_factory=list)
    writes_every_key: bool = False


def read_lost_end(server: BinaryConnection, log: Log, branch: Branch) -> LostEnd:
    lost = LostEnd()
    for command, keys in with_written_keys(server, log.commands_after(branch.first)):
        lost.keys.update(keys)
        if command.begin < branch.last:
            lost.doubtful.update(keys)
        if command.name in WRITE_EVERY_KEY:
            lost.writes_every_key = True
        elif command.name.startswith(SEARCH_COMMANDS):  # some versions of Search report such a name as a key
            lost.search_names.update(command.words[1:2])
        elif not keys and command.name not in DELETE_SLOTS:  # the keys of such slots live on in another shard
            lost.keyless.append(command.words)
    return lost


def copy_up_to(files: DataFiles, log: Log, position: int, folder: Path) -> None:
    """Fill an empty folder with the log as it was at that position. It may end within a command."""
    lines = []
    start = 0
    for number, path in enumerate(files.paths, start=1):
        size = path.stat().st_size
        copy = folder / path.name
        if start + size <= position:
            copy.hardlink_to(path)
        elif start < position:
            shutil.copyfile(path, copy)
            with copy.open("r+b") as file:
                file.truncate(position - start)
        else:
            break
        lines.append(f"file {path.name} seq {number} type {'i' if path in log.increments else 'b'}\n")
        start += size
    (folder / AOF_MANIFEST).write_text("".join(lines))
