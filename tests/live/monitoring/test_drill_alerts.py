"""Drills raise the alerts that they declare: one drill for each cause. test_crashes_and_drills.py runs three more.

The time limits of the drills are not judged here, so other tests may run beside these.
"""

import pytest

from tests.live.docker_hosts import SPEC, stack_on
from tests.live.harness import build_image, throw_away_stack
from tests.live.monitored import SCRAPE_SECONDS, SMALL, alerts_check, missing_nodes
from tests.waiting import wait_until

pytestmark = [pytest.mark.full, pytest.mark.separate(seconds=240)]


def watched(stack):
    build_image("monitoring")
    stack.script("up").ok()
    wait_until("all metrics", lambda: missing_nodes(stack), SCRAPE_SECONDS, 1)
    return stack


@pytest.mark.parametrize(
    ("topology", "drills"),
    [
        ("cluster", "crash-primary slow-consumer replace-primary crash-replica"),
        ("sentinel", "split-replicas lose-sentinels"),
        ("replication", "hang-takeover"),
    ],
    ids=["cluster", "sentinel", "replication"],
)
def test_on_one_host(topology, drills, tmp_path, pytestconfig):
    with throw_away_stack("declared", {**SMALL, "topology": topology}, tmp_path, pytestconfig) as stack:
        watched(stack)
        for drill in drills.split():
            assert alerts_check(stack, drill).endswith("fired in time")


def test_on_several_hosts(machines, tmp_path, pytestconfig):
    spec = {**SPEC, "healing": {"steady_seconds": 5}, "monitoring": {}}
    with stack_on(machines, "declared", tmp_path, pytestconfig, spec) as stack:
        stack.script("hosts", "join").ok()
        watched(stack)
        for drill in ("restart-host", "lose-host"):
            assert alerts_check(stack, drill).endswith("fired in time")
