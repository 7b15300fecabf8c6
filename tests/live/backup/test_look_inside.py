"""A backup is read, exported and rehearsed while its stack stays as it is."""

import json
import os
import pty
import stat
import subprocess
import sys
import time
from contextlib import contextmanager, suppress
from xml.etree import ElementTree

import pytest
import redis

from tests.live.following import follow
from tests.live.harness import ROOT, counts_of, deployed_stack, engine, run
from tests.live.ledger import fill
from tests.live.real_modules import modules_image
from tests.waiting import wait_until
from topologies import open_stack
from topologies.backup.reading_server import join_shards
from topologies.backup.restore.extract import READING, temporary_volume
from topologies.data.scratch_content import FilesOnVolume
from topologies.data.scratch_server import scratch_server
from topologies.docker.containers import owned_objects
from topologies.docker.containers.container import ContainerDescription, Mount, run_container
from topologies.errors import ExitCode
from topologies.remedies import Remedy
from topologies.servers.application_client import application_client
from topologies.servers.node_connections import node_client

pytestmark = [pytest.mark.live, pytest.mark.full]

CLUSTER = {"topology": "cluster", "shards": 3, "replicas": 0, "memory": {"maxmemory": "64mb"}}
LIBRARY = "#!lua name=shop\nredis.register_function{function_name='one', callback=function() return 1 end, flags={'no-writes'}}"
ORDERS = 300
NARROW = {"COLUMNS": "80"}


def on_primaries(access, *command):
    for node in access.inventory.data_nodes:
        with node_client(access, node) as client:
            client.execute_command(*command)


def back_up_orders(stack):
    """Back up orders, a function, and a session that expires right afterwards. Returns the backup's name."""
    access = stack.access()
    on_primaries(access, "FUNCTION", "LOAD", LIBRARY)
    with application_client(access, user="admin") as client:
        for number in range(ORDERS):
            client.set(f"order:{number}", f"value {number}", ex=9000 if number % 2 else None)
        client.set("session", 1, ex=20)
        made = json.loads(stack.script("backup", "create", "--json").ok().output)
        assert made["digest"]["keys"] >= ORDERS
        client.set("order:17", "changed")
        wait_until("the session to expire", lambda: "it is there" if client.exists("session") else "", 30)
    return made["id"]


def temporary_objects(stack):
    filters = {"label": [f"{owned_objects.STACK}={stack.name}", owned_objects.RUN]}
    containers = [found["Names"][0] for found in engine().api.containers(all=True, filters=filters)]
    volumes = [found["Name"] for found in engine().api.volumes(filters=filters)["Volumes"] or ()]
    return [name for name in containers + volumes if "-scratch-" in name or "-files-" in name]


@contextmanager
def opened(stack, monkeypatch):
    with monkeypatch.context() as patch:
        for name, value in stack.env.items():
            patch.setenv(name, value)
        yield open_stack(stack.name)


def narrow(stack, *arguments):
    stack.extra_env |= NARROW
    try:
        result = stack.script(*arguments).ok()
    finally:
        del stack.extra_env["COLUMNS"]
    print(result.output)
    assert max(map(len, result.output.splitlines())) <= 80
    return result


@pytest.fixture(scope="module")
def stack(tmp_path_factory, pytestconfig):
    spec = {**CLUSTER, "tls": "required", "backup": {"point_in_time": True, "schedule": "never"}}
    with deployed_stack("inside", spec, tmp_path_factory.mktemp("inside"), pytestconfig) as made:
        yield made


@pytest.fixture(scope="module")
def backup(stack):
    return back_up_orders(stack)


def test_one_server_has_the_keys_of_all_shards_and_refuses_changes(stack, backup):
    one = stack.script("cli", "--backup", backup, "GET", "order:17").ok().says(f"backup {backup}: {ORDERS} keys")
    assert one.output == "value 17\n"
    commands = (
        *("DBSIZE", "FCALL_RO one 0", "MGET order:1 order:2", "SET order:1 x", "EVAL \"redis.call('DEL', 'order:1')\" 0"),
        *("CONFIG SET replica-read-only no", "REPLICAOF NO ONE"),
    )
    answers = stack.script("cli", "--backup", backup, text="\n".join(commands) + "\n").ok().output.splitlines()
    assert answers[:4] == [str(ORDERS), "1", "value 1", "value 2"]
    assert [answer.split()[0] for answer in answers[4:] if answer] == ["READONLY", "READONLY", "NOPERM", "NOPERM"]
    stack.script("cli", "--backup", backup, "-e", "DEL", "order:1").failed(1)
    assert temporary_objects(stack) == []


def test_a_killed_prompt_leaves_no_server_and_no_data(stack, backup):
    ours, theirs = pty.openpty()
    command = [sys.executable, "scripts/cli.py", "--stack", stack.name, "--backup", backup]
    os.set_blocking(ours, False)
    shown = bytearray()

    def lacks(text):
        with suppress(BlockingIOError):
            data = os.read(ours, 4096)
            shown.extend(data)
            if b"\x1b[6n" in data:  # the prompt asks for the cursor's position
                os.write(ours, b"\x1b[1;80R")
        return "" if text in shown else shown.decode(errors="replace") or "nothing"

    with subprocess.Popen(
        command, cwd=ROOT, env=stack.env | {"TERM": "xterm"}, stdin=theirs, stdout=theirs, stderr=theirs
    ) as cli:
        try:
            wait_until("the prompt", lambda: lacks(b"6379>"), 120)
            os.write(ours, b"GET order:17\r")
            wait_until("the value", lambda: lacks(b'"value 17"'), 30)
            (name,) = (name for name in temporary_objects(stack) if "-scratch-" in name)
            server = engine().containers.get(name.lstrip("/"))
            wait_until("the files to go", lambda: "" if server.exec_run(["ls", "/files"]).output == b"" else "there are some", 30)
        finally:
            cli.kill()
    server.wait(timeout=30)
    os.close(ours)
    os.close(theirs)
    assert "in the clear" not in stack.script("backup", "verify", backup).ok().text
    assert temporary_objects(stack) == []


def test_a_second_of_the_archive_keeps_a_flush_to_its_shard(stack, backup, monkeypatch):
    access = stack.access()
    with node_client(access, access.inventory.data_nodes[-1]) as flushed, application_client(access, user="admin") as client:
        flushed.flushall()
        expected = {key: client.get(key) for key in client.scan_iter("order:*")}
        second = int(flushed.time()[0])
        time.sleep(1.1)
        client.set(next(iter(expected)), "later")

        list_ranges = [sys.executable, "scripts/archive.py", "ranges", "--stack", stack.name, "--json"]

        def missing():
            fill(access, "tick", 10)
            ranges = json.loads(run(list_ranges, stack.env).ok().output)["all"]
            return "" if ranges and ranges[-1][1] > second else str(ranges)

        wait_until("the archive", missing, 120)
    assert 0 < len(expected) < ORDERS
    listed = stack.script("cli", "--at", str(second), "--scan", "--pattern", "order:*").ok().output.split()
    assert sorted(listed) == sorted(key.decode() for key in expected)
    progress = []
    with opened(stack, monkeypatch) as deployed, deployed.read_backup(at=second) as reader:
        with deployed.read_backup(backup, progress=progress.append) as earlier:
            assert len(earlier.keys("order:*")) == ORDERS
        assert dict(zip(expected, reader.mget(expected), strict=True)) == expected
    assert "in the clear" not in " ".join(progress)
    assert temporary_objects(stack) == []


def test_an_export_is_private_loads_elsewhere_and_overwrites_nothing(stack, backup, tmp_path, monkeypatch):
    folder = tmp_path / "out"
    exported = stack.script("backup", "export", str(folder), "--backup", backup).ok()
    exported.says("found the backup's digest", "load into redis 8.", "or later")
    print(exported.text)
    files = sorted(folder.iterdir())
    assert [file.name for file in files] == ["shard-1.rdb", "shard-2.rdb", "shard-3.rdb"]
    assert [stat.S_IMODE(path.stat().st_mode) for path in (folder, *files)] == [0o700, 0o600, 0o600, 0o600]
    node = stack.container(stack.access().inventory.data_nodes[0].name).name
    check = ["docker", "exec", "-i", node, "sh", "-c", "cat > /tmp/plain.rdb && redis-check-rdb /tmp/plain.rdb"]
    for file in files:
        assert b"RDB looks OK" in subprocess.run(check, input=file.read_bytes(), capture_output=True, check=True).stdout
    files[0].unlink()
    files[2].write_text("mine")
    stack.script("backup", "export", str(folder), "--backup", backup).failed(ExitCode.USAGE).says("overwrites no file")
    assert sorted(folder.iterdir()) == files[1:] and files[2].read_text() == "mine"
    with opened(stack, monkeypatch) as deployed:
        export = deployed.export_backup(tmp_path / "python", backup, digest=False)
    assert (export.checked, export.files[1].path.read_bytes()) == ("checksums", files[1].read_bytes())


def test_rehearsals_are_listed_and_reported(stack, backup, tmp_path, monkeypatch):
    stack.script("backup", "rehearse", backup, "--report", str(tmp_path)).ok()
    counts = counts_of(tmp_path / "junit.xml")
    assert (counts.passed, counts.failed) == (2, ())
    assert "Rehearsal passed" in (tmp_path / "report.html").read_text()
    with opened(stack, monkeypatch) as deployed:
        (rehearsal,) = deployed.rehearsals()
    assert (rehearsal.backup, rehearsal.result) == (backup, "passed")
    seconds = f"{rehearsal.rto_seconds:.1f} s"
    narrow(stack, "backup", "list").says(f"passed, {seconds}", f"time to restore: {seconds}")
    narrow(stack, "backup", "show", backup).says("last rehearsal: passed", f"time to restore: {seconds}", "10922-16383")
    stack.script("backup", "rehearse", "1999", "--report", str(tmp_path)).failed().says("is no backup")
    assert ElementTree.parse(tmp_path / "junit.xml").getroot().get("errors") == "1"  # noqa: S314 - our own file
    assert "Rehearsal passed" not in (tmp_path / "report.html").read_text()


def test_a_missed_objective_is_a_failed_rehearsal_and_a_stack_that_is_down_is_read(make, tmp_path, monkeypatch):
    stack = make({"topology": "standalone", "backup": {"schedule": "never", "objectives": {"rto_seconds": 0.1}}})
    with application_client(stack.access(), user="admin", db=3) as client:
        client.set("order:17", "in database 3")
    stack.script("backup", "create", "--no-digest").ok()
    stack.script("backup", "export", str(tmp_path / "up")).ok().says("checksums are right, and a server has loaded each file")
    with opened(stack, monkeypatch) as deployed:
        rehearsal = deployed.rehearse_backup(report=tmp_path / "report")
    assert rehearsal.result == "failed" and rehearsal.rto_seconds > 0.1
    (failed,) = counts_of(tmp_path / "report" / "junit.xml").failed
    assert "rto_seconds" in failed
    stack.script("backup", "create", "--no-digest").ok()
    narrow(stack, "backup", "show", rehearsal.backup).says("last rehearsal: failed", "reason: it took")
    shown = json.loads(stack.script("backup", "show", "--json").ok().output)
    assert shown["id"] != shown["last_rehearsal"]["backup"] == rehearsal.backup
    stack.destroy().ok()
    assert stack.script("cli", "--backup", "latest", "-n", "3", "GET", "order:17").ok().output == "in database 3\n"
    stack.script("backup", "export", str(tmp_path / "down")).ok().says("a server has loaded each file")


@pytest.mark.parametrize("server", ["redis-7.0", "valkey-9.1"])
def test_each_engine_loads_all_shards_at_once(start, server, tmp_path, monkeypatch):
    name, _, version = server.partition("-")
    stack = start({**CLUSTER, "engine": {"name": name, "version": version}})
    access = stack.access()
    on_primaries(access, "FUNCTION", "LOAD", LIBRARY)
    with application_client(access, user="admin") as client:
        for number in range(ORDERS):
            client.hset(f"order:{number}", "number", number)
    refused = stack.script("cli", "--rdb", "nightly.rdb").failed(ExitCode.USAGE)
    follow(Remedy.CREATE_BACKUP, refused, stack.env).ok()
    follow(Remedy.EXPORT_BACKUP, refused.text.replace(f"{stack.name}-rdb", str(tmp_path / "rdb")), stack.env).ok()
    assert len(list((tmp_path / "rdb").iterdir())) == 3
    with opened(stack, monkeypatch) as deployed, deployed.read_backup(protocol=2) as reader:
        assert (reader.dbsize(), reader.hget("order:17", "number"), reader.fcall_ro("one", 0)) == (ORDERS, b"17", 1)
        with pytest.raises(redis.ReadOnlyError):
            reader.flushall()
    assert temporary_objects(stack) == []


def test_an_index_that_every_shard_has_finds_the_keys_of_all(start):
    """The shards are made apart, because the Search module of the tests cannot create one index on several primaries."""
    stack = start({"topology": "standalone", "engine": {"image": modules_image()}})
    server = stack.access().inventory.temporary_engine
    with temporary_volume(stack.name, print) as volume:
        folders = ["sh", "-c", "mkdir -m 777 /files/1 /files/2 && chmod 777 /files"]
        mounts = [Mount(volume, "/files", writable=True)]
        run_container(
            engine(),
            ContainerDescription(
                image=server.image, command=folders, labels=owned_objects.labels(READING, stack.name), user="0", mounts=mounts
            ),
        )
        shards = [FilesOnVolume(name, name, volume, name) for name in ("1", "2")]
        for shard in shards:
            with scratch_server(stack.name, READING, server, shard) as scratch, scratch.client() as client:
                client.execute_command("REPLICAOF", "NO", "ONE")
                client.execute_command("FT.CREATE", "orders", "ON", "JSON", "SCHEMA", "$.number", "AS", "number", "NUMERIC")
                client.execute_command("JSON.SET", f"order:{shard.name}", "$", '{"number": 1}')
                client.save()
        joined = join_shards(stack.name, server, shards)
        with scratch_server(stack.name, READING, server, joined) as scratch, scratch.client() as client:
            assert client.execute_command("FT.SEARCH", "orders", "@number:[1 1]", "LIMIT", 0, 0) == [2]


def test_an_option_of_the_client_leaves_the_rest_of_a_script(stack, backup):
    cli = f"{sys.executable} scripts/cli.py --stack {stack.name}"
    script = f"{cli} -r 2 PING\n{cli} --scan --pattern none\n{cli} --backup {backup} -r 2 PING\necho the rest\n"
    done = subprocess.run(["bash"], input=script, cwd=ROOT, env=stack.env, capture_output=True, text=True, check=True)
    assert done.stdout.split("\n") == [*["PONG"] * 4, "the rest", ""]
    assert "only the keys of node-" in done.stderr
