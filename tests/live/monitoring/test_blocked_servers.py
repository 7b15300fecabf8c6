"""What locks clients out locks the exporter out, too. Alerts must come all the same, and `status` must name the cause.

The stack has TLS, so a server cannot say why it rejects a connection. Its receiver is not on loopback, so the monitoring
container has no host networking.
"""

import socket
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from datetime import timedelta
from threading import Thread

import pytest

from tests.live.following import follow
from tests.live.harness import Result, Stack, build_image, engine, throw_away_stack
from tests.live.monitored import SCRAPE_SECONDS, SMALL, firing, missing_nodes, query, show_old_certificate
from tests.live.receivers import WebServer, bridge_address, serving
from tests.waiting import wait_until
from topologies.docker.containers.node_containers import Containers
from topologies.errors import ExitCode, ToolkitError
from topologies.monitoring import image
from topologies.operations.converge.closed_nodes import close_nodes
from topologies.remedies import Remedy
from topologies.servers.node_connections import Link, endpoint

pytestmark = pytest.mark.full

MAXCLIENTS = 30
ALERT_SECONDS = 150
ERROR_KINDS = 135
ENDLESS = "while true do end"
SLOW_LOADING = {"key-load-delay": 50_000, "loading-process-events-interval-bytes": 1024}
"""50 ms for each key, and answers in between."""


@pytest.fixture
def receiver() -> Iterator[WebServer]:
    with serving(WebServer(bridge_address())) as server:
        yield server


@pytest.fixture
def stack(receiver: WebServer, tmp_path_factory: pytest.TempPathFactory, pytestconfig: pytest.Config) -> Iterator[Stack]:
    build_image("monitoring")
    spec = {
        **SMALL, "topology": "standalone", "tls": "required", "monitoring": {"webhook": receiver.url},
        "parameters": {"enable-debug-command": "yes"},
    }  # fmt: skip
    with throw_away_stack("blocked", spec, tmp_path_factory.mktemp("blocked"), pytestconfig) as made:
        made.up().ok()
        yield made


@pytest.fixture
def link(stack: Stack) -> Iterator[Link]:
    """An open connection to the node, which the exporter reaches."""
    wait_until("all metrics", lambda: missing_nodes(stack), 2 * SCRAPE_SECONDS, 1)
    access = stack.access()
    opened = Link(access, access.inventory.nodes[0])
    opened.ask("PING")
    yield opened
    opened.close()


def await_alerts(receiver: WebServer, *names: str, meanwhile: Callable[[], object] = lambda: None) -> None:
    def missing() -> str:
        meanwhile()
        return ", ".join(sorted(set(names) - set(receiver.alerts)))

    try:
        wait_until("the alerts", missing, ALERT_SECONDS, 1)
    except AssertionError:  # shows whether the metrics, the rule or the delivery failed
        print(*query('{__name__=~"ALERTS|up|redis_memory_max_bytes", job!="roles"}[10m]'), sep="\n")
        print(engine().containers.get(image.CONTAINER).logs(tail=100).decode(errors="replace"))
        raise


@contextmanager
def leak(link: Link, count: int) -> Iterator[None]:
    """Hold connections; the server drops those beyond its limit."""
    with ExitStack() as held:
        for _ in range(count):
            held.enter_context(socket.create_connection(endpoint(link.node)))
        yield


def in_background(link: Link, *command: str | int) -> None:
    """Send a command that outlasts the client's patience."""

    def send() -> None:
        with suppress(ToolkitError):
            link.ask(*command)

    Thread(target=send, daemon=True).start()


def blocked_status(stack: Stack) -> Result:
    return stack.script("status").failed(ExitCode.UNREACHABLE)


def await_health(stack: Stack) -> None:
    wait_until("a healthy stack", lambda: "" if (status := stack.script("status")).code == 0 else status.text, 60)


@pytest.mark.usefixtures("link")
def test_a_healthy_stack_is_watched_without_host_networking(stack: Stack) -> None:
    container = engine().containers.get(image.CONTAINER)
    assert container.attrs["HostConfig"]["NetworkMode"] == "bridge"
    assert not firing(stack.name)
    own = container.attrs["NetworkSettings"]["Networks"][stack.access().inventory.network.name]["IPAddress"]
    for port in image.PORTS:  # applications in the stack's network
        with pytest.raises(ConnectionRefusedError):
            socket.create_connection((own, port), 5)


@pytest.mark.release
def test_a_leak_of_connections_hides_no_alert(stack: Stack, link: Link, receiver: WebServer) -> None:
    """Scripts have also made the server stop counting errors by kind."""
    link.try_all([["EVAL", f"return redis.error_reply('E{number} x')", 0] for number in range(ERROR_KINDS)])
    link.ask("CONFIG", "SET", "maxclients", MAXCLIENTS)
    with leak(link, MAXCLIENTS - 5):
        await_alerts(receiver, "RedisConnectionsAlmostFull")
        assert "RedisConnectionsRejected" not in receiver.alerts
        with leak(link, MAXCLIENTS):
            link.ask("CONFIG", "SET", "maxmemory", 1)
            hidden = "RedisConnectionsRejected", "RedisWritesRefused", "RedisMemoryAlmostFull"
            await_alerts(receiver, *hidden, meanwhile=lambda: link.try_all([["SET", "key", "value"]]))
            assert query(f'redis_up{{stack="{stack.name}"}} == 0')
            assert not query(f'redis_errors_total{{stack="{stack.name}", err="OOM"}}')
            assert receiver.received(text="refused writes with OOM")
            assert not {"RedisNodeDown", "RedisShardWithoutPrimary"} & set(receiver.alerts)
            status = blocked_status(stack).says("as many as maxclients allows", "through its published port")
            follow(Remedy.DOCKER, status, stack.env).ok()
            await_health(stack)


def test_a_full_server_is_reported_by_monitoring_that_starts_later(stack: Stack, link: Link, receiver: WebServer) -> None:
    link.ask("CONFIG", "SET", "maxclients", 1)
    container = engine().containers.get(image.CONTAINER)
    container.restart()
    alert = f'ALERTS{{stack="{stack.name}", alertname="RedisConnectionsRejected", cause="maxclients"}}'
    wait_until("the alert", lambda: "" if query(alert) else "none", ALERT_SECONDS, 1)
    await_alerts(receiver, "RedisConnectionsRejected")


@pytest.mark.release
def test_an_endless_script_is_reported_and_the_advice_ends_it(stack: Stack, link: Link, receiver: WebServer) -> None:
    link.ask("SET", "before", "kept")
    in_background(link, "EVAL", f"redis.call('set', 'half', 'done') {ENDLESS}", 0)
    await_alerts(receiver, "RedisScriptBlocks")
    status = blocked_status(stack)
    follow(Remedy.CLI, status, stack.env).says("UNKILLABLE")
    follow(Remedy.DOCKER, status, stack.env).ok()
    await_health(stack)
    assert link.ask("MGET", "before", "half") == ["kept", None]


def test_a_script_that_has_not_written_is_ended_without_a_restart(stack: Stack, link: Link) -> None:
    in_background(link, "EVAL", ENDLESS, 0)
    wait_until("the cause", lambda: "" if "blocked by a script" in stack.script("status").text else "none", SCRAPE_SECONDS)
    follow(Remedy.CLI, blocked_status(stack), stack.env).ok().says("OK")
    stack.script("status").ok()


@pytest.mark.release
def test_a_changed_password_is_reported_and_up_sets_it_back(stack: Stack, link: Link, receiver: WebServer) -> None:
    link.ask("ACL", "SETUSER", "monitor", "resetpass", ">another")
    await_alerts(receiver, "RedisMonitoringLockedOut")
    assert query(f'redis_memory_used_bytes{{stack="{stack.name}"}}')
    stack.script("status").failed(ExitCode.MISSED).says("monitor")
    stack.up().ok()
    wait_until("all metrics", lambda: missing_nodes(stack), 2 * SCRAPE_SECONDS, 1)


@pytest.mark.release
@pytest.mark.usefixtures("link")
def test_an_unfinished_restore_is_reported_until_it_is_abandoned(stack: Stack, receiver: WebServer) -> None:
    access = stack.access()
    close_nodes(access, Containers(access.inventory), access.inventory.data_nodes, "20260101T000000.000Z")  # its first step
    await_alerts(receiver, "RedisRestoreUnfinished")
    stack.script("status").failed(ExitCode.MISSED).says("closed to applications")
    stack.script("restore", "--abandon").ok()
    wait_until("the end of the alert", lambda: ", ".join(firing(stack.name)), ALERT_SECONDS, 1)


@pytest.mark.release
def test_a_primary_that_loads_for_long_is_reported(stack: Stack, link: Link, receiver: WebServer) -> None:
    link.ask("DEBUG", "POPULATE", 4000, "key", 200)
    link.ask("CONFIG", "SET", "rdbcompression", "no", *(word for pair in SLOW_LOADING.items() for word in pair))
    in_background(link, "DEBUG", "RELOAD")
    await_alerts(receiver, "RedisPrimaryLoading")
    stack.script("status").failed(ExitCode.MISSED).says("still loading its data")


@pytest.mark.release
def test_a_certificate_that_expires_soon_is_reported(stack: Stack, link: Link, receiver: WebServer) -> None:
    show_old_certificate(stack, link, timedelta(days=2))
    link.ask("CLIENT", "KILL", "USER", "monitor")  # its next connection sees the certificate
    await_alerts(receiver, "RedisCertificateExpires")


@pytest.mark.release
def test_an_expired_certificate_hides_no_alert(stack: Stack, link: Link, receiver: WebServer) -> None:
    show_old_certificate(stack, link, timedelta(days=-1))
    link.ask("CONFIG", "SET", "maxmemory", 1)
    await_alerts(receiver, "RedisCertificateExpired", "RedisMemoryAlmostFull")
    assert query(f'redis_up{{stack="{stack.name}"}} == 0')
    stack.script("status").failed(ExitCode.MISSED).says("expired on")
