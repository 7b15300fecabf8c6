"""Applications move, with all that they write, from every shape of source into a cluster of another size and engine."""

import json
from typing import Any

import pytest
import redis

from tests.conftest import FIGURE
from tests.live.bare_cluster import PASSWORD, bare_cluster
from tests.live.harness import Stack, module_stack
from tests.live.ledger import fill, plain_client
from tests.live.lifecycle import Record
from tests.live.migrating import migrate
from tests.live.migration.test_migrate_sources import SENTINEL, await_source, container
from tests.live.moving_load import Connect, MovingLoad
from tests.live.plain_source import plain_source
from tests.live.sandboxes import running_stack
from topologies.migration.source_server import Login

pytestmark = [pytest.mark.live, pytest.mark.full]

SPEC: dict[str, Any] = {
    "topology": "cluster", "shards": 5, "replicas": 0, "engine": {"name": "valkey", "version": "9.1"},
    "memory": {"maxmemory": "100mb"}, "replication": {"backlog": "16mb", "replica_buffer": "32mb"},
}  # fmt: skip

stack = module_stack(running_stack, "shapes", SPEC)


def move(stack: Stack, url: str, source: Connect, password: str, record_property: Record) -> None:
    """Move there, return, and move again while applications write."""
    access = stack.access()

    def cut(command: str) -> None:
        done = json.loads(migrate(stack, command, "--json", password=password).ok().output)
        record_property(FIGURE, f"{command}: {done['seconds']:.3f} s, {done['keys']:,} keys")

    with MovingLoad([source, lambda: plain_client(access)], "shapes") as load:
        migrate(stack, "run", "--from", url, "--accept-loss", password=password).ok()
        cut("cut-over")
        cut("back")
    assert load.problems(source()) == []
    with MovingLoad([source, lambda: plain_client(access)], "again") as load:
        migrate(stack, "run", "--from", url, password=password).ok()
        cut("cut-over")
    assert load.problems(plain_client(access)) == []
    migrate(stack, "confirm").ok()


def test_a_cluster_of_redis_7_becomes_a_larger_one_of_valkey(stack: Stack, record_property: Record) -> None:
    with bare_cluster("", "7.0", "redis") as origin:
        fill(origin, "old", 20_000)
        node = origin.inventory.data_nodes[1]
        move(stack, f"redis://admin@{node.address}:{node.port}", lambda: plain_client(origin), PASSWORD, record_property)


def test_a_primary_behind_a_sentinel_becomes_a_cluster(stack: Stack, record_property: Record) -> None:
    with container(SENTINEL) as address:
        url = f"redis://{address}:26379/main"
        await_source(url, Login())
        move(stack, url, lambda: redis.Redis(address, decode_responses=True), "", record_property)


def test_a_managed_service_forbids_most_of_it(stack: Stack) -> None:
    """No replica, and no way to refuse writes: the keys are read one by one, and the applications have to stop first."""
    access = stack.access()
    with plain_source("--notify-keyspace-events", "KA") as origin:
        with origin.client() as client:
            client.execute_command(
                "ACL", "SETUSER", "guest", "on", f">{PASSWORD}", "~*", "&*", "+@all", "-psync", "-sync", "-acl"
            )
        origin.fill(20_000)
        url = f"redis://guest@127.0.0.1:{origin.port}"
        with MovingLoad([origin.client], "managed", rate=200, batch=20) as load:
            migrate(stack, "run", "--from", url, "--accept-loss", password=PASSWORD).ok().says("reading its keys")
            migrate(stack, "cut-over", password=PASSWORD).failed().says("--stopped")
            migrate(stack, "cut-over", "--stopped", password=PASSWORD).failed().says("still write")
        migrate(stack, "cut-over", "--stopped", password=PASSWORD).ok()
        assert load.problems(plain_client(access)) == []
        migrate(stack, "confirm").ok()
