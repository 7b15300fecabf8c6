"""Valkey 8.1 starts although it has saved a replica's role before that replica's shard id."""

import re
from pathlib import Path

from tests.live.harness import engine
from tests.live.ledger import fill, lost
from tests.smoke.checks import HANG_SECONDS


def test_a_node_starts_with_replicas_saved_in_another_shard(start):
    stack = start({"topology": "cluster", "engine": {"name": "valkey", "version": "8.1"}})
    access = stack.access()
    ledger = fill(access, "before")
    container = stack.container("node-3-2")
    container.stop()
    file = Path(engine().api.inspect_volume(access.inventory.node("node-3-2").volume)["Mountpoint"], "nodes.conf")
    misplaced, replicas = re.subn(r"shard-id=\w+(?=\S* \S*slave)", f"shard-id={'0' * 40}", file.read_text())
    assert replicas == 3
    file.write_text(misplaced)

    container.start()

    stack.wait_healthy(access, HANG_SECONDS)
    assert lost(access, ledger) == []
