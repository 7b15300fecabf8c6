"""A server is read to its end while the repository takes nothing."""

import threading

import pytest

from topologies.backup.job import spool
from topologies.backup.job.snapshot_stream import StreamBroken
from topologies.backup.job.spool import Spool
from topologies.errors import Unreachable

CHUNKS = [bytes([number]) * 100_000 for number in range(20)]


def server(sent, failure=None):
    buffer = bytearray(len(CHUNKS[0]))  # reused, as that of a real stream
    for chunk in CHUNKS:
        buffer[:] = chunk
        yield memoryview(buffer)
    sent.set()
    if failure:
        raise failure


@pytest.fixture
def disk(monkeypatch):
    def is_nearly_full(answer):
        monkeypatch.setattr(spool, "is_left_to_servers", lambda *_: answer)

    return is_nearly_full


def test_the_server_does_not_wait_for_the_reader(tmp_path, disk):
    disk(False)
    sent = threading.Event()
    with Spool(server(sent), tmp_path) as waiting:
        assert sent.wait(60)
        assert not any(tmp_path.iterdir()), "a kill would leave the data behind"
        assert b"".join(waiting) == b"".join(CHUNKS)


def test_on_a_full_disk_only_one_chunk_waits(tmp_path, disk):
    disk(True)
    with Spool(server(threading.Event()), tmp_path) as waiting:
        assert list(waiting) == CHUNKS


def test_a_broken_stream_is_not_taken_for_its_end(tmp_path, disk):
    disk(False)
    with Spool(server(threading.Event(), StreamBroken("closed")), tmp_path) as waiting, pytest.raises(StreamBroken):
        list(waiting)


def test_a_server_that_gives_up_because_of_the_disk_blames_that_disk(tmp_path, monkeypatch):
    is_waiting = threading.Event()
    monkeypatch.setattr(spool, "is_left_to_servers", lambda *_: is_waiting.set() or True)
    with Spool(server(threading.Event(), StreamBroken("closed")), tmp_path) as waiting:
        assert is_waiting.wait(60)
        with pytest.raises(Unreachable, match="the disk of the Docker host is too full"):
            list(waiting)
