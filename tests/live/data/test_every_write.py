"""Each write command of each tested engine goes through digest, backup, restore into another shape, point in time and migration.

When an engine gets a new command, `test_no_write_command_is_left_out` names it: add it to `every_write.py`.
"""

from contextlib import ExitStack
from types import SimpleNamespace

import pytest

from tests.live.data.bare_servers import (
    APPEND_ONLY,
    as_source,
    cluster_of,
    connected,
    container_of,
    contents_of,
    fetch_files,
    following,
)
from tests.live.data.every_write import (
    NOT_IN_THE_DIGEST,
    ON_DATABASES,
    ON_KEYS,
    run_writes,
    succeeded_commands,
    write_commands,
)
from tests.live.harness import fresh_name
from tests.live.plain_source import PORT, plain_source
from topologies.data.copy.copy_snapshots import copy_into_stack
from topologies.data.digest import boundaries_from, compare
from topologies.data.scratch_content import snapshot_file
from topologies.data.server_digest import DigestReader
from topologies.data.snapshot_digest import digest_snapshot
from topologies.migration.router import StartAgain
from topologies.migration.source_server import Login
from topologies.migration.target import source_as_target, stack_as_source, stack_as_target
from topologies.operations.reshard.move_slots import carry_out
from topologies.operations.reshard.proposal import propose
from topologies.spec.engine_versions import TESTED

pytestmark = pytest.mark.live

ON_SLOTS = {"trimslots", "cluster|flushslot"}
"""Only a node of a cluster runs them: see `test_slots_that_were_moved_or_emptied`."""


@pytest.fixture(scope="module", params=TESTED, ids=lambda release: f"{release.name}-{release.version}")
def written(request, tmp_path_factory):
    """A server on which all commands ran, while two migrations followed it: into another server, and into a cluster."""
    name, version = request.param.name, request.param.version
    with ExitStack() as stack:
        origin, other, away = (stack.enter_context(plain_source(*APPEND_ONLY, image=f"{name}-{version}")) for _ in range(3))
        cluster = stack.enter_context(cluster_of(name, version))
        source, engine = as_source(origin), cluster.inventory.temporary_engine
        [server] = stack.enter_context(connected(source))
        [network] = away.container.attrs["NetworkSettings"]["Networks"].values()
        away_address = f"{network['IPAddress']}:{PORT}"
        found = SimpleNamespace(server=server, cluster=cluster, other=as_source(other), unnoticed=[], migrated={})
        digests = [DigestReader(server.ask, ()).read()]

        def read_digest(words):
            digests.append(DigestReader(server.ask, ()).read())
            if (digests[-1].all, digests[-1].libraries) == (digests[-2].all, digests[-2].libraries):
                found.unnoticed.append(words[0])

        with following(source, source_as_target(lambda: found.other, Login()), engine) as into_server:
            run_writes(server, ON_DATABASES, away_address)
            with following(source, stack_as_target(cluster), engine) as into_cluster:
                run_writes(server, ON_KEYS, away_address, read_digest)
                for flows in (into_server, into_cluster):
                    flows.reach([origin.offset()], 30)
                    flows.compare()
                    flows.remove_checkpoints()
        found.migrated = {"server": contents_of(found.other), "cluster": contents_of(cluster)}
        found.contents = contents_of(source)
        server.ask("SAVE")
        found.folder = fetch_files(origin.container, tmp_path_factory.mktemp("files"))
        yield found


def test_no_write_command_is_left_out(written):
    assert write_commands(written.server) - succeeded_commands(written.server) <= ON_SLOTS


def test_each_write_changes_the_digest(written):
    assert set(written.unnoticed) <= set(NOT_IN_THE_DIGEST)


@pytest.mark.parametrize("target", ["server", "cluster"])
def test_a_migration_passes_on_each_write(written, target):
    assert written.migrated[target] == written.contents


def test_a_backup_has_the_digest_of_its_server(written):
    seconds, _ = written.server.ask("TIME")
    live = DigestReader(written.server.ask, boundaries_from(int(seconds) * 1000)).read()
    snapshot = snapshot_file(written.folder / "dump.rdb", "1")
    loaded = digest_snapshot(snapshot, written.cluster.inventory.temporary_engine, fresh_name("backup"), live.boundaries_ms)
    comparison = compare(live, loaded)
    assert (comparison.differences, comparison.left_out, loaded.opaque) == ((), 0, 0)


@pytest.mark.parametrize("files", ["dump.rdb", "appendonlydir"], ids=["backup", "point in time"])
def test_a_restore_into_another_shape_brings_everything(written, files):
    copy_into_stack(written.cluster, [snapshot_file(written.folder / files, "1")], replace=True)
    assert contents_of(written.cluster) == written.contents


def test_slots_that_were_moved_or_emptied(written, tmp_path):
    """Slots leave a node, change elsewhere, and come back; with the newer engines atomically."""
    cluster = written.cluster
    copy_into_stack(cluster, [snapshot_file(written.folder / "dump.rdb", "1")], replace=True)
    first, _, last = (node.name for node in cluster.inventory.data_nodes)
    slots = range(1000, 4000)  # those of {b} and {f} are among them

    def move_to(name):
        carry_out(cluster, propose(cluster, placement=dict.fromkeys(slots, name)))

    with connected(stack_as_source(cluster)) as nodes:
        for stream in nodes[0].ask("SCAN", 0, "COUNT", 1000, "TYPE", "stream")[1]:
            nodes[0].ask("XACK", stream, "g", "4-1")  # Valkey does not migrate that a deleted entry is pending
        nodes[0].ask_all([("PERSIST", key) for key in nodes[0].ask("KEYS", "*")])  # MIGRATE shifts expiries by milliseconds
        for node in nodes:
            node.ask("CONFIG", "RESETSTAT")  # after MSETEX, slots would move key by key
        before = contents_of(cluster)
        nodes[0].ask("MSET", "{b}deleted", 1, "{b}changed", 1)
        move_to(last)
        nodes[2].ask_all([("DEL", "{b}deleted"), ("INCR", "{b}changed"), ("SET", "{f}flushed", 1)])
        move_to(first)
        assert contents_of(cluster) == before | {b"{b}changed": (-1, b"2"), b"{f}flushed": (-1, b"1")}
        if on_slots := write_commands(nodes[0]) & ON_SLOTS:
            target = source_as_target(lambda: written.other, Login())
            with following(stack_as_source(cluster), target, cluster.inventory.temporary_engine) as flows:
                if "trimslots" in on_slots:
                    move_to(last)
                else:
                    nodes[0].ask("CLUSTER", "FLUSHSLOT", nodes[0].ask("CLUSTER", "KEYSLOT", "f"))
                with pytest.raises(StartAgain, match="slots"):
                    flows.compare()
    expected = contents_of(cluster)
    folders = sorted(fetch_files(container_of(cluster), tmp_path).glob("appendonly-*"))
    commands = b"".join(path.read_bytes() for folder in folders for path in folder.iterdir()).lower()
    assert all(name.rpartition("|")[2].encode() in commands for name in on_slots)
    copy_into_stack(cluster, [snapshot_file(folder, str(number)) for number, folder in enumerate(folders)], replace=True)
    assert contents_of(cluster) == expected
