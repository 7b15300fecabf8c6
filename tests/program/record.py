"""What a release registers for each topology, as files: the next release must not replace any of it.

Written by the release itself: `python -m tests.program.record 2026-11-26` makes `recorded/2026-11-26/<topology>.json`.
Passwords are those of the mocks.
"""

import json
import sys
from pathlib import Path
from typing import Any

from tests.program.test_components import Recorder, plan_of, register

FOLDER = Path(__file__).resolve().parent / "recorded"
TOPOLOGIES = ("standalone", "replication", "sentinel", "cluster")
NOT_RECORDED = ("uploads", "files", "digest", "inventory_json")
"""Configuration files: nothing that runs is made anew when they change."""


def recorded(recorder: Recorder) -> list[dict[str, Any]]:
    """Every resource of a stack: type, name and inputs, in a stable order; the provider's code is left out."""
    found = [
        {"type": one.typ, "name": one.name, "inputs": {k: v for k, v in one.inputs.items() if is_recorded(k)}}
        for one in recorder.resources
    ]
    return sorted(found, key=lambda one: (one["type"], one["name"]))


def is_recorded(name: str) -> bool:
    return name not in NOT_RECORDED and not name.startswith("__")


def write(release: str) -> None:
    folder = FOLDER / release
    folder.mkdir(parents=True, exist_ok=True)
    for topology in TOPOLOGIES:
        recorder, _ = register(plan_of(topology))
        (folder / f"{topology}.json").write_text(json.dumps(recorded(recorder), indent=1, sort_keys=True) + "\n")


if __name__ == "__main__":
    write(sys.argv[1])
