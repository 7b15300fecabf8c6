"""`replay` into a stack with data: whatever would make it fail is found while the stack is open and unchanged."""

import os

import pytest

from tests.live.append_only import appending_server, fetch_folder
from tests.live.contents import contents
from tests.live.harness import module_stack
from tests.live.sandboxes import running_stack
from topologies.backup.restore.by_copy import copy_into_closed_stack
from topologies.data.copy import target_readiness
from topologies.data.scratch_content import snapshot_file
from topologies.errors import CheckFailed
from topologies.servers.application_client import application_client
from topologies.servers.resp import packed

pytestmark = pytest.mark.live

IMAGE = "redis-topologies/node:redis-7.0"
SPEC = {"topology": "standalone", "engine": {"name": "redis", "version": "7.0"}, "persistence": {"policy": "aof"}}


def commands(*lines):
    return b"".join(packed(*line.encode().split()) for line in lines)


stack = module_stack(running_stack, "refusals", SPEC)


@pytest.fixture
def untouched(access):
    with application_client(access) as client:
        client.set("mine", "1")
    before = contents(access)
    yield
    assert contents(access) == before
    with application_client(access) as client:
        assert client.get("mine") == b"1", "applications are let in"


@pytest.mark.usefixtures("untouched")
@pytest.mark.parametrize(
    ("files", "reason"),
    [
        pytest.param([commands("HSET h f v", "HPEXPIREAT h 99999999999999 FIELDS 1 f")], "HPEXPIREAT", id="field expiry"),
        pytest.param([commands("SET a 1", "SET b 1"), commands("SET c 2", "SET b 2")], "both have the key 'b'", id="same key"),
        pytest.param([commands("SELECT 16", "SET a 1")], "more databases than the 16", id="one database too many"),
    ],
)
def test_unfit_files_are_refused(stack, files, reason, tmp_path):
    paths = [tmp_path / str(number) for number in range(len(files))]
    for path, data in zip(paths, files, strict=True):
        path.write_bytes(data)
    stack.script("replay", *map(str, paths), "--accept-loss").failed(65).says(reason)


@pytest.mark.usefixtures("untouched")
def test_a_primary_that_refuses_writes_is_not_closed(access, tmp_path, monkeypatch):
    monkeypatch.setattr(target_readiness, "PATIENCE_SECONDS", 0)
    (tmp_path / "data").write_bytes(commands("SET a 1"))
    with application_client(access, user="admin") as admin:
        admin.config_set("min-replicas-to-write", 1)
        try:
            with pytest.raises(CheckFailed, match=r"refuses writes: .*replicas.* Nothing was changed"):
                copy_into_closed_stack(access, [snapshot_file(tmp_path / "data", "1")], True, "files")
        finally:
            admin.config_set("min-replicas-to-write", 0)


@pytest.mark.usefixtures("untouched")
def test_data_that_would_fill_the_disk_is_refused(access):
    with pytest.raises(CheckFailed, match=r"the disk of node-1 has [\d.]+ [MGT]iB free"):
        target_readiness.require_disk(access, {"node-1": 1e18})


def test_a_newer_rdb_file_must_agree_with_the_append_only_files_beside_it(stack, access, tmp_path):
    def folder_with_newer_rdb(name):
        client.save()
        folder = fetch_folder(server, tmp_path / name)
        for path in (folder / "appendonlydir").iterdir():
            os.utime(path, (0, 0))
        return str(folder)

    with appending_server(IMAGE) as server:
        client = server.client()
        client.set("first", 1)
        clean = folder_with_newer_rdb("clean")
        client.config_set("appendonly", "no")
        client.set("second", 2)
        outdated = folder_with_newer_rdb("outdated")
    stack.script("replay", clean, "--accept-loss").ok()
    stack.script("replay", outdated, "--accept-loss").failed(65).says("hold different data", "name the one that you mean")
    assert contents(access).keys() == {b"first"}


def test_the_commands_after_a_preamble_are_replayed_and_expired_keys_are_counted(stack, access, tmp_path):
    preamble = b"REDIS0009\xfe\x00" + b"".join(b"\x00\x04k%03d\x01v" % number for number in range(100)) + b"\xff" + bytes(8)
    tail = commands(*(f"SET k{number:03} v" for number in range(100, 1000)), "SET old v PXAT 1000")
    (tmp_path / "appendonly.aof").write_bytes(preamble + tail)
    stack.script("replay", str(tmp_path / "appendonly.aof"), "--accept-loss").ok().says("holds 1,000 keys", "1 key had expired")
    assert len(contents(access)) == 1000
