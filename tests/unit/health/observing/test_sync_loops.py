"""A full-sync loop is distinguished from one long sync, reported with its cause, and not waited for."""

from dataclasses import replace
from datetime import UTC, datetime
from types import SimpleNamespace

import pytest

from tests.unit.observations import inventory_of, observed, primary, replica
from topologies.docker.containers.node_logs import LogLine
from topologies.health.observing.sync_loops import loop_in, out_of_sync
from topologies.operations.converge import looping_replicas

INVENTORY = inventory_of("replication", replicas=1)
PRIMARY, REPLICA = INVENTORY.data_nodes
ATTEMPT = "* Full resync from master: 8f3a:14"


def logged(node, text, *seconds):
    stamps = (f"{datetime.fromtimestamp(second, UTC):%Y-%m-%dT%H:%M:%S}.000000000Z" for second in seconds)
    return [LogLine(stamp, node.name, f"7:M 01 Jan 1970 00:00:00.000 {text}") for stamp in stamps]


def overflows(*seconds, address=REPLICA.address):
    client = f"id=9 addr={address}:4711 laddr={PRIMARY.address}:6379 flags=S"
    return logged(PRIMARY, f"# Client {client} scheduled to be closed ASAP for overcoming of output buffer limits.", *seconds)


def loop(lines):
    return loop_in(lines, REPLICA, PRIMARY, INVENTORY, now=5000)


ATTEMPTS = logged(REPLICA, ATTEMPT, 4800, 4880, 4960)


@pytest.mark.parametrize(
    ("lines", "said"),
    [
        (overflows(4990, 4995), "raise replication.replica_buffer"),
        (overflows(4000, 4600), "raise replication.replica_buffer"),
        (ATTEMPTS + logged(REPLICA, "# Timeout receiving bulk data from MASTER...", 4959), "raise parameters.repl-timeout"),
        (ATTEMPTS + logged(REPLICA, "# Write error: No space left on device", 4900), 'node-2 logs "Write error: No space'),
    ],
)
def test_the_cause_is_named(lines, said):
    assert said in f"{loop(lines).text} {loop(lines).advice('shop')}"


@pytest.mark.parametrize(
    "lines",
    [
        pytest.param(overflows(4995), id="once"),
        pytest.param(overflows(100, 4995), id="far apart"),
        pytest.param(overflows(4000, 4005), id="over"),
        pytest.param(overflows(4990, 4995, address=f"{REPLICA.address}1"), id="another client"),
        pytest.param(ATTEMPTS + logged(REPLICA, "* MASTER <-> REPLICA sync: Finished with success", 4890), id="succeeded"),
    ],
)
def test_other_copies_are_no_loop(lines):
    assert loop(lines) is None


@pytest.mark.parametrize(("is_up", "lag", "is_examined"), [(True, 1000, False), (False, 0, True), (True, 100 << 20, True)])
def test_logs_are_read_only_for_replicas_out_of_sync(is_up, lag, is_examined):
    states = {"node-1": primary("node-1", offset=lag), "node-2": replica("node-2", PRIMARY.address, up=is_up)}
    assert any(out_of_sync(observed(INVENTORY, states), INVENTORY)) == is_examined


def test_a_wait_ends_only_when_an_attempt_with_the_declared_settings_has_failed(monkeypatch):
    live = {"client-output-buffer-limit": "slave 1 1 60"}
    link = SimpleNamespace(ask=lambda _config, _set, name, value: live.update({name: value}))
    failures = (replace(loop(overflows(4990, 4995)), failed_at=at) for at in (1, 1, 2, 2, 2, 3))
    monkeypatch.setattr(looping_replicas, "live_values", lambda *_: live)
    monkeypatch.setattr(looping_replicas, "find_sync_loops", lambda *_: [next(failures)])
    looping = looping_replicas.LoopingReplicas(SimpleNamespace(links={"node-1": link, "node-2": link}), INVENTORY, print)
    *hopeful, last = (looping.check(SimpleNamespace(at=at)) for at in range(0, 70, 10))
    assert not any(hopeful)
    assert live.items() <= INVENTORY.parameters["data"].items()
    assert "then run `redis-topologies up --stack shop" in last.text
