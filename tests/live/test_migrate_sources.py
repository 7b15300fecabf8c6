"""Every kind of source is found behind one address, and accepts a relay, which nobody takes for a replica."""

import shlex
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager

import pytest

from tests.live.bare_cluster import PASSWORD, bare_cluster
from tests.live.harness import build_image
from tests.live.plain_source import plain_source
from tests.waiting import wait_until
from topologies.errors import CheckFailed, ToolkitError
from topologies.hosts import owned_objects
from topologies.hosts.docker_client import docker_client
from topologies.migration.relay import TO_STACK, remove_relays, start_relays
from topologies.migration.source import Login, Source, SourceAddress, SourceConnection, SourceServer, find_source
from topologies.servers.replies import items
from topologies.spec.host_names import LOCAL_HOST
from topologies.stack.certificate_authority import issue, new_authority

pytestmark = [pytest.mark.live, pytest.mark.full]

PURPOSE, STACK, IMAGE = "migration-source", "sources", "redis-topologies/node:redis-8.0"
SENTINEL = """
redis-server --protected-mode no --save '' &
redis-server --protected-mode no --save '' --port 6380 --replicaof $(hostname -i) 6379 &
until redis-cli set a 1 && redis-cli set b 2; do sleep 0.1; done
echo "sentinel monitor main $(hostname -i) 6379 1" > /tmp/sentinel.conf
redis-server /tmp/sentinel.conf --sentinel --protected-mode no --port 26379
"""


@contextmanager
def container(script: str) -> Iterator[str]:
    """A container that runs a script; returns its address."""
    build_image("redis-8.0")
    client = docker_client(LOCAL_HOST)
    made = client.containers.run(IMAGE, ["sh", "-c", script], detach=True, labels=owned_objects.labels(PURPOSE, STACK))
    try:
        made.reload()
        yield next(iter(made.attrs["NetworkSettings"]["Networks"].values()))["IPAddress"]
    finally:
        owned_objects.remove_own(client, PURPOSE, STACK)
        client.close()


def await_source(url: str, login: Login) -> Source:
    found: list[Source] = []

    def missing() -> str:
        try:
            found.append(find_source(SourceAddress.parse(url), login))
        except ToolkitError as error:
            return str(error)
        return ""

    wait_until(url, missing, 20)
    return found[0]


def keys_in_relays(source: Source) -> int:
    """The keys that relays receive from all primaries of a source."""
    relays = start_relays(STACK, TO_STACK, IMAGE, source)
    try:
        for relay in relays:
            relay.await_copy(lambda *_: None)
        return sum(relay.server.ask_once(lambda connection: int(connection.ask("DBSIZE"))) for relay in relays)
    finally:
        remove_relays(STACK, TO_STACK)


def test_behind_a_sentinel() -> None:
    with container(SENTINEL) as address:
        source = await_source(f"redis://{address}:26379", Login())
        assert (source.topology, [server.port for server in source.servers]) == ("sentinel", [6379, 6380])
        assert keys_in_relays(source) == 2
        time.sleep(2)
        with SourceConnection(SourceServer(address, 26379), Login()) as sentinel:
            assert len(items(sentinel.ask("SENTINEL", "REPLICAS", "main"))) == 1


def test_with_tls() -> None:
    authority = new_authority("source")
    with container("until [ -e /tmp/go ]; do sleep 0.1; done; redis-server /tmp/tls.conf") as address:
        pem = issue(authority, "source", [address])
        lines = ("port 0", "tls-port 6379", "tls-auth-clients no", "requirepass pass word", "protected-mode no")
        settings = "\n".join(
            (*lines, *(f"tls-{name}-file /tmp/tls.pem" for name in ("cert", "key")), "tls-ca-cert-file /tmp/tls.pem")
        )
        settings = settings.replace("pass word", '"pass word"')
        client = docker_client(LOCAL_HOST)
        [made] = client.containers.list(filters={"label": f"{owned_objects.PURPOSE}={PURPOSE}"})
        script = f"echo {shlex.quote(pem)} > /tmp/tls.pem; echo {shlex.quote(settings)} > /tmp/tls.conf; touch /tmp/go"
        assert made.exec_run(["sh", "-c", script]).exit_code == 0
        login = Login("", "pass word", authority.certificates)
        source = await_source(f"rediss://{address}", login)
        with SourceConnection(source.primaries[0], login) as server:
            server.ask("SET", "a", 1)
        assert keys_in_relays(source) == 1


def test_a_cluster() -> None:
    with bare_cluster("", "8.0", "redis") as access:
        source = await_source(f"redis://admin@{access.inventory.data_nodes[1].address}:7002", Login("admin", PASSWORD))
        assert (source.topology, len(source.primaries)) == ("cluster", 3)
        for server in source.primaries:
            with SourceConnection(server, source.login) as connection:
                for number in range(50):
                    try:
                        connection.ask("SET", f"key:{number}", 1)
                    except ToolkitError:
                        continue
        assert keys_in_relays(source) == 50


def test_a_source_that_cuts_off_every_replica() -> None:
    """It saves slowly, while more is written than it keeps for a replica. A real source does so with much data."""
    limits = (
        "--client-output-buffer-limit",
        "replica 1mb 1mb 1",
        "--repl-diskless-sync-delay",
        "0",
        "--rdb-key-save-delay",
        "100",
        "--repl-rdb-channel",
        "no",  # with it, Redis 8 sends the changes while it saves, and few have to wait
    )
    with plain_source(*limits) as origin, ThreadPoolExecutor(1) as pool:
        origin.fill(20_000)
        stop = threading.Event()

        def write() -> None:
            with origin.client() as client:
                while not stop.wait(0.01):
                    client.set("large", "x" * 100_000)

        writing = pool.submit(write)
        try:
            with pytest.raises(CheckFailed, match="client-output-buffer-limit"):
                keys_in_relays(find_source(SourceAddress.parse(origin.url), Login()))
        finally:
            stop.set()
            writing.result()
