"""The keys of `--json` that only a running stack shows: additions pass, removals and renames fail.

tests/unit/surface has the other keys, and those of each release. To record a release (without DIR: this checkout):

    RECORD_VERSION=0.2.0 RECORD_CHECKOUT=DIR pytest --full tests/live/stack/test_json_keys.py
"""

import json
import os
from pathlib import Path
from typing import Any

import pytest

from tests.live.harness import ROOT, Stack, build_image, throw_away_stack
from tests.live.ledger import fill
from tests.live.programs import Program
from tests.live.releases import up_with
from tests.unit.surface.public_surface import json_keys
from tests.waiting import wait_until

pytestmark = pytest.mark.full

RELEASED = ROOT / "tests" / "unit" / "surface" / "released"
SPECS = {
    "replication": {"topology": "replication", "replicas": 1, "backup": {"point_in_time": True}},
    "cluster": {"topology": "cluster", "replicas": 0},
}
COMMANDS = {
    "replication": (
        "backup create", "backup list", "backup show latest", "backup verify latest", "backup check", "backup prune --dry-run",
        "backup rehearse latest", "archive ranges", "restore --at {second} --accept-loss", "restore --accept-loss",
        "restore --abandon", "switchover", "rotate passwords --grace 0s",
    ),
    "cluster": (
        "digest", "drift", "verify", "benchmark --rounds 3 --seconds 0.5 --keys 100", "metrics-config --output {folder}/metrics",
        "reshard --dry-run --weights 1=1.01", "reshard --weights 1=1.01", "repair --dry-run", "repair",
        "drill run crash-restart --no-up --report {folder}/report",
    ),
}  # fmt: skip


def printed(stack: Stack, checkout: Path, line: str) -> Any:
    command = [f"{checkout}/.venv/bin/python", "-m", "topologies.commands", *line.split(), "--json", "--stack", stack.name]
    done = Program(checkout, stack.name, stack.env).attempt(*command)
    assert done.stdout, f"{line} ended with {done.returncode}: {done.stderr}"
    return json.loads(done.stdout)


def archived_second(stack: Stack, checkout: Path) -> int:
    """The latest second that can be restored."""
    ranges = []

    def missing() -> str:
        ranges.extend(printed(stack, checkout, "archive ranges")["all"])
        return "" if ranges else "nothing is archived"

    wait_until("the archive to begin", missing, 120)
    return ranges[-1][1]


@pytest.mark.parametrize("topology", SPECS)
def test_no_key_that_was_released_is_removed_or_renamed(topology, tmp_path, pytestconfig):
    checkout, found = Path(os.environ.get("RECORD_CHECKOUT", ROOT)), set()
    build_image("redis-8.0")
    build_image("client")
    with throw_away_stack("json", SPECS[topology], tmp_path, pytestconfig) as stack:
        up_with(checkout, stack)
        fill(stack.access(), "key", 200)
        for line in COMMANDS[topology]:
            second = archived_second(stack, checkout) if "{second}" in line else None
            data = printed(stack, checkout, line.format(second=second, folder=stack.folder))
            found |= set(json_keys(f"json {line.partition(' --')[0]} ", data))
    if version := os.environ.get("RECORD_VERSION"):
        (RELEASED / f"{version}.{topology}").write_text("".join(f"{key}\n" for key in sorted(found)))
    released = {key for file in RELEASED.glob(f"*.{topology}") for key in file.read_text().splitlines()}
    assert released
    assert sorted(released - found) == []
