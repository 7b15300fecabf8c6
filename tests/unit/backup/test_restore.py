"""What a restore decides and writes: which shard goes where, files in place of old ones, nothing lost before all is checked."""

import dataclasses
import hashlib
import os
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, cast
from unittest.mock import MagicMock

import pytest

from tests.unit.backup.test_backup_parts import CLUSTER_SLOTS, inventory, manifest, node, record
from tests.unit.backup.test_restore_files import run_exchange
from tests.unit.observations import formed, grouped, identifier, silent, with_line
from tests.unit.observations import observed as live
from topologies.backup.job.protocol import Chunk, Exchange, WantedFile
from topologies.backup.repository.manifest import Manifest
from topologies.backup.restore import by_files as restore_module
from topologies.backup.restore import exchange_files as fetch_module
from topologies.backup.restore import prepare_nodes
from topologies.backup.restore.by_files import _choose_files, not_serving, restore_by_files
from topologies.backup.restore.compatibility import FilesDoNotFit, assign_files, engine_problem, require_capacity, require_no_data
from topologies.backup.restore.options import RestoreOptions
from topologies.backup.stack_backups import StackBackups
from topologies.errors import CheckFailed, HoldsData, Unreachable, UsageError
from topologies.health.observing.observation import ClusterView, NodeState, Observation
from topologies.servers.capacity import Capacity
from topologies.servers.replies import ClusterNode, data_memory_bytes
from topologies.spec.fields.backup import BackupSettings
from topologies.stack.inventory import Access, Credentials

WHOLE = tuple(record(number, CLUSTER_SLOTS[number - 1]) for number in (1, 2, 3))


def observed(shop: Any, slots: dict[str, Any]) -> Observation:
    """Every data node as provisioned; primaries of a cluster serve `slots`."""

    def state(entry: Any) -> NodeState:
        view = None
        if shop.topology == "cluster":
            mine = slots.get(entry.name, ())
            me = ClusterNode("i" + entry.name, entry.address, entry.port, frozenset({"myself", "master"}), None, 1, True, mine)
            view = ClusterView("i" + entry.name, True, 1, 2000, (me,))
        role = "primary" if entry.member == 1 else "replica"
        return NodeState(entry.name, info=node(role).info, cluster=view)

    return Observation(shop.stack, shop.topology, 0.0, 0.0, tuple(state(entry) for entry in shop.data_nodes))


ROOMY = Capacity(databases=16, maxmemory_bytes=0, backlog_bytes=0)


def test_shards_go_to_the_nodes_that_serve_their_slots_whatever_their_numbers() -> None:
    shop = inventory("cluster", replicas=1)
    seen = observed(shop, {"node-1-1": CLUSTER_SLOTS[2], "node-2-1": CLUSTER_SLOTS[0], "node-3-1": CLUSTER_SLOTS[1]})
    files = assign_files(manifest(WHOLE), seen, shop)
    assert {name: shard.shard for name, shard in files.items()} == {"node-1-1": 3, "node-2-1": 1, "node-3-1": 2}


def test_a_single_primary_takes_a_single_shard_whatever_its_topology() -> None:
    one = manifest((record(1),), topology="standalone", shard_count=1)
    shop = inventory("sentinel")
    assert {name: s.shard for name, s in assign_files(one, observed(shop, {}), shop).items()} == {"node-1": 1}


def test_other_shards_cannot_load_the_files() -> None:
    shop = inventory("cluster", replicas=0)
    other_slots = observed(shop, {"node-1-1": ((0, 99),), "node-2-1": ((100, 999),), "node-3-1": ((1000, 16383),)})
    with pytest.raises(FilesDoNotFit, match="0-5460"):
        assign_files(manifest(WHOLE), other_slots, shop)
    single = inventory("standalone")
    with pytest.raises(FilesDoNotFit):
        assign_files(manifest(WHOLE), observed(single, {}), single)


def test_a_single_shard_is_restored_on_the_nodes_that_it_has_now() -> None:
    shop = inventory("cluster", replicas=1)
    moved = {node.name: node.name.replace("-2", "-1") if node.member == 2 else node.name for node in shop.data_nodes}
    moved |= {"node-1-1": "node-2-2", "node-1-2": "node-2-2", "node-2-2": "node-2-2"}  # made for shard 2, now primary of shard 1
    seen = live(shop, grouped(shop, moved))
    slots = {name: seen.of(name).cluster.slots for name in ("node-2-2", "node-2-1", "node-3-1")}  # type: ignore[union-attr]
    source = manifest(tuple(record(number, found) for number, found in enumerate(slots.values(), start=1)))
    files, nodes = _choose_files(source, seen, shop, 2)
    assert (list(files), [node.name for node in nodes]) == (["node-2-1"], ["node-2-1"])
    files, nodes = _choose_files(source, seen, shop, 1)
    assert (list(files), [node.name for node in nodes]) == (["node-2-2"], ["node-1-1", "node-1-2", "node-2-2"])
    with pytest.raises(UsageError, match="no shard 4"):
        _choose_files(source, seen, shop, 4)


def test_replicas_wait_until_nobody_takes_their_restored_primary_for_failed() -> None:
    shop = inventory("cluster", replicas=0)
    states = formed(shop)
    primaries = [shop.node("node-2-1")]
    assert not_serving(live(shop, states), primaries) == []
    doubting = with_line(states["node-1-1"], identifier("node-2-1"), flags=frozenset({"master", "fail"}))
    assert not_serving(live(shop, {**states, "node-1-1": doubting}), primaries) == ["node-2-1"]
    assert not_serving(live(shop, {**states, "node-2-1": silent("node-2-1")}), primaries) == ["node-2-1"]


def test_a_backup_of_a_newer_engine_is_refused_with_the_version_that_it_needs() -> None:
    shop = inventory("cluster")
    assert engine_problem(manifest(WHOLE, version="8.0.6"), shop) is None
    assert "engine.version 8.2 or later" in str(engine_problem(manifest(WHOLE, version="8.2.0"), shop))
    assert "cannot read" in str(engine_problem(manifest(WHOLE, engine="valkey"), shop))


def of_one_shard(**more: Any) -> Manifest:
    return manifest((record(1).model_copy(update=more.pop("record", {})),), topology="replication", shard_count=1, **more)


def require(source: Manifest, capacity: Capacity) -> None:
    require_capacity("shop", source, {"node-1": source.shards[0]}, {"node-1": capacity})


def test_a_stack_that_is_nearly_full_can_restore_its_own_backup() -> None:
    """62 MB of 64 MiB are used: 44 MB of data and a replication backlog of 16 MiB. As seen on a stack."""
    fields = {
        "used_memory": "64959264", "used_memory_startup": "675992", "mem_total_replication_buffers": "16854288",
        "mem_clients_normal": "22425",
    }  # fmt: skip
    noted = {"used_memory_bytes": 64_959_264, "data_memory_bytes": data_memory_bytes(fields)}
    own = Capacity(databases=16, maxmemory_bytes=64 << 20, backlog_bytes=16 << 20)
    require(of_one_shard(record=noted), own)
    earlier_release = {**noted, "data_memory_bytes": None}
    require(of_one_shard(record=earlier_release, parameters={"data": {"repl-backlog-size": str(16 << 20)}}), own)
    always_full = {"used_memory_bytes": 67_108_872, "data_memory_bytes": 66_300_000}  # a cache that evicts, after a backup
    require(of_one_shard(record=always_full), own)
    with pytest.raises(CheckFailed, match=r"`redis-topologies up --stack shop --set memory\.maxmemory=91mb`"):
        require(of_one_shard(record=noted), dataclasses.replace(own, maxmemory_bytes=40 << 20))


def test_a_server_that_may_not_load_the_files_does_not_get_them() -> None:
    """It would end at every start, when the old data is gone already."""
    require(of_one_shard(parameters={"data": {"databases": "16"}}), ROOMY)
    with pytest.raises(FilesDoNotFit, match="64 databases"):
        require(of_one_shard(parameters={"data": {"databases": "64"}}), ROOMY)
    with pytest.raises(FilesDoNotFit, match="modules bloom"):
        require(of_one_shard(modules=("bloom",)), ROOMY)
    require(of_one_shard(modules=("bloom",)), dataclasses.replace(ROOMY, modules=frozenset({"bloom", "search"})))


def test_functions_are_data_too() -> None:
    shop = inventory("standalone")
    state = observed(shop, {}).nodes[0]

    def holding(**fields: int) -> Observation:
        info = dataclasses.replace(cast(Any, state.info), **fields)
        return Observation(shop.stack, shop.topology, 0.0, 0.0, (NodeState(state.name, info=info),))

    require_no_data(holding(keys=0), shop.data_nodes)
    with pytest.raises(HoldsData, match="holds functions"):
        require_no_data(holding(keys=0, function_libraries=2), shop.data_nodes)
    with pytest.raises(HoldsData, match="holds 3 keys"):
        require_no_data(holding(keys=3), shop.data_nodes)


@pytest.fixture
def volumes(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """The volumes of a primary and a replica that hold old data and know their roles."""
    monkeypatch.setattr(os, "chown", lambda *_: None)
    for name in ("one", "two"):
        folder = tmp_path / name
        (folder / "appendonlydir").mkdir(parents=True)
        (folder / "appendonlydir" / "appendonly.aof.7.incr.aof").write_text("old")
        (folder / "dump.rdb").write_text("old")
        (folder / "nodes.conf").write_text("who I am")
    return tmp_path


def bring(volumes: Path, stored: bytes, promised: bytes, aof: bool = True, when_prepared: Any = None) -> None:
    def fetch(write: Any) -> None:
        for at in range(0, len(stored), 3):
            write(Chunk("one", stored[at : at + 3]))

    wanted = [WantedFile("one", "snap", "shard-1.rdb", len(promised), hashlib.sha256(promised).hexdigest())]
    caller = MagicMock(await_go_on=MagicMock(side_effect=when_prepared))
    run_exchange(Exchange("20260101", wanted, ["two"], aof), fetch, volumes, caller)


def test_an_rdb_becomes_the_base_of_an_append_only_file(volumes: Path) -> None:
    bring(volumes, b"REDIS data", b"REDIS data")
    files = {path.name: path.read_bytes() for path in (volumes / "one" / "appendonlydir").iterdir()}
    assert files == {
        "appendonly.aof.1.base.rdb": b"REDIS data",
        "appendonly.aof.1.incr.aof": b"",
        "appendonly.aof.manifest": b"file appendonly.aof.1.base.rdb seq 1 type b\nfile appendonly.aof.1.incr.aof seq 1 type i\n",
    }
    assert not (volumes / "one" / "dump.rdb").exists()
    assert (volumes / "one" / "nodes.conf").read_text() == "who I am"


def test_a_stack_without_append_only_files_gets_a_snapshot_file(volumes: Path) -> None:
    bring(volumes, b"REDIS data", b"REDIS data", aof=False)
    assert (volumes / "one" / "dump.rdb").read_bytes() == b"REDIS data"
    assert not (volumes / "one" / "appendonlydir").exists()


def test_replicas_are_emptied_and_all_volumes_fenced(volumes: Path) -> None:
    bring(volumes, b"REDIS data", b"REDIS data")
    assert not (volumes / "two" / "appendonlydir").exists()
    assert (volumes / "two" / "nodes.conf").exists()
    assert [(volumes / name / "fenced").read_text() for name in ("one", "two")] == ["20260101\n"] * 2
    assert [(volumes / name / "restored").exists() for name in ("one", "two")] == [True, False]


@pytest.mark.parametrize("stored", [b"REDIS dat", b"REDIS dbta", b"REDIS data and more"])
def test_a_file_that_is_not_the_stored_one_replaces_nothing(volumes: Path, stored: bytes) -> None:
    with pytest.raises(CheckFailed, match="is not what was stored"):
        bring(volumes, stored, b"REDIS data")
    assert (volumes / "one" / "appendonlydir" / "appendonly.aof.7.incr.aof").read_text() == "old"
    assert (volumes / "two" / "dump.rdb").read_text() == "old"
    assert not list(volumes.glob("*/fenced"))
    assert not list(volumes.glob("*/restore.part"))


def test_without_room_nothing_is_replaced(volumes: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(fetch_module, "DISK_RESERVE", 1e12)
    with pytest.raises(Unreachable, match="of disk space are needed"):
        bring(volumes, b"REDIS data", b"REDIS data")
    assert (volumes / "one" / "dump.rdb").read_text() == "old"


def test_what_an_interrupted_restore_left_beside_is_written_anew(volumes: Path) -> None:
    (volumes / "one" / "restore.part").mkdir()
    (volumes / "one" / "restore.part" / "dump.rdb").write_text("half")
    bring(volumes, b"REDIS data", b"REDIS data")
    assert not (volumes / "one" / "restore.part").exists()
    assert not (volumes / "one" / "dump.rdb").exists()


def test_what_a_killed_exchange_set_aside_does_not_stop_the_next_one(volumes: Path) -> None:
    for name in ("one", "two"):
        (volumes / name / "replaced.part" / "appendonlydir").mkdir(parents=True)
        (volumes / name / "replaced.part" / "appendonlydir" / "appendonly.aof.3.incr.aof").write_text("older")
    bring(volumes, b"REDIS data", b"REDIS data")
    assert not list(volumes.glob("*/replaced.part"))
    assert not (volumes / "two" / "appendonlydir").exists()


def test_nothing_is_exchanged_when_what_was_fetched_is_gone(volumes: Path) -> None:
    with pytest.raises(CheckFailed, match="fetched for one are gone"):
        bring(volumes, b"data", b"data", when_prepared=lambda: shutil.rmtree(volumes / "one" / "restore.part"))
    assert (volumes / "two" / "dump.rdb").read_text() == "old"
    assert not list(volumes.glob("*/fenced"))


def test_what_is_fetched_and_not_wanted_any_more_is_removed(volumes: Path) -> None:
    def interrupt() -> None:
        assert list(volumes.glob("*/restore.part"))
        raise KeyboardInterrupt

    with pytest.raises(KeyboardInterrupt):
        bring(volumes, b"data", b"data", when_prepared=interrupt)
    assert not list(volumes.glob("*/restore.part"))
    assert (volumes / "one" / "dump.rdb").read_text() == "old"


def restore_until_the_kill(monkeypatch: pytest.MonkeyPatch, source: Manifest, shop: Any, seen: list[Observation], **options: Any):
    """Run a restore that sees the stack before and after the files came. Raises InterruptedError when it kills the nodes."""
    before, after = seen
    monkeypatch.setattr(restore_module.Containers, "kill", MagicMock(side_effect=InterruptedError))
    monkeypatch.setattr(restore_module, "start_nodes", lambda *_, **__: before)
    monkeypatch.setattr(restore_module, "_read_capacities", lambda _, nodes: {node.name: ROOMY for node in nodes})
    monkeypatch.setattr(restore_module, "close_for_restore", lambda *arguments: arguments[-1]())
    monkeypatch.setattr(restore_module, "observe_stack", lambda _: after)
    monkeypatch.setattr(restore_module, "run_job", lambda *_, on_prepared, **__: on_prepared())
    access = Access(inventory=shop, credentials=Credentials.of({}))
    restore_by_files(StackBackups("shop", BackupSettings()), access, source, print, options=RestoreOptions(**options))


def test_what_applications_wrote_while_the_files_came_is_not_replaced_unless_it_was_given_up(
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    shop = inventory("standalone")
    state = observed(shop, {}).nodes[0]
    assert state.info is not None

    def holding(keys: int) -> Observation:
        info = dataclasses.replace(cast(Any, state.info), keys=keys)
        return Observation(shop.stack, shop.topology, 0.0, 0.0, (NodeState(state.name, info=info),))

    one = manifest((record(1),), topology="standalone", shard_count=1)
    with pytest.raises(CheckFailed, match="holds 3 keys"):
        restore_until_the_kill(monkeypatch, one, shop, [holding(0), holding(3)])
    with pytest.raises(InterruptedError):
        restore_until_the_kill(monkeypatch, one, shop, [holding(0), holding(3)], replace=True)


def test_files_are_not_exchanged_below_a_primary_that_was_promoted_while_they_came(monkeypatch: pytest.MonkeyPatch) -> None:
    shop = inventory("cluster", replicas=1)
    slots = dict(zip(("node-1-1", "node-2-1", "node-3-1"), CLUSTER_SLOTS, strict=True))
    before = observed(shop, slots)
    with pytest.raises(InterruptedError):
        restore_until_the_kill(monkeypatch, manifest(WHOLE), shop, [before, before], replace=True)

    states = {node.name: node for node in before.nodes}
    swapped = {"node-1-1": states["node-1-2"], "node-1-2": states["node-1-1"]}
    nodes = tuple(dataclasses.replace(swapped.get(name, state), name=name) for name, state in states.items())
    with pytest.raises(CheckFailed, match=r"node-1-2 became primary.* Nothing was replaced"):
        restore_until_the_kill(
            monkeypatch, manifest(WHOLE), shop, [before, dataclasses.replace(before, nodes=nodes)], replace=True
        )


def test_the_lock_on_moves_of_slots_does_not_count_as_data(monkeypatch: pytest.MonkeyPatch) -> None:
    """It is a key of the stack. Nodes that are closed refuse moves without it."""
    steps: list[str] = []

    @contextmanager
    def no_moves(_: Access) -> Iterator[None]:
        steps.append("locked")
        yield
        steps.append("unlocked")

    def close_nodes(*arguments: Any) -> None:
        steps.append("closed")
        arguments[-1]()

    monkeypatch.setattr(prepare_nodes, "no_moves", no_moves)
    monkeypatch.setattr(prepare_nodes, "close_nodes", close_nodes)
    access = Access(inventory=inventory("cluster"), credentials=Credentials.of({}))
    prepare_nodes.close_for_restore(access, (), "nightly", lambda: steps.append("last look"))
    assert steps == ["locked", "closed", "unlocked", "last look"]
