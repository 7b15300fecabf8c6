"""Sources as people have them move through the command line, into one small stack; what cannot is refused before any change."""

import base64
import json
import shlex
import subprocess
from dataclasses import replace
from functools import partial
from pathlib import Path

import pytest
import redis

from tests.live.harness import module_stack
from tests.live.key_by_key import differences, read_everything
from tests.live.migrating import PASSWORD, migrate
from tests.live.migration.test_migrate_sources import await_source, container, run_in_container
from tests.live.plain_source import plain_source
from tests.live.random_writes import RandomWrites, outlast_short_expiries
from tests.live.sandboxes import running_stack
from tests.waiting import wait_until
from topologies.errors import ExitCode
from topologies.migration.record import read_record, write_record
from topologies.migration.relay import forget_everything
from topologies.migration.source_server import Login
from topologies.security.certificate_authority import issue, new_authority
from topologies.servers.node_connections import endpoint

pytestmark = [pytest.mark.live, pytest.mark.full]

SPEC = {"topology": "standalone", "memory": {"maxmemory": "100mb"}}
QUICK = ("--save", "", "--repl-diskless-sync-delay", "0")
SERVER = "redis-server --protected-mode no --save '' --repl-diskless-sync-delay 0"
DATABASES = 3

standing = module_stack(running_stack, "ordinary", SPEC)


@pytest.fixture
def stack(standing):
    yield standing
    forget_everything(standing.name)


@pytest.fixture(scope="module")
def admin(standing):
    """Opens a client of the stack, also while it is closed."""
    access = standing.access()
    host, port = endpoint(access.inventory.data_nodes[0])
    return partial(redis.Redis, host, port, username="admin", password=access.credentials.password("admin"), protocol=2)


def test_renewed_keys_in_several_databases_move_there_and_back(stack, admin):
    engine = stack.access().inventory.declared.engine  # vector sets cannot return to an older version
    with plain_source(*QUICK, image=f"{engine.name}-{engine.version}", password=PASSWORD) as source:
        connect = partial(source.client, protocol=2)
        writes, client = RandomWrites(connect, 2, DATABASES), connect()
        locks = [f"lock:{number}" for number in range(100)]
        writes.write(2000)
        client.mset(dict.fromkeys(locks, "held"))
        migrate(stack, "run", "--from", source.url, "--accept-loss").ok()
        for milliseconds in (500, 59_000):
            pipe = client.pipeline()
            for lock in locks:
                pipe.pexpire(lock, milliseconds)
            pipe.execute()
        writes.write(2000)
        outlast_short_expiries()
        done = json.loads(migrate(stack, "cut-over", "--json").ok().output)
        assert admin().exists(*locks) == len(locks)
        assert (done["keys_left_out"], done["fields_left_out"]) == (0, 0)
        assert differences(read_everything([connect], DATABASES), read_everything([admin], DATABASES)) == {}

        admin().delete(*locks)
        RandomWrites(admin, 3, DATABASES).write(2000)
        outlast_short_expiries()
        migrate(stack, "back", "--accept-loss").ok().says("neither copied nor compared: cached scripts")
        assert differences(read_everything([admin], DATABASES), read_everything([connect], DATABASES)) == {}


def test_a_key_that_the_stack_has_lost_since_the_copy_stops_the_cut_over(stack, admin):
    with plain_source(*QUICK, password=PASSWORD) as source, source.client() as client:
        client.mset({"kept": 1, "lock": 1})
        admin().set("present", 1)
        migrate(stack, "plan", "--from", source.url).ok().says("--accept-loss gives them up")
        migrate(stack, "run", "--from", source.url, "--accept-loss").ok()
        admin().delete("kept")
        migrate(stack, "cut-over").failed(ExitCode.MISSED).says("does not hold what the source holds", "--again")
        assert client.set("written", 1)


def test_only_proven_replicas_are_changed(stack):
    """One replica reports the address of an unrelated server, as one behind NAT does."""
    script = f"""
    {SERVER} --port 6382 &
    {SERVER} --port 6380 --replicaof 127.0.0.1 6379 --replica-announce-ip $(hostname -i) &
    {SERVER} --port 6381 --replicaof 127.0.0.1 6379 --replica-announce-ip $(hostname -i) --replica-announce-port 6382 &
    {SERVER}
    """
    with container(script) as address:
        url = f"redis://{address}"
        wait_until("replicas", lambda: "" if len(await_source(url, Login()).servers) == 3 else "not both", 20)
        redis.Redis(address, db=1).set("a", 1)
        for path in ("/0", "/1"):
            migrate(stack, "run", "--from", url + path, password="").failed(ExitCode.USAGE).says("moves all databases")
        migrate(stack, "run", "--from", url, "--accept-loss", password="").ok()
        migrate(stack, "cut-over").ok().says(f"replica {address}:6382 was not reached")
        assert redis.Redis(address, 6382).set("a", 1)
        with pytest.raises(redis.exceptions.NoPermissionError):
            redis.Redis(address, 6380).set("a", 1)

        # The source is replaced by a server with other data.
        redis.Redis(address).execute_command("ACL", "SETUSER", "default", "+@all")
        record_as_restarted(stack)
        redis.Redis(address).flushall()
        redis.Redis(address).set("of a stranger", 1)
        migrate(stack, "back", "--accept-loss").failed(ExitCode.UNREACHABLE).says("another process", "Nothing was written")
        assert redis.Redis(address).incr("of a stranger") == 2


def record_as_restarted(stack):
    record = read_record(stack.name)
    servers = tuple(replace(server, run_id="of another process") for server in record.source.servers)
    write_record(stack.name, replace(record, source=replace(record.source, servers=servers)))


def test_a_source_that_has_failed_over_is_not_cut_over(stack):
    with container(f"{SERVER} --port 6380 --replicaof $(hostname -i) 6379 & {SERVER}") as address:
        url = f"redis://{address}"
        wait_until("the replica", lambda: "" if len(await_source(url, Login()).servers) == 2 else "none", 20)
        migrate(stack, "run", "--from", url, "--accept-loss", password="").ok()
        redis.Redis(address).execute_command("FAILOVER", "TO", address, 6380)
        wait_until("the failover", lambda: "" if redis.Redis(address, 6380).role()[0] == b"master" else "a replica", 20)
        migrate(stack, "cut-over").failed(ExitCode.MISSED).says("copy everything again")
        assert redis.Redis(address, 6380).set("a", 1)


def test_a_service_must_prove_that_it_reports_changes(stack):
    with plain_source(*QUICK) as source, source.client() as client:
        hidden = ("-psync", "-sync", "-acl", "-config")
        client.execute_command("ACL", "SETUSER", "guest", "on", f">{PASSWORD}", "~*", "&*", "+@all", *hidden)
        client.set("a", 1)
        url = source.url.replace("//", "//guest@")
        migrate(stack, "plan", "--from", url).failed(ExitCode.MISSED).says("notify-keyspace-events KA", "--stopped")
        client.config_set("notify-keyspace-events", "K$g")
        migrate(stack, "run", "--from", url, "--accept-loss").failed(ExitCode.MISSED).says("does not report all changes")
        client.config_set("notify-keyspace-events", "KA")
        migrate(stack, "run", "--from", url, "--accept-loss").ok()
        client.config_set("notify-keyspace-events", "")
        migrate(stack, "cut-over", "--stopped").failed(ExitCode.MISSED).says("does not report all changes")
        client.config_set("notify-keyspace-events", "KA")
        migrate(stack, "cut-over", "--stopped").ok()
        assert client.keys() == [b"a"]


def test_a_source_that_wants_a_client_certificate(stack, admin, tmp_path):
    authority = new_authority("source")
    own, ca = tmp_path / "client.pem", tmp_path / "ca.pem"
    own.write_text(issue(authority, "client", ["client"]))
    ca.write_text(authority.certificates)
    files = " ".join(f"--tls-{name}-file /tmp/tls.pem" for name in ("cert", "key", "ca-cert"))
    with container(f"until [ -e /tmp/go ]; do sleep 0.1; done; {SERVER} --port 0 --tls-port 6379 {files}") as address:
        run_in_container(f"echo {shlex.quote(issue(authority, 'source', [address]))} > /tmp/tls.pem; touch /tmp/go")
        url = f"rediss://{address}"
        await_source(url, Login(ca=ca.read_text(), certificate=own.read_text()))
        client = redis.Redis(address, ssl=True, ssl_ca_certs=str(ca), ssl_certfile=str(own))
        client.set("a", 1)
        options = ("--from", url, "--ca", str(ca), "--accept-loss")
        migrate(stack, "run", *options, password="").failed(ExitCode.UNREACHABLE).says("--cert")
        migrate(stack, "run", *options, "--cert", str(ca), password="").failed(ExitCode.INVALID)
        migrate(stack, "run", *options, "--cert", str(own), "--key", str(own), password="").ok()
        migrate(stack, "cut-over").ok()
        admin().incr("a")
        migrate(stack, "back").ok()
        assert client.incr("a") == 3


def test_a_module_is_no_obstacle_until_it_has_keys(stack, admin, tmp_path):
    library = tmp_path / "module.so"
    code = Path(__file__).with_name("unused_module.c")
    subprocess.run(["cc", "-shared", "-fPIC", "-nostdlib", "-o", library, code], check=True)
    unpack = f"echo {base64.b64encode(library.read_bytes()).decode()} | base64 -d > /tmp/module.so; chmod +x /tmp/module.so"
    with container(f"{unpack}; {SERVER} --loadmodule /tmp/module.so") as address:
        url, client = f"redis://{address}", redis.Redis(address)
        await_source(url, Login())
        client.execute_command("UNUSED.SET", "index")
        for command in ("plan", "run"):
            migrate(stack, command, "--from", url, password="").failed(ExitCode.MISSED).says("key index on", "unused-ty")
        client.set("index", "plain")
        migrate(stack, "plan", "--from", url, password="").ok().says("notify-keyspace-events KA")
        client.config_set("notify-keyspace-events", "KA")
        migrate(stack, "run", "--from", url, "--accept-loss", password="").ok().says("reading its keys instead")
        client.set("later", 1)
        migrate(stack, "cut-over").ok()
        assert admin().mget("index", "later") == [b"plain", b"1"]
