"""The dashboards that people import are those that toolchain/dashboards.py declares."""

import json
from typing import Any

import pytest

from toolchain.dashboards import DASHBOARDS, FOLDER


def panels_of(name: str) -> list[dict[str, Any]]:
    panels: list[dict[str, Any]] = json.loads((FOLDER / f"{name}.json").read_text())["panels"]
    return panels


@pytest.mark.parametrize("name", DASHBOARDS)
def test_the_files_are_current(name: str) -> None:
    declared = DASHBOARDS[name].rows
    titles = [title for row, panels in declared.items() for title in (row, *(panel.title for panel in panels))]
    assert [panel["title"] for panel in panels_of(name)] == titles, "run make generate"
    queries = [query for panels in declared.values() for panel in panels for query in panel.queries]
    assert [target["expr"] for panel in panels_of(name) for target in panel.get("targets", ())] == queries


def test_there_is_no_other_file() -> None:
    assert {file.stem for file in FOLDER.iterdir()} == set(DASHBOARDS)
