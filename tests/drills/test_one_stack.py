"""Failovers in a row on one stack: what an earlier one leaves behind must not change the next one."""

import contextlib
import time

import pytest

from tests.drills.drilling import run_drill
from tests.live.crashes import Crashes
from tests.live.harness import build_image
from topologies.drills.faults.containers import StackContainers
from topologies.drills.faults.network import CLEAN, NetworkHelper, apply_script, drop_rules
from topologies.spec import engine_versions

DOWN_AFTER_SECONDS = 3
IN_A_ROW = ("crash-primary", "crash-process", "hang-primary", "stop-primary", "isolate-primary", "crash-process", "switchover")


@pytest.fixture
def stack(make, engine):
    version = engine_versions.tested_versions(engine)[0]
    build_image(f"{engine}-{version}")
    sentinel = {"down_after_seconds": DOWN_AFTER_SECONDS}
    return make({"topology": "sentinel", "engine": {"name": engine, "version": version}, "sentinel": sentinel})


@pytest.mark.full
@pytest.mark.separate(seconds=200)
@pytest.mark.parametrize("engine", ["redis"])
def test_every_failover_meets_its_objectives_after_the_others(stack, tmp_path):
    """`crash-process` allows one second, which only the fast failover meets."""
    for number, name in enumerate(IN_A_ROW):
        run_drill(stack, name, tmp_path / str(number)).ok()


@pytest.mark.separate(seconds=70)
@pytest.mark.release
@pytest.mark.parametrize("engine", ["valkey"])
def test_one_sentinel_cannot_depose_the_primary_after_a_failover(stack, tmp_path):
    """Valkey's sentinels remember the votes of their peers after an outage."""
    run_drill(stack, "crash-primary", tmp_path / "lost").ok()
    with Crashes(stack).under_load() as load:
        primary = load.inventory.node(load.writer())
        for sentinel in load.inventory.sentinels:
            with contextlib.closing(NetworkHelper(StackContainers(load.inventory), sentinel)) as network:
                network.run(apply_script(drop_rules([primary.address], "both")))
                load.await_node(sentinel.name, lambda node: "s_down" in node.sentinel.watched.flags)
                time.sleep(2)  # enough for an election
                network.run(CLEAN)
            load.await_healthy()
            assert load.writer() == primary.name
        assert load.check() == 0
    run_drill(stack, "crash-process", tmp_path / "crashed").ok()
