"""A replica whose output buffer overflows during every full sync."""

import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest

from tests.live.following import follow
from tests.live.harness import deployed_stack
from tests.live.ledger import fill, lost
from tests.waiting import wait_until
from topologies.checks.examination import examine_stack
from topologies.health.diagnosing.diagnosis import diagnose
from topologies.remedies import Remedy
from topologies.servers.node_connections import node_client
from topologies.util.waiting import Deadline

pytestmark = pytest.mark.live

SPEC = {"topology": "replication", "replicas": 1, "replication": {"backlog": "1mb", "replica_buffer": "1mb"}}


@contextmanager
def overflowing(primary):
    """Overflow the replica buffer: a full sync of 1,000 keys takes 4 s, during which 8 MB are written."""
    stop = threading.Event()

    def write():
        for _ in range(300):
            primary.set("large", b"x" * 2_000_000)
            if stop.wait(1):
                return

    primary.config_set("rdb-key-save-delay", 4000)
    with ThreadPoolExecutor(1) as pool:
        writing = pool.submit(write)
        try:
            yield
        finally:
            stop.set()
        writing.result()


def test_the_loop_is_named_and_the_named_setting_ends_it(tmp_path, pytestconfig):
    with deployed_stack("loop", SPEC, tmp_path, pytestconfig) as stack:
        access = stack.access()
        ledger = fill(access, "kept", 1000)
        with node_client(access, access.inventory.node("node-1")) as primary, overflowing(primary):
            deadline = Deadline("the loop to be named", 60, 1)
            while "full-sync loop" not in (line := diagnose(examine_stack(access)).line):
                assert deadline.pause(line), stack.script("logs").text
            named = "node-2 is in a full-sync loop with node-1", "raise replication.replica_buffer"
            stack.script("status").failed(10).says(*named)
            stack.script("up").failed().says(*named)

            stack.write_spec({**SPEC, "replication": {"backlog": "1mb", "replica_buffer": "128mb"}})
            stack.script("up").ok()
            stack.script("status").ok()
        assert lost(access, ledger) == []


@pytest.mark.full
def test_a_loop_without_a_known_cure_leads_to_the_logs(start):
    stack = start(SPEC)
    access = stack.access()
    # In a read-only folder the server would sleep between its attempts, and so count as silent most of the time.
    assert stack.container("node-2").exec_run(["sh", "-c", "rm -f /data/dump.rdb && mkdir -p /data/dump.rdb/full"]).exit_code == 0
    with node_client(access, access.inventory.node("node-1")) as primary, primary.pipeline() as together:
        together.client_kill_filter(_type="replica").set("more than the backlog", b"x" * 2_000_000).execute()
    wait_until("the loop", lambda: "" if "full-sync loop" in (line := diagnose(examine_stack(access)).line) else line, 60, 1)
    refusal = stack.script("switchover").failed(10).says("no replica that could take over")
    status = follow(Remedy.STATUS, refusal, stack.env).failed(10).says("full-sync loop")
    follow(Remedy.LOGS, status, stack.env).ok().says("Is a directory")
