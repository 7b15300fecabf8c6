"""docs/guide/connecting.md links to every example, and states the timeouts that a stack computes."""

import re

import pytest

from tests.live.harness import ROOT
from topologies.plan.outputs import timing
from topologies.spec.fields.stack import Spec

PAGE = ROOT / "docs" / "guide" / "connecting.md"
LINKED = re.compile(r"\]\(\.\./\.\./(examples/[^)]+)\)")
FOLDERS = {"python": "*.py", "node": "**/*.mjs", "go": "*.go"}
OTHERS = {f"examples/node/{name}.mjs" for name in ("uses", "shop", "node-redis/commands", "ioredis/commands")}
"""Not about connecting."""


def examples() -> set[str]:
    return {
        str(path.relative_to(ROOT))
        for folder, pattern in FOLDERS.items()
        for path in (ROOT / "examples" / folder).glob(pattern)
        if "node_modules" not in path.parts
    } - OTHERS


def test_the_guide_links_to_every_example() -> None:
    assert examples() <= set(LINKED.findall(PAGE.read_text()))


@pytest.mark.parametrize("topology", ["standalone", "replication", "sentinel", "cluster"])
def test_the_guide_says_the_patience_of_the_defaults(topology: str) -> None:
    patience = timing(Spec.model_validate({"topology": topology}))["patience_seconds"]
    row = next(line for line in PAGE.read_text().splitlines() if line.startswith("| `patience_seconds`"))
    others = topology in ("standalone", "replication")
    assert f"{patience} ({'others' if others else topology})" in row


def test_patience_outlasts_the_longest_window_that_the_spec_bounds() -> None:
    quick = timing(Spec.model_validate({"topology": "cluster", "cluster": {"node_timeout_seconds": 2}}))
    assert quick == {"connect_seconds": 1, "command_seconds": 2, "patience_seconds": 11}
    slow = timing(Spec.model_validate({"topology": "cluster", "cluster": {"node_timeout_seconds": 30}}))
    assert slow["patience_seconds"] > 2 * 30 + 1.3


def test_patience_is_that_of_a_restart_where_no_replica_may_take_over() -> None:
    """With one replica and one that must confirm, the promoted node refuses writes until the old one is back."""
    alone = {"topology": "cluster", "replicas": 1, "replication": {"min_replicas_to_write": 1}}
    assert timing(Spec.model_validate(alone)) == timing(Spec.model_validate({"topology": "standalone"}))
