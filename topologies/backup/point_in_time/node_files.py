"""The append-only files of a node: on a volume that the agent mounts, or behind a file server on another machine.

A file that was opened can be read to its end, also when the server has deleted it meanwhile.
"""

import json
import os
import socket
import time
from contextlib import suppress
from dataclasses import dataclass
from io import BytesIO
from pathlib import Path
from typing import Any, BinaryIO, Protocol

from topologies.backup.restore.exchange_files import AOF_FOLDER
from topologies.servers.connect import open_socket
from topologies.servers.timeouts import Timeouts

HEAD_BYTES = 1 << 16
"""More than a manifest has, or the head of a base."""
TIMEOUTS = Timeouts(connect_seconds=2.0, command_seconds=10.0)
SILENT_SECONDS = 10.0
"""A machine that does not answer is not asked again for this time: the other nodes are followed meanwhile."""


class OpenFile(Protocol):
    """A file that the server may still write; `inode` tells it from another one of its name."""

    inode: int

    def read(self, size: int, position: int) -> bytes: ...

    def close(self) -> None: ...


class NodeFiles(Protocol):
    """The folder with the append-only files of a node. Raises OSError as files do."""

    def head(self, name: str) -> BinaryIO:
        """A small file, or the beginning of a larger one."""

    def inode(self, name: str) -> int: ...

    def open(self, name: str) -> OpenFile: ...


class LocalFile:
    """A file on a volume of this container."""

    def __init__(self, path: Path) -> None:
        self._handle = os.open(path, os.O_RDONLY)
        self.inode = os.fstat(self._handle).st_ino

    def read(self, size: int, position: int) -> bytes:
        return os.pread(self._handle, size, position)

    def close(self) -> None:
        os.close(self._handle)


@dataclass(frozen=True)
class LocalFiles:
    """Files on a volume of this container."""

    folder: Path

    def head(self, name: str) -> BinaryIO:
        with (self.folder / name).open("rb") as file:
            return BytesIO(file.read(HEAD_BYTES))

    def inode(self, name: str) -> int:
        return (self.folder / name).stat().st_ino

    def open(self, name: str) -> LocalFile:
        return LocalFile(self.folder / name)


class ConnectionLost(ConnectionError):
    """The file server has gone away, and what was open there is closed."""


class HostFiles:
    """A connection to the file server of a Docker host (`file_server.py`). One thread at a time may use it."""

    def __init__(self, address: tuple[str, int], password: str, ca: str) -> None:
        self._address, self._password, self._ca = address, password, ca
        self._socket: socket.socket | None = None
        self._silent_until, self._reason = 0.0, "the connection was closed"
        self.connection = 0
        """The number of the present connection. Files are open on one only."""

    def ask(self, connection: int | None = None, **request: Any) -> tuple[Any, bytes]:
        """The value and the bytes of an answer. Raises FileNotFoundError; and ConnectionLost, also when `connection` is over."""
        if time.monotonic() < self._silent_until or connection not in (None, self.connection if self._socket else -1):
            raise self._lost()
        try:
            self._socket = self._socket or self._connect()
            self._socket.sendall(json.dumps(request).encode() + b"\n")
            with self._socket.makefile("rb") as reader:  # nothing follows an answer before the next request
                answer = json.loads(reader.readline())
                data = reader.read(answer["bytes"])
            if len(data) < answer["bytes"]:
                raise ConnectionError("it closed the connection")
        except (OSError, ValueError) as error:  # ValueError: no answer
            self.close()
            self._silent_until, self._reason = time.monotonic() + SILENT_SECONDS, str(error)
            raise self._lost() from None
        if answer["missing"]:
            raise FileNotFoundError(answer["missing"])
        return answer["value"], data

    def close(self) -> None:
        if self._socket is not None:
            self._socket.close()
            self._socket = None

    def _lost(self) -> ConnectionLost:
        return ConnectionLost(f"the files at {self._address[0]} cannot be read: {self._reason}")

    def _connect(self) -> socket.socket:
        made = open_socket(self._address, TIMEOUTS, self._ca)
        made.sendall(self._password.encode() + b"\n")
        self.connection += 1
        return made


class RemoteFile:
    """A file that is open on the file server."""

    def __init__(self, host: HostFiles, node: str, name: str) -> None:
        self._host = host
        (self._number, self.inode), _ = host.ask(do="open", node=node, name=name)
        self._connection = host.connection

    def read(self, size: int, position: int) -> bytes:
        return self._host.ask(self._connection, do="read", file=self._number, size=size, position=position)[1]

    def close(self) -> None:
        with suppress(ConnectionLost):  # which has closed it
            self._host.ask(self._connection, do="close", file=self._number)


def local_files(data: Path) -> LocalFiles:
    """Those in the data folder of a node."""
    return LocalFiles(data / AOF_FOLDER)


@dataclass(frozen=True)
class RemoteFiles:
    """Files of a node on another machine."""

    host: HostFiles
    node: str

    def head(self, name: str) -> BinaryIO:
        return BytesIO(self.host.ask(do="head", node=self.node, name=name)[1])

    def inode(self, name: str) -> int:
        return int(self.host.ask(do="inode", node=self.node, name=name)[0])

    def open(self, name: str) -> RemoteFile:
        return RemoteFile(self.host, self.node, name)
