"""Reads text files that users name, whichever editor, shell or locale has written them."""

import codecs
import io
from pathlib import Path


def encoding_of(content: bytes) -> str:
    """UTF-8 with an optional byte-order mark, or the UTF-16 that `>` writes in Windows PowerShell."""
    return "utf-16" if content.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)) else "utf-8-sig"


def read_user_text(path: Path, errors: str = "strict") -> str:
    """Read a file or a pipe, and normalise its line endings. Raises OSError and UnicodeDecodeError."""
    content = path.read_bytes()
    return io.TextIOWrapper(io.BytesIO(content), encoding_of(content), errors).read()


def read_pem(path: Path) -> str:
    """Read a PEM file as ASCII, the only text that `ssl` accepts: CA bundles have other letters in comments. Raises OSError."""
    return read_user_text(path, "replace").encode("ascii", "replace").decode()
