"""docs/guide/verify.md lists every group of checks."""

import ast
from pathlib import Path

import pytest

from topologies.paths import PACKAGE, PROJECT_FOLDER


@pytest.mark.parametrize("module", sorted((PACKAGE / "verify").glob("test_*.py")), ids=lambda module: module.stem)
def test_the_group_has_a_row(module: Path) -> None:
    title = str(ast.get_docstring(ast.parse(module.read_text()))).splitlines()[0]
    assert f"| {title.partition(':')[0]} |" in (PROJECT_FOLDER / "docs" / "guide" / "verify.md").read_text()
