"""A node whose disk was full can load its append-only file again."""

import pytest

from tests.explore import disks
from tests.live.harness import throw_away_stack
from tests.live.outages import SETTLE_SECONDS, Outages
from tests.waiting import wait_until

pytestmark = pytest.mark.full  # a small disk needs root


def await_rewrites(outages, count):
    def missing():
        info = outages.ask("node-1", "INFO", "persistence")
        return "" if f"aof_rewrites:{count}\r" in info and "aof_rewrite_in_progress:0" in info else info

    wait_until(f"rewrite {count}", missing, SETTLE_SECONDS)


@pytest.mark.parametrize("engine", [{"version": "7.0"}, {"name": "valkey", "version": "9.1"}], ids=["redis", "valkey"])
def test_the_hole_of_a_partial_write_is_gone_before_the_next_start(engine, tmp_path, pytestconfig):
    with throw_away_stack("holes", {"topology": "standalone", "engine": engine}, tmp_path, pytestconfig) as stack:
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
            disks.free(volume)
            outages.await_node("node-1", lambda node: node.info.persistence.aof_last_write_ok)
            outages.ask("node-1", "SET", "after", "x")

            await_rewrites(outages, 2)
            outages.kill("node-1")
            outages.start("node-1")
            stack.wait_healthy(outages.access, SETTLE_SECONDS)
            assert outages.ask("node-1", "MGET", "before", "after") == ["x", "x"]
        finally:
            disks.release(volume)
