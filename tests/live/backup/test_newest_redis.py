"""A cluster of Redis 8.8 grows from 5 to 6 shards, and is recovered from its archive and from a backup afterwards."""

import pytest

from tests.live.backup.test_archive_agent import FIELDS, flush, servers_second, wait_archived, wait_for_second
from tests.live.data.bare_servers import MODULE, contents_of, image_with_module
from tests.live.harness import throw_away_stack
from tests.live.ledger import fill
from topologies.servers.application_client import application_client

pytestmark = [pytest.mark.live, pytest.mark.full]


@pytest.fixture(scope="module")
def stack(tmp_path_factory, pytestconfig):
    with image_with_module("redis-8.8", tmp_path_factory.mktemp("image")) as image:
        engine = {"version": "8.8", "image": image, "modules": [MODULE]}
        spec = {"topology": "cluster", "shards": 5, "replicas": 0, "engine": engine, **FIELDS}
        with throw_away_stack("newest", spec, tmp_path_factory.mktemp("newest"), pytestconfig) as made:
            made.up().ok()
            fill(made.access(), "newest", 1500)
            client = application_client(made.access(), user="admin")
            client.xadd("jobs", {"a": 1}, id="1-1")
            client.xgroup_create("jobs", "workers", "0")
            client.xreadgroup("workers", "first", {"jobs": ">"})
            client.execute_command("XNACK", "jobs", "workers", "FAIL", "IDS", 1, "1-1")
            for number in range(30):
                client.execute_command("TALLY.ADD", f"tally:{number}", 100)
                client.execute_command("ARSET", f"array:{number}", number, "x")
            wait_archived(made, servers_second(made.access()))
            yield made


def test_a_second_after_growing_is_restored(stack):
    expected = contents_of(stack.access())
    stack.configure(shards="6")
    stack.up().ok()
    access = stack.access()
    assert contents_of(access) == expected
    wait_for_second(access, servers_second(access) + 3)  # the agent notices the new slots
    second = servers_second(access)
    wait_archived(stack, second)
    flush(access)
    stack.script("restore", "--at", str(second), "--accept-loss").ok().says("found the same")
    assert contents_of(access) == expected


def test_a_backup_verifies_and_is_restored(stack):
    access = stack.access()
    expected = contents_of(access)
    stack.script("backup", "create").ok()
    stack.script("backup", "verify").ok().says("digest compared")
    flush(access)
    stack.script("restore", "--accept-loss").ok().says("digest as in the catalogue")
    assert contents_of(access) == expected
