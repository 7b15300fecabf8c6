"""Copies snapshots to the volume of the scratch servers while they are stored or verified, which saves fetching them.

The copies only save time. They are dropped when the Docker host has no room for them, and never make a job fail.
"""

import contextlib
import os
import shutil
import threading
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import BinaryIO, Protocol

from topologies.backup.docker_objects import FILES
from topologies.backup.job.resource_limits import fitting, is_left_to_servers
from topologies.backup.repository.manifest import Manifest
from topologies.data.scratch_content import SNAPSHOT, USER_ID

RESERVE_FACTOR = 2
"""The copies are dropped while twice the servers' part of the disk is free, which is well before a repository there stops."""


class Source(Protocol):
    """A node that sends a snapshot, or the record of a stored one."""

    @property
    def shard(self) -> int: ...

    @property
    def used_memory_bytes(self) -> int: ...


class SnapshotCopies:
    """The copies of all shards, or none. Without `on_complete`, nothing is copied. Safe to use from several threads."""

    def __init__(self, on_complete: Callable[[Manifest], None] | None = None, folder: Path = FILES) -> None:
        self.are_complete = False
        self._on_complete = on_complete
        self._folder = folder
        self._files: dict[int, BinaryIO] = {}
        self._lock = threading.Lock()

    def begin(self, sources: Sequence[Source]) -> None:
        """Start an empty copy for each source, in place of those of an earlier attempt."""
        if self._on_complete is None:
            return
        self._drop()
        sizes = [source.used_memory_bytes for source in sources]  # a snapshot is usually smaller
        if fitting(self._folder, sizes, sizes) < len(sources):
            return
        if is_left_to_servers(self._folder, RESERVE_FACTOR, 2 * sum(sizes)):  # the repository may grow on the same disk
            return
        try:
            for source in sources:
                folder = self._folder / str(source.shard)
                folder.mkdir()
                self._files[source.shard] = (folder / SNAPSHOT).open("wb")
        except OSError:
            self._drop()

    def write(self, shard: int, data: bytes | memoryview) -> None:
        with self._lock:
            if shard not in self._files:
                return
            try:
                self._files[shard].write(data)
                if is_left_to_servers(self._folder, RESERVE_FACTOR):
                    self._drop()
            except OSError:
                self._drop()

    def finish(self, manifest: Manifest) -> None:
        """Give the copies to the scratch servers, and call `on_complete`, unless they were dropped."""
        if not (self._on_complete and self._files):
            return
        try:
            for file in self._files.values():
                file.close()
            give_to_scratch_servers(self._folder)
        except OSError:
            self._drop()
            return
        self.are_complete = True
        self._on_complete(manifest)

    def _drop(self) -> None:
        for file in self._files.values():
            with contextlib.suppress(OSError):  # its buffer does not fit on the disk
                file.close()
        self._files.clear()
        for folder in self._folder.iterdir():
            shutil.rmtree(folder, ignore_errors=True)


def give_to_scratch_servers(folder: Path) -> None:
    """Make the scratch servers' user the owner of all files on the volume."""
    for path in (folder, *folder.rglob("*")):
        os.chown(path, USER_ID, USER_ID)
        path.chmod(0o700 if path.is_dir() else 0o600)
