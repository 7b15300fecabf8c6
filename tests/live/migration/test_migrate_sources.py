"""Every kind of source is discovered from one address, and accepts a relay without treating it as one of its replicas."""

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
from topologies.docker.containers import owned_objects
from topologies.docker.engine.docker_client import docker_client
from topologies.errors import CheckFailed, NotOurs, ToolkitError
from topologies.migration.module_obstacles import TargetModules
from topologies.migration.obstacles import foresee_detours, require_no_obstacle
from topologies.migration.relay import TO_STACK, remove_relays, start_relays
from topologies.migration.source import Source, SourceAddress, find_source
from topologies.migration.source_facts import read_facts
from topologies.migration.source_server import Login, SourceConnection, SourceLoginRefused, SourceServer
from topologies.security.certificate_authority import issue, new_authority
from topologies.servers.replies import items
from topologies.spec.host_names import LOCAL_HOST

pytestmark = [pytest.mark.live, pytest.mark.full]

PURPOSE, STACK, IMAGE = "migration-source", "sources", "redis-topologies/node:redis-8.0"
SENTINEL = """
redis-server --protected-mode no --save '' &
redis-server --protected-mode no --save '' --port 6380 --replicaof $(hostname -i) 6379 &
until redis-cli set a 1 && redis-cli set b 2; do sleep 0.1; done
until redis-cli info replication | grep -q connected_slaves:1; do sleep 0.1; done
echo "sentinel monitor main $(hostname -i) 6379 1" > /tmp/sentinel.conf
redis-server /tmp/sentinel.conf --sentinel --protected-mode no --port 26379
"""


@contextmanager
def container(script: str, publish: bool = False) -> Iterator[str]:
    """A container that runs a script; returns its address, or with `publish` where its port 6379 is published."""
    build_image("redis-8.0")
    client = docker_client(LOCAL_HOST)
    ports = {"6379/tcp": ("127.0.0.1", 0)} if publish else {}
    made = client.containers.run(
        IMAGE, ["sh", "-c", script], detach=True, ports=ports, labels=owned_objects.labels(PURPOSE, STACK)
    )
    try:
        made.reload()
        [network] = made.attrs["NetworkSettings"]["Networks"].values()
        yield f"localhost:{made.ports['6379/tcp'][0]['HostPort']}" if publish else network["IPAddress"]
    finally:
        owned_objects.remove_own(client, PURPOSE, STACK)
        client.close()


def run_in_container(script: str) -> None:
    """Run a script in the container of `container`."""
    [made] = docker_client(LOCAL_HOST).containers.list(filters={"label": f"{owned_objects.PURPOSE}={PURPOSE}"})
    assert made.exec_run(["sh", "-c", script]).exit_code == 0


def await_source(url: str, login: Login, sentinel_password: str = "") -> Source:
    found: list[Source] = []

    def missing() -> str:
        try:
            found.append(find_source(SourceAddress.parse(url), login, sentinel_password))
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


@pytest.mark.parametrize("sentinel_password", ["", "other"])
def test_sentinels_need_not_have_the_password_of_their_servers(sentinel_password: str) -> None:
    script = f"""
    redis-server --requirepass secret --save '' &
    printf 'sentinel monitor main %s 6379 1\\nsentinel auth-pass main secret\\n' $(hostname -i) > /tmp/sentinel.conf
    redis-server /tmp/sentinel.conf --sentinel --protected-mode no --port 26379 --requirepass '{sentinel_password}'
    """
    with container(script) as address:
        source = await_source(f"redis://{address}:26379/main", Login("", "secret"), sentinel_password)
        assert (source.topology, source.primaries[0].port) == ("sentinel", 6379)
        with pytest.raises(SourceLoginRefused):
            find_source(SourceAddress.parse(f"redis://{address}:6379"), Login("", "wrong"), "secret")


def test_a_stranger_at_the_address_of_a_primary_is_no_source() -> None:
    """The replica follows 127.0.0.1 of its container, and here another server has that port."""
    with plain_source() as stranger:
        script = f"""
        redis-server --port {stranger.port} --save '' --repl-diskless-sync-delay 0 &
        redis-server --protected-mode no --save '' --replicaof 127.0.0.1 {stranger.port}
        """
        with container(script) as address:

            def not_refused() -> str:
                try:
                    return f"found {find_source(SourceAddress.parse(address), Login())}"
                except ToolkitError as error:
                    return "" if isinstance(error, NotOurs) else str(error)

            wait_until("the refusal", not_refused, 20)


@pytest.mark.parametrize(("names", "is_private_ca"), [(["localhost"], False), (["node.example"], True)])
def test_a_cluster_whose_certificates_have_only_dns_names(names: list[str], is_private_ca: bool) -> None:
    """The first node is reached as localhost, and reports both by their addresses."""
    authority = new_authority("source")
    certificates = [issue(authority, "first", ["localhost"]), issue(authority, "second", names)]
    script = ""
    for port, pem in zip((6379, 6380), certificates, strict=True):
        files = " ".join(f"--tls-{name}-file /tmp/{port}.pem" for name in ("cert", "key", "ca-cert"))
        script += f"""
        echo {shlex.quote(pem)} > /tmp/{port}.pem
        redis-server --port 0 --tls-port {port} {files} --tls-cluster yes --tls-auth-clients no --protected-mode no --save '' \\
          --cluster-enabled yes --cluster-config-file /tmp/{port}.conf --repl-diskless-sync-delay 0 &
        ask() {{ until redis-cli -e --tls --insecure -p {port} "$@"; do sleep 0.1; done; }}
        ask cluster addslotsrange {"0 99" if port == 6379 else "100 16383"}
        """
    with container(f"{script} ask cluster meet $(hostname -i) 6379; wait", publish=True) as address:
        url, login = f"rediss://{address}", Login(ca=authority.certificates, is_private_ca=is_private_ca)

        def not_formed() -> str:
            return "" if len({server.port for server in await_source(url, login).primaries}) == 2 else "alone"

        wait_until("the cluster", not_formed, 20)
        source = await_source(url, login)
        assert read_facts(source).shards == 2
        assert keys_in_relays(source) == 0


def test_field_expiry_and_vector_sets_are_found_before_anything_is_copied() -> None:
    with plain_source() as origin, origin.client() as client:
        source = find_source(SourceAddress.parse(f"{origin.url}/0"), Login())
        require_no_obstacle(source, "redis", "7.0")
        client.hset("session", "token", 1)
        client.hexpire("session", 1000, "token")
        client.execute_command("VADD", "vectors", "VALUES", 1, 1, "a")
        require_no_obstacle(source, "redis", "8.0")
        with pytest.raises(CheckFailed, match=r"1 hashes have fields that expire.*key vectors"):
            require_no_obstacle(source, "redis", "7.0")


@pytest.mark.parametrize("image", ["redis-7.0", "redis-8.0", "valkey-9.1"])
def test_the_plan_finds_out_whether_a_replica_is_accepted_without_becoming_one(image: str) -> None:
    with plain_source(image=image) as origin, origin.client() as client:
        source = find_source(SourceAddress.parse(origin.url), Login())
        assert [*foresee_detours(source, read_facts(source), TargetModules())] == []
        client.execute_command("ACL", "SETUSER", "default", "-psync")
        assert "accepts no replica" in next(foresee_detours(source, read_facts(source), TargetModules()))
        assert client.info("stats")["sync_full"] == 0


def test_with_tls() -> None:
    authority = new_authority("source")
    with container("until [ -e /tmp/go ]; do sleep 0.1; done; redis-server /tmp/tls.conf") as address:
        pem = issue(authority, "source", [address])
        lines = ("port 0", "tls-port 6379", "tls-auth-clients no", "requirepass pass word", "protected-mode no")
        settings = "\n".join(
            (*lines, *(f"tls-{name}-file /tmp/tls.pem" for name in ("cert", "key")), "tls-ca-cert-file /tmp/tls.pem")
        )
        settings = settings.replace("pass word", '"pass word"')
        run_in_container(f"echo {shlex.quote(pem)} > /tmp/tls.pem; echo {shlex.quote(settings)} > /tmp/tls.conf; touch /tmp/go")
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
    """The source saves slowly while writes overflow its replica buffer, as happens with a large data set."""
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
