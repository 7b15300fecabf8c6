"""Which files hold the data at a path: all of them, or a refusal with the reason."""

import gzip
import os

import pytest

from topologies.data.data_files import find_data_files
from topologies.data.scratch_content import pack_folder, snapshot_file
from topologies.errors import InvalidInput
from topologies.servers.resp import packed

SAVED = 1_700_000_000
RDB = b"REDIS0011\xfa\x05ctime\xc2" + SAVED.to_bytes(4, "little") + b"\xff" + bytes(8)
PREAMBLE = b"REDIS0009\xfa\x0caof-preamble\xc0\x01\xff" + bytes(8)
SET = packed(b"SET", b"a", b"1")
BASE, INCREMENT, MANIFEST = "dir/a.aof.2.base.rdb", "dir/a.aof.3.incr.aof", "dir/a.aof.manifest"
PARTS = {
    BASE: RDB,
    INCREMENT: SET,
    MANIFEST: b"file a.aof.3.incr.aof seq 3 type i\nfile gone seq 1 type h\nfile a.aof.2.base.rdb seq 2 type b\n",
}
OTHERS = {"redis.conf": b"# a comment\nport 6379\n", "temp-7.rdb": b"REDIS0011", "nodes.conf": b""}


def write(folder, files):
    for name, data in files.items():
        (folder / name).parent.mkdir(exist_ok=True)
        (folder / name).write_bytes(data)


def without(name):
    return {other: data for other, data in PARTS.items() if other != name}


@pytest.mark.parametrize(
    ("files", "named", "expected"),
    [
        ({"x.aof": RDB}, "x.aof", ["x.aof"]),
        ({"x.rdb": b"#TS:5\r\n" + SET}, "x.rdb", ["x.rdb"]),
        ({"x": gzip.compress(SET)}, "x", ["x"]),
        (PARTS, "dir", [BASE, INCREMENT]),
        (PARTS, MANIFEST, [BASE, INCREMENT]),
        ({**PARTS, INCREMENT: b""}, BASE, [BASE]),
        ({f"{name}.gz": gzip.compress(data) for name, data in PARTS.items()}, ".", [f"{BASE}.gz", f"{INCREMENT}.gz"]),
        ({**PARTS, **OTHERS, "dump.rdb": RDB}, ".", [BASE, INCREMENT]),
        ({**OTHERS, "dump.rdb": RDB, "appendonly.aof": b""}, ".", ["dump.rdb"]),
        ({"dump.rdb": RDB, "appendonly.aof": PREAMBLE + SET}, ".", ["appendonly.aof"]),
        ({"a b": SET, "m": b'file "a b" seq 1 type i\n'}, ".", ["a b"]),
    ],
)
def test_data_is_recognized_by_its_content(files, named, expected, tmp_path):
    write(tmp_path, files)
    assert find_data_files(tmp_path / named).paths == tuple(tmp_path / name for name in expected)


@pytest.mark.parametrize(
    ("files", "named", "reason"),
    [
        ({}, "x", "cannot be read"),
        (OTHERS, ".", "holds no Redis data"),
        ({"x.rdb": b""}, "x.rdb", "is empty"),
        ({"x.rdb": b"<html>"}, "x.rdb", "no Redis data: it begins with b'<html>'"),
        ({"x": gzip.compress(bytes(257) + b"ustar")}, "x", "is a tar archive; unpack it"),
        ({"x": gzip.compress(SET * 1000)[:-6]}, "x", "damaged gzip file"),
        (PARTS, BASE, "only a part of the data"),
        (PARTS, INCREMENT, "only a part of the data"),
        (without(MANIFEST), INCREMENT, "only the changes after a base file"),
        (without(MANIFEST), BASE, "only the changes after a base file"),
        ({**without(MANIFEST), "dump.rdb": RDB}, ".", "only the changes after a base file"),
        (without(INCREMENT), "dir", "lists a.aof.3.incr.aof, which is missing"),
        ({**PARTS, MANIFEST: PARTS[MANIFEST] + b"file x\n"}, "dir", "is damaged"),
        ({"dump.rdb": RDB, "appendonly.aof": bytes(100)}, ".", "appendonly.aof is damaged"),
        ({"1.rdb": RDB, "2.rdb": RDB}, ".", "several sets of data"),
        ({**PARTS, "appendonly.aof": SET}, ".", "several sets of data"),
    ],
)
def test_what_is_not_all_data_of_one_server_is_refused(files, named, reason, tmp_path):
    write(tmp_path, files)
    with pytest.raises(InvalidInput, match=reason):
        snapshot_file(tmp_path / named, "1")


def test_a_pipe_is_refused_without_waiting_for_it(tmp_path):
    os.mkfifo(tmp_path / "pipe")
    with pytest.raises(InvalidInput, match="cannot be read twice"):
        find_data_files(tmp_path / "pipe")


@pytest.mark.parametrize(("appended", "is_newer"), [(SAVED - 0.5, True), (SAVED + 0.5, False)])
def test_an_rdb_file_is_newer_when_it_was_saved_after_the_last_append(appended, is_newer, tmp_path):
    write(tmp_path, {"dump.rdb": RDB, "appendonly.aof": SET})
    os.utime(tmp_path / "appendonly.aof", (appended, appended))
    found = find_data_files(tmp_path)
    assert (found.unused_rdb, found.is_rdb_newer) == (tmp_path / "dump.rdb", is_newer)


def test_a_file_that_grows_while_it_is_read_is_refused(tmp_path):
    write(tmp_path, {"x": SET})
    snapshot = snapshot_file(tmp_path / "x", "1")
    write(tmp_path, {"x": SET * 2})
    with pytest.raises(InvalidInput, match="changed while it was read"):
        list(pack_folder("scratch", "server.conf", b"", snapshot))
