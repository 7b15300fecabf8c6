"""`restore --merge` brings deleted keys back into a cluster with TLS, which stays open."""

import json
import os
import subprocess
import sys

import pytest

from tests.live.contents import contents, fill_all_types
from tests.live.following import follow
from tests.live.harness import ROOT, engine
from tests.live.ledger import Load, lost
from tests.live.sandboxes import running_stack
from topologies import CheckFailed, ExitCode, Unreachable, UsageError, open_stack
from topologies.data.copy.key_values import LARGE_BYTES
from topologies.docker.containers import owned_objects
from topologies.remedies import Remedy
from topologies.servers.application_client import application_client

pytestmark = [pytest.mark.live, pytest.mark.full]

SPEC = {
    "topology": "cluster",
    "replicas": 0,
    "tls": "required",
    "memory": {"maxmemory": "64mb", "eviction": "allkeys-lru"},
    "replication": {"backlog": "4mb"},
}
ODD = [b"order:a,b", b"order:\xff\x00\x1b[2J", b"order: with spaces\r\n", b"order:{tag}", b"order:*"]
LARGE = b"large:{tag}"


@pytest.fixture(scope="module")
def backed_up(tmp_path_factory, pytestconfig):
    with running_stack("merge", SPEC, tmp_path_factory.mktemp("merge"), pytestconfig) as stack:
        with application_client(stack.access(), "admin") as client:
            fill_all_types(client, "order", 30)
            fill_all_types(client, "session", 10)
            for name in ODD:
                client.set(name, name)
            client.set(LARGE, b"x" * LARGE_BYTES)
        stack.script("backup", "create", "--no-digest").ok()
        yield stack, contents(stack.access())


@pytest.fixture
def stack(backed_up):
    """Each test begins with the data of the backup."""
    stack, stored = backed_up
    if contents(stack.access()) != stored:
        stack.script("restore", "--accept-loss").ok()
    return stack


@pytest.fixture
def stored(backed_up):
    return backed_up[1]


@pytest.fixture
def client(stack):
    with application_client(stack.access(), "admin") as client:
        yield client


def in_python(stack):
    return open_stack(outputs=stack.folder / "outputs.json")


def restore_killed_at(stack, phase, *options):
    command = [sys.executable, "-u", "scripts/restore.py", "--stack", stack.name, *options]
    with subprocess.Popen(command, cwd=ROOT, env=stack.env, stderr=subprocess.PIPE, text=True) as process:
        assert any(line.startswith(phase) for line in process.stderr)
        process.kill()


def test_deleted_keys_are_back_with_the_advised_commands_and_no_request_fails(stack, client, stored):
    orders = [key for key in stored if b"order:" in key]
    changed = {b"string:order:1", b"string:order:2", b"hash:order:3"}
    deleted = [key for key in orders if key not in changed | {b"set:order:4"}]
    client.delete(*deleted, "string:session:1", "zset:order:5")
    client.persist("string:order:1")
    client.set("string:order:2", "paid")
    client.hset("hash:order:3", "state", "paid")
    before = contents(stack.access())
    choice = ("--match", "*:order:*", "--match", "order:*", "--exclude", "zset:*:5", "--exclude", "sessions:*")

    refused = stack.script("restore", *choice, "--accept-loss").failed(ExitCode.USAGE).says("would keep only those of")
    planned = stack.script("restore", *choice, "--merge", "--dry-run").ok()
    planned.says(f"{len(deleted) - 1} missing keys to add, 1 identical, 3 different", "no key fits the pattern 'sessions:*'")
    assert contents(stack.access()) == before

    with Load(stack.access(), "meanwhile") as load:
        merged = follow(Remedy.RESTORE, refused, stack.env).ok()
    merged.says(f"{len(deleted) - 1} missing keys added, 1 identical, 3 different", "hash:order:3")
    assert (load.ledger.unknown, lost(stack.access(), load.ledger)) == (0, [])
    client.delete(*load.ledger.acknowledged)
    expected = {key: value for key, value in stored.items() if key not in (b"string:session:1", b"zset:order:5")}
    assert contents(stack.access()) == expected | {key: before[key] for key in changed}

    follow(Remedy.RESTORE_WITH_LOSS, merged, stack.env).ok().says("this replaces 3 keys", "0 missing keys added, 3 replaced")
    assert contents(stack.access()) == expected


@pytest.mark.parametrize("phase", ["loading", "writing"])
def test_what_the_application_writes_meanwhile_wins(stack, client, stored, phase):
    client.delete("string:order:1", "list:order:1", "set:order:1")
    for number in (1, 2, 3):
        client.hset(f"hash:order:{number}", "state", "spoiled")

    def write_meanwhile(line):
        if line.startswith(phase):
            client.set("string:order:1", "new")
            client.rpush("list:order:1", "new")
            client.hset("hash:order:1", "state", "new")
            client.delete("hash:order:2")

    report = in_python(stack).restore(
        match=["s*:order:*", "set:*:1", "list:*", "hash:*"], merge=True, accept_loss=True, progress=write_meanwhile
    )

    assert (report.added, report.replaced) == (((0, b"set:order:1"),), ((0, b"hash:order:3"),))
    assert {name for _, name in report.overtaken} == {b"string:order:1", b"list:order:1", b"hash:order:1", b"hash:order:2"}
    assert (client.get("string:order:1"), client.lrange("list:order:1", 0, -1)) == (b"new", [b"new"])
    assert (client.hget("hash:order:1", "state"), client.exists("hash:order:2")) == (b"new", 0)
    assert contents(stack.access())[b"hash:order:3"] == stored[b"hash:order:3"]


def test_a_cache_evicts_nothing_even_if_it_fills_up_meanwhile(stack, client):
    node = client.get_node_from_key(LARGE)
    client.delete(LARGE)
    fillers = [f"filler:{{tag}}:{number}" for number in range(200)]

    def fill_up(line):
        for name in fillers if line.startswith("writing") else ():
            client.set(name, os.urandom(200_000))

    with pytest.raises(CheckFailed, match=r"not complete, because .* has room for"):
        in_python(stack).restore(match="large:*", merge=True, progress=fill_up)
    refused = stack.script("restore", "--match", "large:*", "--merge", "--accept-loss").failed(ExitCode.MISSED)
    refused.says("nothing was changed", "has room for", "memory.maxmemory")
    assert "let this cache evict" not in refused.text
    assert (client.exists(*fillers), client.info("stats", target_nodes=node)["evicted_keys"]) == (len(fillers), 0)


def test_nothing_is_written_if_the_writes_of_the_application_could_not_be_followed(stack, client):
    client.delete("string:order:1")

    def close_connections(line):
        if line.startswith("loading"):
            client.execute_command("CLIENT KILL", "TYPE", "normal", "SKIPME", "yes", target_nodes="primaries")

    with pytest.raises(Unreachable, match="Run the same command again"):
        in_python(stack).restore(match="string:order:1", merge=True, progress=close_connections)
    assert not client.exists("string:order:1")
    assert in_python(stack).restore(match="string:order:1", merge=True).key_count == 1


def test_a_killed_merge_is_completed_by_the_same_command(stack, client, stored):
    client.flushall()
    restore_killed_at(stack, "writing", "--merge")
    assert client.set("still", "open") and client.delete("still")

    merged = json.loads(stack.script("restore", "--merge", "--json").ok().output)

    assert len(merged["added"]) + merged["identical"] == len(stored)
    assert contents(stack.access()) == stored
    label = {"label": f"{owned_objects.STACK}={stack.name}"}
    assert [found.name for found in engine().containers.list(all=True, filters=label) if "scratch" in found.name] == []
    assert [found.name for found in engine().volumes.list(filters=label) if "-files-" in found.name] == []


def test_an_empty_stack_takes_some_keys_of_its_own_backup_unless_one_is_written_first(stack, client, stored):
    client.flushall()

    def write_meanwhile(line):
        if line.startswith("closing the stack"):
            client.set("new", "order")

    with pytest.raises(UsageError, match="holds 1 key, and would keep only those of"):
        in_python(stack).restore(match="*:session:*", accept_loss=True, progress=write_meanwhile)
    assert client.delete("new")

    restore_killed_at(stack, "comparing digests", "--match", "*:session:*")
    status = stack.script("status").failed().says("run the same `replay` or `restore` again")
    assert "--backup" not in status.text
    stack.script("restore", "--match", "*:session:*").ok().says("holds 60 keys", "digest of 60 keys was found the same")
    assert contents(stack.access()) == {key: value for key, value in stored.items() if b":session:" in key}


@pytest.mark.parametrize("engine_spec", [{"version": "7.0"}, {"name": "valkey", "version": "9.1"}], ids=["oldest", "valkey"])
def test_other_engines_choose_and_track_keys_too(engine_spec, tmp_path):
    with (
        running_stack("merge", {"topology": "standalone", "engine": engine_spec}, tmp_path) as stack,
        application_client(stack.access(), db=2) as client,
    ):
        client.mset(dict.fromkeys(["order:1", "order:2", "order:3", "order:old", "cart:1"], "stored"))
        stack.script("backup", "create", "--no-digest").ok()
        client.delete("order:1", "order:old", "cart:1")

        def delete_meanwhile(line):
            if line.startswith("loading"):
                client.delete("order:2")

        report = in_python(stack).restore(match="order:*", exclude="*:old", merge=True, progress=delete_meanwhile)

        assert (report.added, report.overtaken, report.identical) == (((2, b"order:1"),), ((2, b"order:2"),), 1)
        assert sorted(client.keys()) == [b"order:1", b"order:3"]
