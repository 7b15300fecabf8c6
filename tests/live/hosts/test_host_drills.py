"""A drill on four Docker hosts finds a placement that was broken by hand."""

import random
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.live.docker_hosts import FOUR_HOSTS, SPEC_WITH_ZONES, Machines, stack_on, three_hosts
from tests.live.harness import Result, Stack, run
from topologies.errors import ExitCode
from topologies.health.observing.observation import observe_stack
from topologies.health.observing.shards import live_shards
from topologies.servers.node_connections import Fleet

DRILL_SECONDS = 400
BACK = "writes are back"
"""The line that a drill prints when a replica took over during the fault."""

pytestmark = [pytest.mark.full, pytest.mark.timed]


@pytest.fixture(scope="module")
def machines() -> Iterator[Machines]:
    with three_hosts(len(FOUR_HOSTS)) as found:
        yield found


@pytest.fixture(scope="module")
def stack(machines: Machines, request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Stack]:
    with stack_on(machines, "zones", tmp_path_factory.mktemp("stack"), request.config, SPEC_WITH_ZONES) as made:
        made.script("hosts", "join").ok()
        made.script("up").ok()
        yield made


def drill(stack: Stack, report: Path, name: str, *options: str) -> Result:
    command = [sys.executable, "scripts/drill.py", "run", name, "--stack", stack.name, "--no-up", "--report", str(report)]
    return run([*command, *options], stack.env, DRILL_SECONDS)


def test_copies_of_a_shard_that_were_moved_to_one_host_are_found_and_separated(stack: Stack, tmp_path: Path) -> None:
    """Two replicas change places, so that each shard still has one."""
    access = stack.access()
    host_of = {node.name: node.docker_host for node in access.inventory.data_nodes}
    shards = live_shards(observe_stack(access), access.inventory).values()
    here, there, moved = next(
        (here, there, name)
        for here in shards
        for there in shards
        for name in there.replicas
        if here is not there and host_of[name] == host_of[here.primary or ""]
    )
    with Fleet(access) as fleet:
        for replica, primary in ((moved, here.primary), (here.replicas[0], there.primary)):
            fleet.links[replica].ask("CLUSTER", "REPLICATE", str(fleet.links[primary or ""].ask("CLUSTER", "MYID")))
    stack.wait_healthy(access, 60)
    stack.script("status").failed(ExitCode.MISSED).says(f"copies of shard {here.number}, share host {host_of[moved]}")
    stack.script("verify").failed(ExitCode.MISSED).says(f"copies of shard {here.number} share a host")
    hosts = sorted({host_of[shard.primary or ""] for shard in shards})
    seed = next(seed for seed in range(100) if random.Random(seed).choice(hosts) == host_of[moved])  # noqa: S311
    lost = drill(stack, tmp_path, "lose-host", "--seed", str(seed)).failed(ExitCode.MISSED).says("stopped for")
    assert BACK not in lost.text
    stack.script("hosts", "spread").ok()
    assert "share host" not in stack.script("status").ok().text
