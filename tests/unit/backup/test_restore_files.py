"""Files of a backup on their way to the nodes: what is refused for want of room, and what is left then."""

import errno
import hashlib
import os
import signal
from pathlib import Path
from types import SimpleNamespace
from unittest.mock import MagicMock

import pytest

from topologies.backup.job.protocol import Chunk, Exchange, WantedFile
from topologies.backup.restore.exchange_files import NEW_FILES, exchange
from topologies.backup.restore.read_files import WIDTH, read_files
from topologies.errors import CheckFailed, Unreachable

DATA = b"x" * 1_000_000
NODES = ("node-1", "node-2")
WANTED = [WantedFile(node, "snapshot", "shard.rdb", len(DATA), hashlib.sha256(DATA).hexdigest()) for node in NODES]


@pytest.fixture
def targets(tmp_path: Path) -> Path:
    for node in NODES:
        (tmp_path / "target" / node).mkdir(parents=True)
    return tmp_path / "target"


def fetch_all(write):
    for node in NODES:
        write(Chunk(node, DATA))


def run_exchange(request, fetch, targets, caller=None):
    """An exchange makes its process ignore SIGTERM, which this one must not keep."""
    before = signal.getsignal(signal.SIGTERM)
    try:
        return exchange(request, fetch, caller or MagicMock(), targets)
    finally:
        signal.signal(signal.SIGTERM, before)


def free(monkeypatch: pytest.MonkeyPatch, size: int) -> None:
    monkeypatch.setattr(os, "statvfs", lambda _: SimpleNamespace(f_bavail=size, f_frsize=1))


def test_nodes_on_one_disk_need_room_for_all_their_files(targets: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    request = Exchange("nightly", WANTED, [], aof=False)
    free(monkeypatch, 2_100_000)
    with pytest.raises(Unreachable, match=r"node-1, node-2: 2.1 MiB of disk space are needed .* nothing was replaced"):
        run_exchange(request, fetch_all, targets)
    assert [list((targets / node).iterdir()) for node in NODES] == [[], []]
    free(monkeypatch, 2_300_000)
    run_exchange(request, fetch_all, targets)
    assert {file.parent.name for file in targets.glob("*/dump.rdb")} == set(NODES)


def test_a_disk_that_is_filled_meanwhile_is_named_and_nothing_is_left(targets: Path) -> None:
    def full(write):
        write(Chunk("node-1", DATA[:10]))
        raise OSError(errno.ENOSPC, os.strerror(errno.ENOSPC))

    with pytest.raises(Unreachable, match="cannot be written: No space left on device; nothing was replaced"):
        run_exchange(Exchange("nightly", WANTED, [], aof=True), full, targets)
    assert not any((targets / node / NEW_FILES).exists() for node in NODES)


def test_a_file_that_cannot_be_read_ends_the_reading_of_the_others():
    def read(snapshot, _name):
        if snapshot == str(WIDTH - 1):
            raise CheckFailed("damaged")
        while True:
            yield b"without an end"

    job = MagicMock()
    job.repository.read = read
    wanted = [WantedFile(f"node-{number}", str(number), "shard.rdb", 1, "") for number in range(2 * WIDTH)]
    with pytest.raises(CheckFailed, match="damaged"):
        read_files(job, wanted, lambda _: None)
