"""Scratch servers load all of what people have, as its server held it, or refuse it with the reason."""

import gzip
import random
import shutil
from pathlib import Path

import pytest

from tests.live.append_only import (
    appending_server,
    await_expiry,
    await_rewrite,
    fetch_folder,
    field_expiries,
    renew,
    write_short_lived,
)  # fmt: skip
from tests.live.contents import value_of
from tests.live.harness import fresh_name
from tests.live.mixed_writes import one_write
from tests.live.odd_writes import across_slots, consumer_groups, functions, large_commands, names, restore, script, transaction
from topologies.data.scratch_content import snapshot_file
from topologies.data.scratch_server import scratch_server
from topologies.errors import InvalidInput
from topologies.servers.resp import packed

pytestmark = pytest.mark.live

IMAGES = [
    "redis-topologies/node:redis-8.0",
    pytest.param("redis-topologies/node:redis-7.0", marks=pytest.mark.full),
    pytest.param("redis-topologies/node:valkey-8.1", marks=pytest.mark.full),
    pytest.param("redis-topologies/node:valkey-9.1", marks=pytest.mark.full),
]
RDB = b"REDIS0009\xfe\x00\x00\x03key\x05value\xff" + bytes(8)
SET = packed(b"SET", b"other", b"value")


def held(client):
    keys = {key: value_of(client, key) for key in client.scan_iter(count=5000) if not key.startswith(b"large:")}
    return keys, len(client.keys("large:*")), field_expiries(client, "base"), field_expiries(client, "increment")


def load(path, image):
    with scratch_server(fresh_name("files"), "load", image, snapshot_file(path, "1")) as server:
        return held(server.client())


@pytest.fixture(scope="module", params=IMAGES)
def image(request):
    return request.param


@pytest.fixture(scope="module")
def source(image, tmp_path_factory):
    """A data folder with an outdated RDB file, copied before the short expiries passed; and what its server held after them."""
    with appending_server(image) as server:
        client = server.client()
        client.save()
        write_short_lived(client, "base")
        client.bgrewriteaof()
        await_rewrite(client)
        renew(client, "base")
        write_short_lived(client, "increment")
        renew(client, "increment")
        for write in (names, transaction, script, restore, consumer_groups, large_commands, across_slots, functions):
            write(client)
        pipe, chance = client.pipeline(transaction=False), random.Random(1)  # noqa: S311 - a seed repeats it
        for _ in range(2000):
            one_write(pipe, chance, 20)
        pipe.execute(raise_on_error=False)
        folder = fetch_folder(server, tmp_path_factory.mktemp("source"))
        await_expiry(client, "increment")
        return folder, held(client)


def one_file(folder: Path, target: Path) -> Path:
    parts = sorted((folder / "appendonlydir").glob("*.rdb")) + sorted((folder / "appendonlydir").glob("*.aof"))
    (target / "appendonly.aof").write_bytes(b"".join(part.read_bytes() for part in parts))
    return target / "appendonly.aof"


def compressed(folder: Path, target: Path) -> Path:
    (target / "no extension").write_bytes(gzip.compress(one_file(folder, target).read_bytes()))
    return target / "no extension"


def data_folder(folder: Path, _target: Path) -> Path:
    return folder


def appendonlydir(folder: Path, target: Path) -> Path:
    return shutil.copytree(folder / "appendonlydir", target / "renamed")


@pytest.mark.parametrize("form", [data_folder, appendonlydir, one_file, compressed])
def test_a_late_load_holds_what_the_server_held(form, source, image, tmp_path):
    folder, expected = source
    assert expected[0][b"base:incr"][1] == b"2"
    assert load(form(folder, tmp_path), image) == expected


@pytest.mark.parametrize(
    ("data", "keys"),
    [
        (SET, {b"other"}),
        (RDB + SET, {b"key", b"other"}),
        (RDB + b"0123abcd" * 5, {b"key"}),
        (packed(b"CLUSTER", b"SETSLOT", b"1", b"STABLE") + SET, {b"other"}),
    ],
    ids=["commands", "preamble", "output of redis-cli", "cluster command"],
)
def test_files_of_other_servers_and_tools_are_loaded(data, keys, image, tmp_path):
    (tmp_path / "data").write_bytes(data)
    assert load(tmp_path / "data", image)[0].keys() == keys


@pytest.mark.parametrize(
    ("data", "reason"),
    [
        pytest.param(RDB + SET[:-3], "Unexpected end of file.*redis-check-aof --fix", id="cut in a command"),
        pytest.param(SET + packed(b"MULTI") + SET, "Unexpected end of file", id="cut in a transaction"),
        pytest.param(RDB[:-12], "cannot be loaded: (Short read|Unexpected EOF|Internal error)", id="cut in the RDB"),
        pytest.param(SET + b"garbage\r\n" + SET, "Bad file format", id="damaged"),
        pytest.param(RDB + RDB, "Bad file format", id="two RDB files in one"),
        pytest.param(b"REDIS0099" + RDB[9:], "format version 99.*at least as new", id="newer RDB"),
        pytest.param(SET + packed(b"JSON.SET", b"a", b"$", b"1"), "nknown command 'JSON.SET'.*modules", id="module"),
        pytest.param(SET + packed(b"RESTORE", b"a", b"0", b"unknown payload"), "RESTORE in it fails", id="fails"),
        pytest.param(packed(b"SELECT", b"20") + SET, "more databases than the 16", id="database"),
    ],
)
def test_what_cannot_be_loaded_completely_is_refused(data, reason, image, tmp_path):
    (tmp_path / "data").write_bytes(data)
    with pytest.raises(InvalidInput, match=reason) as refusal:
        load(tmp_path / "data", image)
    assert str(refusal.value).startswith(str(tmp_path / "data"))
