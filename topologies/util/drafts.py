"""Names the file that is written first, and then takes the place of another in one step."""

import secrets
from pathlib import Path


def draft_of(file: Path) -> Path:
    """A new hidden path beside the file. It is random, because processes in different containers can have the same id."""
    return file.with_name(f".{file.name}.{secrets.token_hex(8)}")
