"""Replaces a file in one step, so that no reader sees half of it."""

import os
import secrets
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import BinaryIO


def write_whole(file: Path, text: str, mode: int = 0o666) -> None:
    """Write a text file completely or not at all. Raises OSError."""
    with replacing(file, mode) as draft:
        draft.write(text.encode())


@contextmanager
def replacing(file: Path, mode: int = 0o666) -> Iterator[BinaryIO]:
    """An open draft that takes the place of `file` at the end of the block, or is deleted after an error."""
    draft = draft_of(file)
    try:
        draft.touch(mode)
        with draft.open("wb") as content:
            yield content
            content.flush()
            os.fsync(content.fileno())
        draft.replace(file)
    finally:
        draft.unlink(missing_ok=True)


def draft_of(file: Path) -> Path:
    """A new hidden path beside the file. It is random, because processes in different containers can have the same id."""
    return file.with_name(f".{file.name}.{secrets.token_hex(8)}")
