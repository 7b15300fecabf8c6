"""Refuses a Compose file on which Docker Compose would spend minutes and gigabytes."""

from contextlib import suppress
from pathlib import Path

import yaml

from topologies.errors import InvalidInput
from topologies.util.user_files import LARGEST_CONFIGURATION, read_user_text

DEEPEST = 100
MOST_VALUES = 200_000
"""An alias counts with all the values of its anchor."""


def require_within_limits(file: Path) -> None:
    """Raises InvalidInput. A file that is missing or is not YAML passes, because Compose explains that."""
    with suppress(OSError, yaml.YAMLError):
        _measure(read_user_text(file, LARGEST_CONFIGURATION, errors="replace"), file)


def _measure(text: str, file: Path) -> None:
    values = 0
    values_of_anchor: dict[str | None, int] = {}
    open_collections: list[tuple[str | None, int]] = []
    for event in yaml.parse(text, yaml.SafeLoader):
        if isinstance(event, yaml.CollectionStartEvent):
            open_collections.append((event.anchor, values))
            values += 1
        elif isinstance(event, yaml.CollectionEndEvent):
            anchor, values_before = open_collections.pop()
            values_of_anchor[anchor] = values - values_before
        elif isinstance(event, yaml.AliasEvent):
            values += values_of_anchor.get(event.anchor, 1)
        elif isinstance(event, yaml.ScalarEvent):
            values += 1
        if len(open_collections) > DEEPEST:
            raise InvalidInput(f"{file} is nested deeper than the limit of {DEEPEST} levels; is it the right file?")
        if values > MOST_VALUES:
            raise InvalidInput(f"{file} has more than the limit of {MOST_VALUES:,} values; do its aliases (*name) multiply?")
