"""A managed service moves that hides its settings, uses several databases, and has more data than a relay keeps.

Fields of a hash expire there all the time, which nobody may take for writes of applications."""

import threading
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

from tests.live.migrating import PASSWORD
from tests.live.plain_source import PlainSource, plain_source
from tests.live.sandboxes import running_stack
from topologies.errors import CheckFailed
from topologies.migration import relay
from topologies.migration.copy_and_follow import copy_source
from topologies.migration.cut_over import cut_over
from topologies.migration.source import SourceAddress, find_source
from topologies.migration.source_server import Login
from topologies.servers.connect import open_client
from topologies.servers.node_connections import endpoint

pytestmark = [pytest.mark.live, pytest.mark.full]

SPEC: dict[str, Any] = {"topology": "standalone", "memory": {"maxmemory": "100mb"}}
SESSIONS = 600
HIDDEN = ("-psync", "-sync", "-acl", "-config")


@contextmanager
def queue(origin: PlainSource) -> Iterator[None]:
    """A queue whose jobs are taken at once, so that a look at the keys finds nothing."""
    stop = threading.Event()

    def work() -> None:
        with origin.client() as client:
            while not stop.wait(0.1):
                client.rpush("queue", 1)
                client.lpop("queue")

    thread = threading.Thread(target=work)
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()


def test_a_managed_service_that_hides_its_settings(
    tmp_path: Path, pytestconfig: pytest.Config, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(relay, "BACKLOG", "1mb")
    with (
        plain_source("--notify-keyspace-events", "KA") as origin,
        running_stack("managed", SPEC, tmp_path, pytestconfig) as stack,
    ):
        access = stack.access()
        with origin.client() as client:
            client.execute_command("ACL", "SETUSER", "guest", "on", f">{PASSWORD}", "~*", "&*", "+@all", *HIDDEN)
        origin.fill(50_000)
        source = find_source(SourceAddress.parse(f"redis://guest@127.0.0.1:{origin.port}"), Login("guest", PASSWORD))
        copy_source(source, access, say=print)
        with origin.client(db=1) as client:
            client.rpush("jobs", *range(100))
            client.xadd("log", {"entry": 1})
            client.expire("log", 600)
            client.hset("sessions", mapping=dict.fromkeys(range(SESSIONS), "token"))
            for number in range(1, SESSIONS):  # all the time, also while the command looks whether somebody writes
                client.hpexpire("sessions", number * 200, number)
        with queue(origin), pytest.raises(CheckFailed, match="still write"):
            cut_over(access, True, print, lambda _: None)
        assert cut_over(access, True, print, lambda _: None)
        address = endpoint(access.inventory.data_nodes[0])
        with open_client(address, "admin", access.credentials.password("admin"), ca=access.inventory.ca, db=1) as client:
            assert client.llen("jobs") == 100
            assert 0 < client.ttl("log") <= 600
            assert client.dbsize() == 3
        with open_client(address, "admin", access.credentials.password("admin"), ca=access.inventory.ca) as client:
            assert client.dbsize() == 50_000
