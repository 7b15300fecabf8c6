"""Reads text that users name or pipe in, whichever editor, shell or locale has written them."""

import codecs
import io
import sys
from pathlib import Path

from topologies.errors import InvalidInput


def encoding_of(content: bytes) -> str:
    """UTF-8 with an optional byte-order mark, or the UTF-16 that `>` writes in Windows PowerShell."""
    return "utf-16" if content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)) else "utf-8-sig"


def read_user_text(path: Path, errors: str = "strict") -> str:
    """Read a file or a pipe, and normalise its line endings. Raises OSError and UnicodeDecodeError."""
    return _decoded(path.read_bytes(), errors)


def read_piped_text(first_line: bool = False) -> str:
    """Read standard input like a file; with `first_line`, without waiting for its end. Raises InvalidInput."""
    content = sys.stdin.buffer.readline()
    if not first_line or encoding_of(content) == "utf-16":  # a line of UTF-16 does not end at the byte 10
        content += sys.stdin.buffer.read()
    try:
        text = _decoded(content)
    except UnicodeDecodeError:
        text = _in_locale(content)
    return text.partition("\n")[0] if first_line else text


def _decoded(content: bytes, errors: str = "strict") -> str:
    return io.TextIOWrapper(io.BytesIO(content), encoding_of(content), errors).read()


def _in_locale(content: bytes) -> str:
    try:
        return content.decode(sys.stdin.encoding)
    except UnicodeDecodeError:
        raise InvalidInput("standard input is not text; save it as UTF-8") from None


def read_pem(path: Path) -> str:
    """Read a PEM file as ASCII, the only text that `ssl` accepts: CA bundles have other letters in comments. Raises OSError."""
    return read_user_text(path, "replace").encode("ascii", "replace").decode()
