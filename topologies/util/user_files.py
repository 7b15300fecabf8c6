"""Reads the text that users name or pipe in: UTF-8 of a limited size, with any line endings."""

import io
import json
import sys
from pathlib import Path
from typing import Any

from topologies.errors import InvalidInput
from topologies.util.byte_sizes import MIB, format_bytes

LARGEST_FILE = 16 * MIB
LARGEST_CONFIGURATION = MIB
"""For what people write by hand: specs, drill files and redis.conf. Their parsers are slow."""


def read_user_text(path: Path, limit: int = LARGEST_FILE, errors: str = "strict") -> str:
    """Read a file or a pipe of at most `limit` bytes. Raises OSError, and InvalidInput for its size or its encoding."""
    with path.open("rb") as file:
        content = file.read(limit + 1)
    return _as_text(content, str(path), limit, errors)


def read_piped_text(limit: int = LARGEST_FILE, first_line: bool = False) -> str:
    """Read standard input like a file; with `first_line`, without waiting for its end. Raises InvalidInput."""
    read = sys.stdin.buffer.readline if first_line else sys.stdin.buffer.read
    text = _as_text(read(limit + 1), "standard input", limit)
    return text.partition("\n")[0] if first_line else text


def read_user_json(path: Path, limit: int = LARGEST_FILE) -> Any:
    """Raises OSError, ValueError for text that is not JSON, and InvalidInput for a file beyond the limits."""
    try:
        return json.loads(read_user_text(path, limit))
    except RecursionError:
        raise InvalidInput(f"{path} is nested too deeply; is it the right file?") from None


def read_pem(path: Path) -> str:
    """Read a PEM file as ASCII, the only text that `ssl` accepts: CA bundles have other letters in comments."""
    return read_user_text(path, errors="replace").encode("ascii", "replace").decode()


def _as_text(content: bytes, source: str, limit: int, errors: str = "strict") -> str:
    if len(content) > limit:
        raise InvalidInput(f"{source} is larger than the limit of {format_bytes(limit)}; is it the right file?")
    not_text = InvalidInput(f"{source} is not UTF-8 text; save it as UTF-8")
    if b"\0" in content:  # it would decode, but no text has it
        raise not_text
    try:
        return io.TextIOWrapper(io.BytesIO(content), encoding="utf-8-sig", errors=errors).read()
    except UnicodeDecodeError:
        raise not_text from None
