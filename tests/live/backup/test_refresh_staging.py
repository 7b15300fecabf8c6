"""Some keys of a backup, or of a second, go into a stack that `--into` creates."""

import dataclasses
import json
import secrets
import time

import pytest
import yaml

from tests.live.backup.test_archive_agent import servers_second, wait_archived, wait_for_second
from tests.live.contents import contents, fill_all_types
from tests.live.harness import deployed_stack, fresh_name, module_stack
from topologies.errors import ExitCode
from topologies.servers.application_client import application_client

pytestmark = [pytest.mark.live, pytest.mark.full]

SPEC = {
    "topology": "standalone",
    "memory": {"maxmemory": "64mb"},
    "replication": {"backlog": "4mb"},
    "backup": {"point_in_time": True, "objectives": {"lag_seconds": 60}},
}

stack = module_stack(deployed_stack, "prod", SPEC)


@pytest.fixture
def staging(stack):
    """A name beside the stack, in the same backend; what was made of it is removed."""
    made = dataclasses.replace(stack, name=fresh_name("staging"))
    spec = made.stack_file.with_name(f"{made.name}.yaml")
    try:
        yield dataclasses.replace(made, spec=spec)
    finally:
        made.remove()
        spec.unlink(missing_ok=True)


@pytest.fixture
def client(stack):
    with application_client(stack.access(), "admin") as client:
        client.flushall()
        yield client


def new_backup(stack):
    """The options that name it. `latest` would be refused after a test with more keys."""
    return "--backup", json.loads(stack.script("backup", "create", "--no-digest", "--json").ok().output)["id"]


def files_with(stack, text):
    (node,) = stack.access().inventory.data_nodes
    return stack.container(node.name).exec_run(["grep", "-rlF", text, "/data"]).output.split()


def test_staging_is_created_and_refreshed_without_the_sessions(stack, client, staging):
    token = secrets.token_hex(16)
    fill_all_types(client, "order", 20)
    client.mset({f"session:{token}:{number}": token for number in range(50)})
    with application_client(stack.access(), "admin", db=3) as third:
        third.mset({f"session:{token}": token, "other": "database"})
    client.set("session:short", token, px=1500)
    backup = new_backup(stack)
    expected = {key: value for key, value in contents(stack.access()).items() if not key.startswith(b"session:")}
    refresh = (*backup, "--into", staging.name, "--exclude", "session:*", "--accept-loss")

    planned = stack.script("restore", *refresh, "--dry-run").ok()
    planned.says("would restore 121 keys of backup", "which would be created", "hash:order:0")
    assert staging.leftovers() == []

    stack.script("restore", *refresh).ok().says("holds 121 keys", "the digest of 121 keys was found the same")
    assert contents(staging.access()) == expected
    assert (files_with(staging, token), bool(files_with(staging, "string:order:1"))) == ([], True)
    assert not {"backup", "restore_from"} & set(yaml.safe_load(staging.spec.read_text()))

    with application_client(staging.access()) as tester:
        tester.set("tried", "something")
        stack.script("restore", *refresh[:-1]).failed(ExitCode.USAGE).says("--accept-loss")
        stack.script("restore", *refresh, "--match", "oder:*").failed(ExitCode.MISSED).says("no key is chosen by")
        assert tester.exists("tried")
    assert json.loads(stack.script("restore", *refresh, "--json").ok().output)["key_count"] == 121
    assert contents(staging.access()) == expected


def test_keys_of_a_second_are_merged_back_and_go_into_a_new_cluster(stack, client, staging):
    fill_all_types(client, "order", 10)
    fill_all_types(client, "cart", 10)
    second = servers_second(stack.access())
    wait_for_second(stack.access(), second)
    before = contents(stack.access())
    orders = {key: value for key, value in before.items() if b":order:" in key}
    client.delete(*orders)
    client.set("string:order:later", "stays")
    wait_for_second(stack.access(), second + 1)
    wait_archived(stack, second)
    choice = ("--at", time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(second)), "--match", "*:order:*")

    stack.script("restore", *choice, "--merge").ok().says("merged second", "60 missing keys added")
    assert client.getdel("string:order:later") == b"stays"
    assert contents(stack.access()) == before

    stack.script("restore", *choice, "--into", staging.name, "--shards", "3").ok().says("holds 60 keys")
    assert (contents(staging.access()), len(staging.access().inventory.shards)) == (orders, 3)


def test_a_whole_backup_becomes_a_stack_like_its_source(stack, client, staging):
    fill_all_types(client, "order", 10)
    backup = new_backup(stack)
    stack.script("restore", "--into", staging.name, "--merge").failed(ExitCode.USAGE).says("to create it, leave --merge out")

    created = json.loads(stack.script("restore", *backup, "--into", staging.name, "--json").ok().output)

    assert (created["shards"], created["key_count"]) == (1, 60)
    assert contents(staging.access()) == contents(stack.access())
