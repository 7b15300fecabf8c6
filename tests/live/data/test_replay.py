"""Snapshots of three shards are replayed into stacks of other shapes; digests agree, and what does not fit is refused."""

import multiprocessing
import os
import signal
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any

import pytest

from tests.live.harness import Stack, engine, fresh_name
from tests.live.sandboxes import running_stack
from tests.live.snapshots import DATA, LATER_MS, LIBRARY, client, fetch, write, write_stream
from tests.waiting import wait_until
from topologies.backup.restore.by_copy import copy_into_closed_stack
from topologies.data.copy import stream
from topologies.data.digest import Digest, boundaries_from, compare
from topologies.data.scratch_content import snapshot_file
from topologies.data.scratch_server import scratch_server
from topologies.data.snapshot_digest import digest_scratch
from topologies.data.stack_digest import digest_stack
from topologies.errors import CheckFailed, InvalidInput, UsageError
from topologies.servers.application_client import application_client
from topologies.stack.inventory import Access

pytestmark = pytest.mark.live

IMAGE = "redis-topologies/node:redis-8.0"
BOUNDARIES = boundaries_from(LATER_MS)
SHARDS = 3
KEYS = 20_000
SMALL_BACKLOG = {"backlog": "8mb", "replica_buffer": "16mb"}
SHAPES: list[Any] = [
    {"topology": "cluster", "shards": 3, "replicas": 1, "memory": {"maxmemory": "64mb"}, "replication": SMALL_BACKLOG},
    pytest.param(
        {"topology": "cluster", "shards": 5, "replicas": 0, "memory": {"maxmemory": "64mb"}, "replication": SMALL_BACKLOG},
        marks=pytest.mark.full,
    ),
    pytest.param(
        {"topology": "standalone", "memory": {"maxmemory": "128mb"}, "replication": SMALL_BACKLOG}, marks=pytest.mark.full
    ),
    pytest.param(
        {"topology": "sentinel", "replicas": 1, "memory": {"maxmemory": "128mb"}, "replication": SMALL_BACKLOG},
        marks=pytest.mark.full,
    ),
]


@pytest.fixture(scope="module")
def source(tmp_path_factory: pytest.TempPathFactory) -> tuple[list[Path], Digest]:
    """Snapshots of three servers, and the digest of them together."""
    folder, name = tmp_path_factory.mktemp("source"), fresh_name("source")
    files, digests = [], []
    with ExitStack() as stack:
        servers = [stack.enter_context(scratch_server(name, str(number), IMAGE)) for number in range(SHARDS)]
        for number, item in enumerate(DATA.items()):
            write(client(servers[number % SHARDS]), dict([item]))
        write_stream(client(servers[0]))
        for number, server in enumerate(servers):
            write(client(server), {b"key:%d:%d" % (number, i): (b"value %d" % i, -1) for i in range(KEYS // SHARDS)})
            client(server).function_load(LIBRARY)
            files.append(fetch(server, folder / f"shard-{number}.rdb"))
            digests.append(digest_scratch(server, BOUNDARIES))
    return files, sum(digests[1:], digests[0])


@pytest.fixture(scope="module", params=SHAPES, ids=lambda spec: f"{spec['topology']}-{spec.get('shards', 1)}")
def stack(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Stack]:
    with running_stack("replay", request.param, tmp_path_factory.mktemp("replay"), request.config) as made:
        yield made


def scratches(stack: Stack) -> list[str]:
    names = [str(found.name) for found in engine().containers.list(all=True, ignore_removed=True)]
    return [name for name in names if name.startswith(f"redis-{stack.name}-scratch")]


def test_three_shards_become_another_shape(
    stack: Stack, access: Access, source: tuple[list[Path], Digest], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(stream, "LARGE_BYTES", 20_000)  # so that the large ones are copied in parts
    files, expected = source
    with application_client(access, user="admin") as admin:
        admin.flushall()
        admin.function_flush()
    done = copy_into_closed_stack(access, [snapshot_file(path, str(number)) for number, path in enumerate(files)], False, "files")
    assert done.keys == expected.all.keys
    found = digest_stack(access, BOUNDARIES)
    assert not found.libraries_differ
    assert compare(expected, found.total).equal
    assert digest_stack(access, BOUNDARIES, "replica").total.all == found.total.all if access.inventory.replicas else True
    assert scratches(stack) == []


@pytest.mark.only_with(lambda stack: stack["topology"] != "standalone" and stack.get("shards") != 5)
def test_a_stack_with_data_is_not_touched_unless_it_is_given_up(
    stack: Stack, access: Access, source: tuple[list[Path], Digest], tmp_path: Path
) -> None:
    to: Any = application_client(access)
    to.set("mine", "1")
    arguments = [str(path) for path in source[0]]
    stack.script("replay", *arguments).failed(64).says("--accept-loss gives them up")
    assert to.get("mine") == b"1"
    stack.script("replay", *arguments, "--accept-loss").ok().says("the digest of", "found the same")
    assert to.get("mine") is None
    saved = tmp_path / "digest.json"
    saved.write_text(stack.script("digest", "--json").ok().output)
    stack.script("digest", "--against", str(saved)).ok().says("the same")
    to.append("key:0:1", "!")
    stack.script("digest", "--against", str(saved)).failed(10).says("DIFFERENT", "something in them differs")
    to.close()


def test_damaged_and_unfit_snapshots_are_refused_before_anything_is_touched(
    stack: Stack, access: Access, source: tuple[list[Path], Digest], tmp_path: Path
) -> None:
    to: Any = application_client(access)
    to.set("mine", "1")
    data = bytearray(source[0][0].read_bytes())
    data[len(data) // 2] ^= 1
    (tmp_path / "damaged.rdb").write_bytes(data)
    with pytest.raises(InvalidInput, match="cannot be loaded"):
        copy_into_closed_stack(
            access, [snapshot_file(source[0][1], "1"), snapshot_file(tmp_path / "damaged.rdb", "2")], True, "files"
        )
    with pytest.raises(InvalidInput, match="cannot be read"):
        snapshot_file(tmp_path / "missing.rdb", "1")
    assert to.get("mine") == b"1"
    assert scratches(stack) == []
    to.close()


@pytest.mark.full
@pytest.mark.only_with(lambda stack: stack["topology"] != "standalone" and stack.get("shards") != 5)
def test_a_killed_replay_is_continued(access: Access, stack: Stack, source: tuple[list[Path], Digest]) -> None:
    snapshots = [(path, str(number)) for number, path in enumerate(source[0])]
    to: Any = application_client(access, user="admin")
    to.flushall()
    to.close()
    process = multiprocessing.get_context("spawn").Process(target=replay_files, args=(access, snapshots), daemon=True)
    process.start()
    wait_until("a replay under way", lambda: "" if keys_of(access) > 100 else f"{keys_of(access)} keys", 120, poll_seconds=0.01)
    os.kill(process.pid or 0, signal.SIGKILL)
    process.join(10)
    assert len(scratches(stack)) == SHARDS
    done = copy_into_closed_stack(access, [snapshot_file(path, name) for path, name in snapshots], False, "files")
    assert done.resumed
    assert compare(source[1], digest_stack(access, BOUNDARIES).total).equal
    assert scratches(stack) == []


def replay_files(access: Access, snapshots: list[tuple[Path, str]]) -> None:
    """What the child process does, slowly enough to be killed."""
    stream.SCAN_COUNT, stream.STEPS_PER_NOTE = 10, 1
    copy_into_closed_stack(access, [snapshot_file(path, name) for path, name in snapshots], True, "files")


def keys_of(access: Access) -> int:
    return digest_stack(access).total.all.keys


@pytest.mark.full
@pytest.mark.only_with(lambda stack: stack["topology"] == "standalone")
def test_a_target_that_is_too_small_is_refused(access: Access, tmp_path: Path) -> None:
    with scratch_server(fresh_name("source"), "big", IMAGE) as server:
        write(client(server), {b"key %d" % number: (os.urandom(1_000_000), -1) for number in range(400)})
        big = fetch(server, tmp_path / "big.rdb")
    with pytest.raises(CheckFailed, match="maxmemory"):
        copy_into_closed_stack(access, [snapshot_file(big, "1")], True, "files")
    with pytest.raises((UsageError, CheckFailed)):
        copy_into_closed_stack(access, [snapshot_file(big, "1")], False, "files")
