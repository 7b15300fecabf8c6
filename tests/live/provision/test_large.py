"""Large clusters on a small machine; part of the full run, with nothing beside them."""

import json
import os
from collections.abc import Callable, Iterator
from math import ceil
from pathlib import Path
from typing import Any

import pytest

from bench.many_nodes import processor_seconds
from tests.conftest import FIGURE
from tests.drills.drilling import json_of, run_drill
from tests.live.docker_hosts import HOSTS, Machines, stack_on
from tests.live.faults import server_process
from tests.live.harness import Result, Stack, throw_away_stack
from tests.live.ledger import fill, lost
from tests.live.lifecycle import Record
from topologies.spec.fields.tls import handshake_seconds
from topologies.spec.ports_and_subnets import MAX_SHARDS

pytestmark = [pytest.mark.full, pytest.mark.timed]

SHARDS = 12
SPEC: dict[str, Any] = {
    "topology": "cluster",
    "shards": SHARDS,
    "replicas": 1,
    "memory": {"maxmemory": "32mb"},
    "replication": {"backlog": "4mb", "replica_buffer": "16mb"},
}
UP_SECONDS = 240
SLOW_SECONDS = 720
"""For a command on three hosts, where 96 idle nodes take half of a slow machine."""


@pytest.fixture
def stack(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Stack]:
    with throw_away_stack("large", SPEC, tmp_path_factory.mktemp("large"), request.config) as made:
        yield made


def resident_bytes(pid: int) -> int:
    """Resident memory of a process of this machine."""
    lines = Path(f"/proc/{pid}/status").read_text().splitlines()
    return int(next(line for line in lines if line.startswith("VmRSS:")).split()[1]) * 1024


def test_24_nodes_come_up_need_little_memory_and_show_no_changes(stack: Stack, record_property: Record) -> None:
    came = stack.up(seconds=UP_SECONDS).ok()
    access = stack.access()
    assert len(access.inventory.nodes) == 2 * SHARDS
    stack.wait_healthy(access, 30)
    resident = sorted(resident_bytes(server_process(stack, node.name)) / 2**20 for node in access.inventory.nodes)
    limit = stack.container(access.inventory.nodes[0].name).attrs["HostConfig"]["Memory"] / 2**20
    spread = " / ".join(f"{value:.1f}" for value in (resident[0], resident[len(resident) // 2], resident[-1]))
    record_property(FIGURE, f"{stack.name}: {len(resident)} nodes up in {came.seconds:.1f} s")
    record_property(FIGURE, f"{stack.name}: an idle node holds {spread} MiB (min / median / max) of {limit:.0f} MiB")
    assert resident[-1] < limit / 3
    assert lost(access, fill(access, "large", 3000)) == []
    again = stack.up("--expect-no-changes").ok()
    record_property(FIGURE, f"{stack.name}: pulumi up without changes {again.seconds:.1f} s")


@pytest.mark.parametrize("nodes", [int(os.environ.get("NODES", "24"))])
def test_a_cluster_on_three_hosts_keeps_its_data_through_a_failover_and_fewer_shards(
    machines: Machines, nodes: int, pytestconfig: pytest.Config, tmp_path: Path, record_property: Record
) -> None:
    def show(figure: str) -> None:
        record_property(FIGURE, f"{nodes} nodes on three hosts: {figure}")

    def timed(step: str, command: Callable[[], Result]) -> Result:
        before = processor_seconds()
        result = command()
        show(f"{step} {result.seconds:.1f} s, processor {processor_seconds() - before:.1f} s")
        return result

    small = {"memory": {"maxmemory": "16mb"}, "replication": {"backlog": "1mb", "replica_buffer": "8mb"}}
    spec = {"topology": "cluster", "shards": nodes // 2, "replicas": 1, "tls": "required", "hosts": HOSTS, **small}
    spec["objectives"] = {"others_unavailable": 2}  # seconds: all hosts and the clients share the processors of one machine
    # The default for so many nodes on one host, because these hosts share one machine.
    spec["cluster"] = {"node_timeout_seconds": max(5, ceil(handshake_seconds(nodes)))}
    with stack_on(machines, "wide", tmp_path, pytestconfig, spec) as stack:
        stack.script("hosts", "join").ok()
        timed("first up", lambda: stack.script("up", seconds=SLOW_SECONDS)).ok()
        state = json_of(stack.pulumi("stack", "export", "--stack", stack.name))
        show(f"state {len(json.dumps(state)) / 1e6:.2f} MB")
        ledger = fill(stack.access(), "wide")
        timed("unchanged up", lambda: stack.up("--expect-no-changes")).ok()
        timed("preview", stack.preview).ok()
        timed("status", lambda: stack.script("status")).ok()
        timed("verify", lambda: stack.script("verify", seconds=SLOW_SECONDS)).ok()
        options = ("--no-up", "--rate", "200")
        drill = timed("drill", lambda: run_drill(stack, "crash-primary", tmp_path / "report", *options, seconds=SLOW_SECONDS))
        show(json_of(drill)["summary"])
        if nodes > 6:
            stack.configure(shards=str(nodes // 2 - 4))
            timed("four shards fewer", lambda: stack.up(seconds=SLOW_SECONDS)).ok()
        assert lost(stack.access(), ledger) == []
        drill.ok()  # last, so that a drill without an answer does not hide what scaling does


class TestLargestWithTls:
    """The most shards, with TLS on one engine. With replicas, a start of all nodes overloads two cores (docs/limits.md)."""

    @pytest.fixture(scope="class")
    @staticmethod
    def largest(pytestconfig: pytest.Config, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Stack]:
        spec = {**SPEC, "shards": MAX_SHARDS, "replicas": 0, "tls": "required", "backup": {"pause_milliseconds": 5000}}
        with throw_away_stack("largest", spec, tmp_path_factory.mktemp("largest"), pytestconfig) as made:
            made.script("up").ok()
            yield made

    def test_a_backup_of_one_moment_is_restored(self, largest: Stack) -> None:
        access = largest.access()
        ledger = fill(access, "before")
        largest.script("backup", "create").ok()
        later = fill(access, "later")
        largest.script("restore", "--accept-loss").ok()
        assert lost(access, ledger) == []
        assert lost(access, later) == list(later.acknowledged)

    def test_its_data_survives_down_and_up(self, largest: Stack) -> None:
        ledger = fill(largest.access(), "kept")
        largest.script("down").ok()
        largest.script("up").ok()
        assert lost(largest.access(), ledger) == []
