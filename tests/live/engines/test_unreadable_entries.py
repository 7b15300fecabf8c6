"""Data does not reach a server whose bug would make one of its entries unreadable, and other data still does."""

import sys

import pytest

from tests.live.harness import Stack, run
from tests.live.ledger import plain_client, wait_until_durable
from tests.live.migrating import beside, migrate
from tests.live.outages import Outages
from tests.live.plain_source import plain_source
from topologies.errors import CheckFailed, InvalidInput

MISREAD, HARMLESS = "x" * 16_378, "x" * 16_377
SMALL = {"topology": "standalone", "memory": {"maxmemory": "64mb"}}
REFUSED = ("cannot read", "16,378")


def add_entry(stack: Stack, value: str) -> str:
    with plain_client(stack.access()) as client:
        added = client.xadd("events", {"body": value, "after": "it"})
    wait_until_durable(stack.access())
    return added


def bodies(stack: Stack) -> list[int]:
    with plain_client(stack.access()) as client:
        return [len(entry[1][1]) for entry in client.eval("return redis.call('XRANGE', KEYS[1], '-', '+')", 1, "events")]


def rewrite_logs(stack: Stack) -> None:
    outages = Outages(stack)
    for name in outages.data_nodes:
        outages.ask(name, "BGREWRITEAOF")
        outages.await_node(name, lambda node: not node.info.persistence.rewrite_in_progress)


@pytest.mark.parametrize(
    ("shape", "name", "old", "new"),
    [
        ({"topology": "sentinel", "replicas": 1, "tls": "required"}, "redis", "8.0", "8.8"),
        pytest.param({}, "valkey", "8.1", "9.1", marks=pytest.mark.full),
    ],
    ids=["redis", "valkey"],
)
def test_an_upgrade_is_refused_until_the_entry_is_gone(make, shape, name: str, old: str, new: str) -> None:
    stack = make(SMALL | shape | {"engine": {"name": name, "version": old}})
    add_entry(stack, HARMLESS)
    entry = add_entry(stack, MISREAD)
    stack.configure(**{"engine.version": new})
    stack.script("up").failed(InvalidInput.exit_code).says(*REFUSED, "'events'", "delete that value")

    rewrite_logs(stack)
    with plain_client(stack.access()) as client:
        client.xdel("events", entry)
    stack.script("up").failed(InvalidInput.exit_code).says(*REFUSED, "BGREWRITEAOF")

    rewrite_logs(stack)
    stack.script("up").ok()
    assert stack.access().inventory.engine.version.startswith(new)
    assert bodies(stack) == [len(HARMLESS)]
    stack.script("status").ok()


def test_a_trimmed_stream_is_migrated_only_after_the_advised_cure(start) -> None:
    stack = start(SMALL | {"engine": {"version": "8.8"}})
    with plain_source("--repl-diskless-sync-delay", "0", "--stream-node-max-entries", "2") as origin, origin.client() as client:
        for number in (1, 2, 3):
            client.xadd("events", {"body": "x" * number}, id=f"{number}-0")
        client.xdel("events", "2-0")
        client.xtrim("events", minid="2-0", approximate=False)
        try:
            migrate(stack, "run", "--from", origin.url, password="").failed(CheckFailed.exit_code).says("empty node", "MINID")
            client.xtrim("events", minid="3-0", approximate=False)
            migrate(stack, "run", "--from", origin.url, password="").ok()
            migrate(stack, "cut-over").ok()
        finally:
            migrate(stack, "confirm")
    assert bodies(stack) == [3]


def test_a_restore_is_refused_and_the_backup_stays_good(make) -> None:
    source = make(SMALL | {"engine": {"version": "8.0"}})
    add_entry(source, HARMLESS)
    source.script("backup", "create").ok()
    with beside(source, "reader", SMALL | {"engine": {"version": "8.8"}}) as target:
        target.up().ok()
        restore = [sys.executable, "scripts/restore.py", "--stack", source.name, "--into", target.name, "--accept-loss"]
        run(restore, source.env).ok()
        add_entry(source, MISREAD)
        source.script("backup", "create").ok()
        run(restore, source.env).failed(CheckFailed.exit_code).says(*REFUSED)
        assert bodies(target) == [len(HARMLESS)]
        target.script("status").ok()
    source.script("status").ok()


@pytest.mark.parametrize("is_mirrored", [False, True])
def test_a_migration_is_refused(start, is_mirrored: bool) -> None:
    stack = start(SMALL | {"engine": {"version": "8.8"}})
    with plain_source("--notify-keyspace-events", "KA", "--repl-diskless-sync-delay", "0") as origin, origin.client() as client:
        client.xadd("events", {"body": MISREAD, "after": "it"})
        if is_mirrored:
            client.execute_command("ACL", "SETUSER", "default", "-psync", "-sync")
        try:
            refused = migrate(stack, "run", "--from", origin.url, password="").failed(CheckFailed.exit_code)
        finally:
            migrate(stack, "abandon")
    refused.says(*(["cannot be copied"] if is_mirrored else REFUSED))
    assert bodies(stack) == []
