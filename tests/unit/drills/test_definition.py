"""Drill files: what the catalogue has, what may differ by topology, and which stacks a drill refuses."""

import random
from pathlib import Path

import pytest

from tests.unit.drills.stacks import inventory
from tests.unit.observations import inventory_of
from topologies.drills.definition import catalogue, read
from topologies.drills.faults.targets import Roles, choose_targets
from topologies.drills.judge.objectives import objectives_of
from topologies.drills.load.load_plan import Load
from topologies.drills.runner import DrillRequest, criteria_of
from topologies.errors import InvalidInput
from topologies.paths import PROJECT_FOLDER
from topologies.spec.failover_time import Timing
from topologies.spec.failure_policy import FailurePolicy
from topologies.stack.inventory import Inventory

ALL = {"standalone", "replication", "sentinel", "cluster"}
REPLICATED = ALL - {"standalone"}
FAILING_OVER = {"sentinel", "cluster"}


@pytest.mark.parametrize(
    ("name", "topologies"),
    [
        ("crash-primary", REPLICATED), ("crash-restart", ALL), ("power-loss", ALL), ("hang-primary", REPLICATED),
        ("split-replicas", {"sentinel"}), ("isolate-primary", REPLICATED), ("switchover", REPLICATED), ("reshard",
        {"cluster"}), ("crash-replica", REPLICATED), ("lose-sentinels", {"sentinel"}), ("lose-majority", FAILING_OVER),
        ("restart-all", ALL), ("rolling-restart", ALL), ("replace-node", REPLICATED), ("replace-primary", FAILING_OVER),
        ("fill-disk", ALL), ("slow-link", ALL), ("slow-consumer", ALL), ("stop-primary", REPLICATED), ("flapping", ALL),
        ("deaf-primary", FAILING_OVER), ("mute-primary", FAILING_OVER), ("lose-everything", ALL), ("lose-one-shard",
        REPLICATED), ("corrupt-backup", ALL), ("point-in-time", ALL), ("crash-takeover", {"replication"}), ("hang-takeover",
        {"replication"}), ("isolate-takeover", {"replication"}), ("rotate-passwords", ALL),
        ("rotate-certificates", ALL), ("rotate-ca", ALL), ("enable-tls", ALL),
        ("lose-host", REPLICATED), ("lose-zone", REPLICATED), ("lose-site", ALL - {"cluster"}), ("crash-process", FAILING_OVER),
        ("reboot-host", FAILING_OVER), ("isolate-host", FAILING_OVER), ("slow-host", FAILING_OVER),
        ("restart-host", FAILING_OVER), ("shut-down-host", FAILING_OVER),
        ("reboot-all", FAILING_OVER), ("drain-host", FAILING_OVER), ("crash-endpoint", {"replication", "sentinel"}),
    ],
)  # fmt: skip
def test_the_catalogue_has_a_drill_for_every_topology_where_it_makes_sense(name: str, topologies: set[str]) -> None:
    assert set(catalogue()[name].topologies) == topologies


def test_every_drill_of_the_catalogue_has_targets_that_exist() -> None:
    for drill in catalogue().values():
        for topology in drill.topologies:
            stack = spread(inventory(topology))
            primaries = {shard: f"node-{shard}-1" if topology == "cluster" else "node-1" for shard in stack.shards}
            target = drill.on_topology(topology).fault.target
            assert choose_targets(target, Roles(stack, primaries), random.Random(5)), drill.name  # noqa: S311


def spread(stack: Inventory) -> Inventory:
    """The same stack on three Docker hosts."""
    nodes = tuple(node.model_copy(update={"docker_host": "abc"[number % 3]}) for number, node in enumerate(stack.nodes))
    return stack.model_copy(update={"nodes": nodes})


def test_the_loss_of_a_host_takes_all_its_nodes_and_never_the_clients() -> None:
    """There may be no choice: a sentinel stack has one primary, and helpers are usually on the first host."""
    stack = spread(inventory("cluster"))
    for seed in range(10):
        targets = choose_targets("host", Roles(stack, {1: "node-1-1", 2: "node-2-1", 3: "node-3-1"}), random.Random(seed))  # noqa: S311
        (host,) = {node.docker_host for node in targets}
        assert stack.with_helpers_beside([host]).helper_host != host
        assert list(targets) == [node for node in stack.nodes if node.docker_host == host]


def test_the_loss_of_a_zone_takes_one_with_a_primary() -> None:
    """Losing a zone without a primary causes no failover, and would prove nothing."""
    stack = spread(inventory("cluster"))
    zones = {"a": {"zone": "rack-1"}, "b": {"zone": "rack-1"}, "c": {"zone": "rack-2"}}
    stack = stack.model_copy(update={"spec": {**stack.spec, "hosts": zones}})
    for primary in stack.data_nodes:
        targets = choose_targets("zone", Roles(stack, {1: primary.name}), random.Random(1))  # noqa: S311
        assert {node.docker_host for node in targets} == ({"c"} if primary.docker_host == "c" else {"a", "b"})


@pytest.mark.parametrize(
    ("name", "timing", "lag", "seconds"),
    [
        ("isolate-primary", Timing("sentinel", down_after=2), 2, 6),
        ("isolate-primary", Timing("sentinel", down_after=5), 5, 8),
        ("isolate-primary", Timing("sentinel", down_after=5), 20, 23),
        ("isolate-primary", Timing("sentinel", down_after=5), None, 6),
        ("isolate-primary", Timing("cluster", node_timeout=5), None, 9),
        ("isolate-primary", Timing("replication"), 20, 2),
        ("split-replicas", Timing("sentinel", down_after=5), 20, 6),
        ("mute-primary", Timing("sentinel", down_after=5), 20, 1),
    ],
)
def test_a_primary_stays_cut_off_until_it_could_miss_its_limit(name, timing, lag, seconds):
    policy = FailurePolicy(timing, replicas=2, aof=True, fsync="everysec", lag=lag)
    assert catalogue()[name].on_topology(timing.topology).hold_seconds_under(policy) == seconds


DRILL = """
title: t
description: d
kind: crash
topologies: [sentinel, cluster]
fault: {do: kill-held}
hold_seconds: 3
"""


def test_a_field_can_differ_on_one_topology(tmp_path: Path) -> None:
    path = tmp_path / "my-drill.yaml"
    path.write_text(DRILL + "per_topology: {sentinel: {hold_seconds: 6, notes: [slow]}}\n")
    drill = read(path)
    assert (drill.on_topology("cluster").hold_seconds, drill.on_topology("sentinel").hold_seconds) == (3, 6)
    assert drill.on_topology("sentinel").notes == ("slow",)
    assert drill.on_topology("sentinel").fault == drill.fault


@pytest.mark.parametrize("wrong", ["sentinel: {holdd_seconds: 6}", "mesh: {hold_seconds: 6}", "cluster: {hold_seconds: -1}"])
def test_a_field_that_does_not_exist_is_refused_when_the_file_is_read(wrong: str, tmp_path: Path) -> None:
    path = tmp_path / "my-drill.yaml"
    path.write_text(DRILL + f"per_topology: {{{wrong}}}\n")
    with pytest.raises(InvalidInput, match="is not a drill"):
        read(path)


def test_a_drill_that_loses_all_data_is_refused_without_objectives_for_backups() -> None:
    drill = catalogue()["lose-everything"]
    for topology in sorted(ALL):
        assert "backup.objectives" in (drill.misfit(inventory(topology)) or "")
    with_objectives = inventory("cluster", backup={"objectives": {"rpo_seconds": 60, "rto_seconds": 120}})
    assert drill.misfit(with_objectives) is None
    limits = objectives_of(with_objectives)
    assert (limits.lost["data-loss"], limits.unavailable["data-loss"]) == (60, 120)


def test_a_drill_that_removes_a_node_with_its_data_needs_a_replica() -> None:
    """Otherwise `run-all` would delete a third of the keys of a cluster without replicas."""
    drill = catalogue()["replace-primary"]
    assert "needs 1 replica, and shop has 0" in (drill.misfit(inventory_of("cluster", replicas=0)) or "")
    assert drill.misfit(inventory("cluster")) is None


@pytest.mark.parametrize(("shards", "publish", "fits"), [(24, True, True), (25, True, False), (25, False, True)])
def test_tls_is_switched_on_only_where_the_published_ports_can_stay(shards: int, publish: bool, fits: bool) -> None:
    assert (
        catalogue()["enable-tls"].misfit(inventory_of("cluster", shards=shards, network={"publish": publish})) is None
    ) is fits


def test_a_drill_that_deletes_everything_needs_an_archive() -> None:
    drill = catalogue()["point-in-time"]
    assert "set backup.point_in_time to true" in (drill.misfit(inventory("cluster")) or "")
    archives = {"point_in_time": True, "objectives": {"lag_seconds": 60}}
    assert drill.misfit(inventory("cluster", backup=archives)) is None


@pytest.mark.parametrize(
    ("repository", "fits"), [("volume", True), ("/srv/backups", True), ("rest:https://host:8000/", True), ("b2:shop", False)]
)
def test_only_repositories_whose_files_a_drill_can_reach_are_damaged(repository: str, fits: bool) -> None:
    backup = {"repository": repository, "objectives": {"rpo_seconds": 60, "rto_seconds": 120}}
    assert (catalogue()["corrupt-backup"].misfit(inventory("cluster", backup=backup)) is None) is fits


def test_the_guide_names_every_drill() -> None:
    guide = (PROJECT_FOLDER / "docs" / "guide" / "drills.md").read_text()
    assert [name for name in catalogue() if f"`{name}`" not in guide] == []


@pytest.mark.parametrize(
    ("target", "objectives", "limit"),
    [
        ("primary", "{}", "bound"), ("primary of shard 2", "{}", "bound"),
        ("all", "{}", "any"), ("shard", "{}", "any"), ("primaries", "{}", "any"), ("all", "{unavailable: {restart: 9}}", 9),
    ],
)  # fmt: skip
def test_a_restart_has_a_default_bound_only_for_one_primary(tmp_path, target, objectives, limit):
    file = tmp_path / "mine.yaml"
    fields = f"kind: restart, topologies: [cluster], fault: {{do: kill, target: {target}}}, objectives: {objectives}"
    file.write_text(f"{{title: Mine, description: Mine, {fields}}}")
    criteria = criteria_of(DrillRequest(read(file), tmp_path), Load(), inventory_of("cluster"))
    assert criteria.objectives.unavailable["restart"] == limit
