"""docs/guide/spec.md describes every field, with the default that the models have."""

import re
from typing import Any

import pytest
from pydantic.fields import FieldInfo
from pydantic_core import PydanticUndefined

from topologies.byte_sizes import write_bytes
from topologies.paths import PROJECT_FOLDER
from topologies.spec.field_paths import FREE_SECTIONS, all_fields, by_word, section_of
from topologies.spec.server_parameters import recorded

GUIDE = (PROJECT_FOLDER / "docs" / "guide" / "spec.md").read_text()
ROWS = {
    path: (default, text) for path, default, text in re.findall(r"^\| `([a-zA-Z_.]+)` \| (.*?) \| (.*) \|$", GUIDE, re.MULTILINE)
}
BY_WORD = {f"{path}.{word}" for path, info in all_fields().items() for word in by_word(info)}
LEAVES = {
    path: info
    for path, info in all_fields().items()
    if section_of(info) is None and path not in FREE_SECTIONS and path not in BY_WORD
}


def written(info: FieldInfo) -> str:
    """A default as the guide writes it."""
    value: Any = info.default
    if isinstance(value, bool):
        return "true" if value else "false"
    if isinstance(value, int) and value >= 1024**2:
        return write_bytes(value)
    if isinstance(value, tuple):
        return str([list(pair) for pair in value])
    return str(value)


@pytest.mark.parametrize("path", LEAVES)
def test_the_guide_has_a_row_for_every_field(path: str) -> None:
    assert path in ROWS
    assert ROWS[path][1].strip()


def test_the_guide_describes_no_field_that_there_is_not() -> None:
    assert {path for path in ROWS if "." in path} <= set(LEAVES)


@pytest.mark.parametrize(
    "path", [path for path, info in LEAVES.items() if info.default is not None and info.default is not PydanticUndefined]
)
def test_the_guide_says_the_default_of_the_models(path: str) -> None:
    shown = ROWS[path][0].replace("`", "").split(" (")[0]
    assert shown == written(LEAVES[path])


def test_the_guide_names_the_engines_that_there_are() -> None:
    lines = (PROJECT_FOLDER / "docs" / "guide" / "engines.md").read_text().splitlines()
    tested = {cells[1].strip().lower(): cells[2] for line in lines if len(cells := line.split("|")) > 2}
    assert all(version in tested[engine] for engine, version in recorded())
