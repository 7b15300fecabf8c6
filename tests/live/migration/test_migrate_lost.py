"""What only the source of a migration holds is neither replaced nor locked away when its stack is lost."""

import contextlib
from dataclasses import replace
from itertools import islice
from pathlib import Path
from typing import Any

import pytest
import redis

from tests.live.harness import Stack, throw_away_stack
from tests.live.migrating import PASSWORD, migrate
from tests.live.plain_source import PlainSource, plain_source
from tests.live.sandboxes import running_stack
from topologies.docker.containers.node_containers import Containers
from topologies.errors import ExitCode
from topologies.migration.record import read_record
from topologies.migration.relay import TO_STACK, relay_containers
from topologies.operations.converge.closed_nodes import close_next_starts, mark_running_nodes
from topologies.servers.application_client import application_client

pytestmark = [pytest.mark.live, pytest.mark.full]

SPEC: dict[str, Any] = {"topology": "standalone", "memory": {"maxmemory": "100mb"}}
KEYS = 10_000


def move(stack: Stack, source: PlainSource) -> None:
    migrate(stack, "run", "--from", source.url).ok()
    migrate(stack, "cut-over").ok()
    assert not accepts_writes(source)


def move_with_obstacles(stack: Stack, source: PlainSource) -> None:
    """The password of the source is changed between the copy and the cut-over, and it outgrows the stack."""
    url, change = source.url.replace("//", "//mover@"), ("ACL", "SETUSER", "mover", "on", "resetpass", "~*", "&*", "+@all")
    with source.client() as client:
        client.execute_command(*change, ">first")
        migrate(stack, "run", "--from", url, password="first").ok()
        client.execute_command(*change, ">second")
        client.client_kill_filter(_type="replica")
    migrate(stack, "cut-over").failed(ExitCode.MISSED).says("copy everything again")
    migrate(stack, "run", "--from", url, password="second").ok()
    with source.client() as client:
        client.setrange("large", 120_000_000, "x")
    migrate(stack, "cut-over").failed(ExitCode.MISSED).says("raise memory.maxmemory, then run `redis-topologies up ")
    stack.write_spec({**SPEC, "memory": {"maxmemory": "200mb"}})
    stack.up().ok()
    migrate(stack, "cut-over").ok()


def accepts_writes(source: PlainSource) -> bool:
    with source.client() as client, contextlib.suppress(redis.exceptions.NoPermissionError):
        return bool(client.set("key:0", "written"))
    return False


def test_a_source_outlives_the_stack_that_took_over(tmp_path: Path, pytestconfig: pytest.Config) -> None:
    with plain_source(password=PASSWORD) as source, throw_away_stack("lost", SPEC, tmp_path, pytestconfig) as stack:
        source.fill(KEYS)
        stack.up().ok()
        move(stack, source)
        with source.client() as client:
            client.execute_command("ACL", "SETUSER", "default", ">rotated")

        # Past the toolkit, as `pulumi destroy` says that volumes are deleted.
        stack.destroy().ok()
        for name in stack.volumes():
            stack.remove_volume(name)
        stack.up().ok()
        application_client(stack.access()).set("new", 1)
        migrate(stack, "back").failed(ExitCode.USAGE).says("holds 1 key, and", "Nothing was changed")
        migrate(stack, "abandon").ok()
        assert accepts_writes(replace(source, password="rotated"))

        # An interrupted cut-over has left its notes, and the source lets its users write again after a restart.
        stack.script("down", "--data", "delete").ok()
        stack.up().ok()
        move(stack, source)
        applications = application_client(stack.access())
        applications.set("redis-topologies:migration:1:{0}", "left")
        applications.set("new", 2)
        with source.client() as client:
            client.execute_command("ACL", "SETUSER", "default", ">other", "+@all")
        migrate(stack, "back").failed(ExitCode.USAGE).says("accepts writes again")
        migrate(stack, "back", "--accept-loss").ok()
        with source.client() as client:
            assert client.get("new") == b"2"
            assert client.dbsize() == KEYS + 1

        stack.script("down", "--data", "delete").ok()
        stack.up().ok()
        move_with_obstacles(stack, source)
        applications = application_client(stack.access())
        applications.delete(*islice(applications.scan_iter(count=1000), KEYS // 5))  # like a shard that was lost
        migrate(stack, "back").failed(ExitCode.USAGE).says("2,000 of 10,002 keys are at", "They were kept")
        stack.script("down", "--data", "delete").ok()
        assert accepts_writes(source)
        assert not relay_containers(stack.name, TO_STACK)


def test_a_stack_that_applications_use_is_never_emptied(tmp_path: Path, pytestconfig: pytest.Config) -> None:
    """A cut-over was killed before it had opened the replica. The second time, the migration is forgotten, too."""
    spec = {**SPEC, "topology": "replication", "replicas": 1, "replication": {"backlog": "16mb"}}
    with plain_source(password=PASSWORD) as source, running_stack("used", spec, tmp_path, pytestconfig) as stack:
        source.fill(KEYS)
        migrate(stack, "run", "--from", source.url).ok()
        migrate(stack, "cut-over", "--stopped").ok()
        access = stack.access()
        applications, replica = application_client(access), access.inventory.node("node-2")
        applications.set("new", 1)
        record = read_record(stack.name)
        assert record
        for _ in range(2):
            close_next_starts(Containers(access.inventory), [replica], record.source.name)
            mark_running_nodes(access, [replica], record.source.name)
            migrate(stack, "abandon").ok().says("was not changed")
            stack.script("status").ok()
            assert applications.dbsize() == KEYS + 1
        assert read_record(stack.name) is None
