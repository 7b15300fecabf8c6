"""Keeps a snapshot on disk between a server that sends fast and a repository that takes it slowly.

restic stops reading while it uploads, for minutes on a slow link. A server gives up after `repl-timeout` without a reader, and
pays for its fork until the last byte is read.
"""

import os
import tempfile
import threading
from collections.abc import Iterable, Iterator
from pathlib import Path

from topologies.backup.job.resource_limits import is_left_to_servers
from topologies.backup.job.snapshot_copies import RESERVE_FACTOR
from topologies.backup.job.snapshot_stream import CHUNK_BYTES, StreamBroken
from topologies.errors import Unreachable


class Spool:
    """Reads `chunks` in a thread, into a file without a name in `folder`. Iterate over it within its context.

    The file is emptied whenever its reader has caught up. On a disk that is nearly full, the thread waits for that.
    """

    def __init__(self, chunks: Iterable[bytes | memoryview], folder: Path) -> None:
        self._chunks = chunks
        self._folder = folder
        self._file = tempfile.TemporaryFile(dir=folder, buffering=0)  # noqa: SIM115 - closed with the context
        self._changed = threading.Condition()
        self._written = 0
        self._read = 0
        self._has_ended = False
        self._has_waited = False
        self._failure: Exception | None = None

    def __enter__(self) -> "Spool":
        threading.Thread(target=self._fill, name="spool", daemon=True).start()
        return self

    def __exit__(self, *_: object) -> None:
        with self._changed:
            self._file.close()
            self._changed.notify_all()

    def __iter__(self) -> Iterator[bytes]:
        while data := self._take():
            yield data

    def _take(self) -> bytes:
        """The next bytes; empty at the end. Raises what the thread has failed with, because the rest is worthless then."""
        with self._changed:
            self._changed.wait_for(lambda: self._read < self._written or self._has_ended)
            if self._failure:
                raise self._failure
            data = os.pread(self._file.fileno(), CHUNK_BYTES, self._read)
            self._read += len(data)
            if self._read == self._written:
                self._file.truncate(0)
                self._read = self._written = 0
                self._changed.notify_all()
            return data

    def _fill(self) -> None:
        try:
            for chunk in self._chunks:
                if not self._put(memoryview(chunk)):
                    return
        except OSError as error:
            self._failure = Unreachable(f"a snapshot cannot wait for its upload on the disk of the Docker host: {error.strerror}")
        except Exception as error:  # the reader raises it
            self._failure = error
            if isinstance(error, StreamBroken) and self._has_waited:
                self._failure = Unreachable(
                    f"{error!s}. The repository is slow, and the disk of the Docker host is too full to hold the snapshot "
                    "meanwhile; free disk space there"
                )
        finally:
            with self._changed:
                self._has_ended = True
                self._changed.notify_all()

    def _put(self, data: memoryview) -> bool:
        """Append bytes; returns False if the reader has left."""
        with self._changed:
            if self._written and is_left_to_servers(self._folder, RESERVE_FACTOR):
                self._has_waited = True
                self._changed.wait_for(lambda: not self._written or self._file.closed)
            if self._file.closed:
                return False
            while data:
                size = os.pwrite(self._file.fileno(), data, self._written)
                self._written += size
                data = data[size:]
            self._changed.notify_all()
            return True
