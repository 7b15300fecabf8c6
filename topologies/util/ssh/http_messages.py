"""Finds where an HTTP/1.1 message ends, so that its connection can carry the next one. All bytes pass unchanged."""

from collections.abc import Iterator
from io import BufferedReader

FAILURE_HEADER = "Ssh-Failure"
"""Marks a response of the multiplexer itself. Its body is an error as Docker's are, so that every client shows the reason."""
PIECE_BYTES = 256 * 1024
LINE_BYTES = 1024 * 1024


class Head:
    """The first line and the headers of a request or response."""

    def __init__(self, reader: BufferedReader) -> None:
        """Raises EOFError if the connection ends first."""
        lines = [_line(reader)]
        while lines[-1].strip():
            lines.append(_line(reader))
        self.raw = b"".join(lines)
        self.words = lines[0].split()
        pairs = (line.lower().partition(b":") for line in lines[1:])
        self._headers = {name: value.strip() for name, _, value in pairs}

    @property
    def is_chunked(self) -> bool:
        return b"chunked" in self._headers.get(b"transfer-encoding", b"")

    @property
    def length(self) -> int | None:
        return int(self._headers[b"content-length"]) if b"content-length" in self._headers else None

    @property
    def closes(self) -> bool:
        return b"close" in self._headers.get(b"connection", b"")

    @property
    def upgrades(self) -> bool:
        """Whether the connection becomes a stream in both directions, as for `docker exec`."""
        return b"upgrade" in self._headers


def body(head: Head, reader: BufferedReader) -> Iterator[bytes]:
    """The body of a message, piece by piece as it arrives. Raises EOFError if it is incomplete, and ValueError."""
    if not head.is_chunked:
        yield from _pieces(reader, head.length or 0)
        return
    while size := int((line := _line(reader)).partition(b";")[0], 16):
        yield line
        yield from _pieces(reader, size + len(b"\r\n"))
    while line.strip():  # the last chunk, and trailers
        yield line
        line = _line(reader)
    yield line


def rest(reader: BufferedReader) -> Iterator[bytes]:
    """All that arrives until the connection ends."""
    while data := reader.read1(PIECE_BYTES):
        yield data


def _pieces(reader: BufferedReader, count: int) -> Iterator[bytes]:
    while count > 0:
        if not (data := reader.read1(min(count, PIECE_BYTES))):
            raise EOFError
        count -= len(data)
        yield data


def _line(reader: BufferedReader) -> bytes:
    if not (line := reader.readline(LINE_BYTES)).endswith(b"\n"):
        raise EOFError
    return line
