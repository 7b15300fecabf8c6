"""A node whose disk was full can load its append-only file again."""

import contextlib
import threading
from concurrent.futures import ThreadPoolExecutor

import pytest
import redis

from tests.explore import disks
from tests.live.harness import throw_away_stack
from tests.live.ledger import plain_client
from tests.live.outages import SETTLE_SECONDS, Outages
from tests.waiting import wait_until

pytestmark = pytest.mark.full  # a small disk needs root
REVIEW_SECONDS = 10


def await_rewrites(outages, count, seconds=SETTLE_SECONDS):
    def missing():
        info = outages.ask("node-1", "INFO", "persistence")
        return "" if f"aof_rewrites:{count}\r" in info and "aof_rewrite_in_progress:0" in info else info

    wait_until(f"rewrite {count}", missing, seconds)


@pytest.fixture(params=[{"version": "7.0"}, {"name": "valkey", "version": "9.1"}], ids=["redis", "valkey"])
def outages(request, tmp_path):
    """A standalone server whose disk has filled up in the middle of a write."""
    with throw_away_stack("holes", {"topology": "standalone", "engine": request.param}, tmp_path, request.config) as stack:
        volume = f"redis-{stack.name}-node-1-data"
        disks.make_small([volume])
        try:
            stack.up().ok()
            outages = Outages(stack)
            outages.ask("node-1", "BGREWRITEAOF")  # only a file that a rewrite has opened gets such a hole
            await_rewrites(outages, 1)
            outages.ask("node-1", "SET", "before", "x")
            disks.fill(volume)
            outages.ask("node-1", "SET", "during", "x" * 20_000)
            outages.await_node("node-1", lambda node: not node.info.persistence.aof_last_write_ok)
            yield outages
        finally:
            disks.release(volume)


def make_room(outages):
    disks.free(outages.inventory.node("node-1").volume)
    outages.await_node("node-1", lambda node: node.info.persistence.aof_last_write_ok)
    outages.ask("node-1", "SET", "after", "x")


def log_after_a_crash(outages):
    outages.kill("node-1")
    outages.start("node-1")
    outages.stack.wait_healthy(outages.access, SETTLE_SECONDS)
    assert outages.ask("node-1", "MGET", "before", "during", "after") == ["x", "x" * 20_000, "x"]
    return outages.stack.container("node-1").logs().decode()


def test_a_running_server_rewrites_the_hole_of_a_partial_write(outages):
    make_room(outages)
    await_rewrites(outages, 2)
    assert "it is cut out" not in log_after_a_crash(outages)


def test_a_busy_server_rewrites_it_too(outages):
    """While the node compares the file with the server's count, the file grows by more than the hole."""
    outages.ask("node-1", "CONFIG", "SET", "auto-aof-rewrite-percentage", 0)
    is_done = threading.Event()

    def write():
        with plain_client(outages.access) as client:
            while not is_done.wait(0.001):
                with contextlib.suppress(redis.ResponseError):  # while the disk is full
                    client.set("busy", "x" * 10_000)

    with ThreadPoolExecutor(1) as pool:
        writing = pool.submit(write)
        try:
            make_room(outages)
            await_rewrites(outages, 2, seconds=3 * REVIEW_SECONDS)
        finally:
            is_done.set()
        writing.result()
    assert "it is cut out" not in log_after_a_crash(outages)


def test_the_hole_is_cut_out_if_the_server_ends_before_that(outages):
    outages.run("node-1", 'kill "$(cat /tmp/node/watcher)" && echo finished > /tmp/node/watcher')
    make_room(outages)
    assert "it is cut out" in log_after_a_crash(outages)
