"""Test disks lose what was not synced when their power is cut, and nothing else. They are gone afterwards."""

from collections.abc import Iterator
from typing import Any

import pytest

from tests.live.harness import engine
from tests.unit.drills.stacks import inventory
from tests.waiting import wait_until
from topologies.docker.containers import owned_objects
from topologies.drills import twin
from topologies.drills.faults.containers import HELPER_IMAGE, StackContainers
from topologies.drills.faults.disk import lost_bytes, run_on_disk
from topologies.errors import Undetermined
from topologies.stack.inventory import NodeEntry

STACK = inventory("standalone").model_copy(update={"stack": "t-drill-disks"})
MEGABYTES = 64
SYNCED, UNSYNCED = 1000, 5000
WRITER = f"""
import os, time
os.chmod("/data", 0o700)
with open("/data/log", "wb", buffering=0) as log:
    log.write(b"x" * {SYNCED})
    os.sync()
    log.write(b"y" * {UNSYNCED})
    print("written", flush=True)
    time.sleep(600)
"""


@pytest.fixture
def node() -> Iterator[NodeEntry]:
    """A node whose data volume is a test disk."""
    found = STACK.nodes[0].model_copy(update={"volume": "t-drill-disks-data"})
    try:
        twin.create_disks(engine(), STACK.stack, [found.volume], MEGABYTES)
        yield found
    except Undetermined as error:
        pytest.skip(str(error))
    finally:
        owned_objects.remove_own(engine(), twin.PURPOSE, STACK.stack)
        assert owned_objects.find(engine(), twin.PURPOSE, STACK.stack) == []


def test_a_power_cut_loses_what_was_not_synced(node: NodeEntry) -> None:
    containers = StackContainers(STACK)
    writer: Any = engine().containers.run(
        HELPER_IMAGE, ["-c", WRITER], entrypoint="python3", user="0:0", detach=True, network_mode="none",
        volumes={node.volume: {"bind": "/data", "mode": "rw"}}, labels=owned_objects.labels(twin.PURPOSE, STACK.stack),
    )  # fmt: skip
    wait_until("the first write", lambda: "" if b"written" in writer.logs() else "nothing yet", 30)
    writer.pause()
    before = run_on_disk(containers, node, "cut")
    writer.remove(force=True)
    after = run_on_disk(containers, node, "sizes")
    assert (before, after) == ({"log": SYNCED + UNSYNCED}, {"log": SYNCED})
    assert lost_bytes(before, after) == {"log": UNSYNCED}


def test_a_full_disk_has_room_again_afterwards(node: NodeEntry) -> None:
    containers = StackContainers(STACK)
    taken = run_on_disk(containers, node, "fill")
    assert taken > MEGABYTES << 19
    assert run_on_disk(containers, node, "fill") == taken, "the same file is filled again"
    run_on_disk(containers, node, "free")
    assert run_on_disk(containers, node, "sizes") == {}
