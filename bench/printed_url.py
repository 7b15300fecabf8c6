"""What a program on the Docker host gets through the URL that `connection` prints, next to the primary's own address."""

from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from typing import Any
from urllib.parse import urlsplit

from bench.comparison import Comparison
from bench.docker_run_cluster import docker
from bench.throughput import USER, Server, run_load
from topologies.docker.network.direct_addresses import fastest_connection
from topologies.endpoint.container import IMAGE
from topologies.servers.application_client import primary_name
from topologies.servers.node_connections import Fleet
from topologies.stack.inventory import Inventory
from topologies.throwaway.stack import ThrowawayStack, throwaway_stack
from topologies.util.tcp_sockets import listening_ports, parse_sockets
from topologies.util.waiting import wait_until

BARE_OCTET = 200
BARE_PORT = 6379
Rates = dict[str, tuple[float, ...]]


def compare(rounds: int) -> list[Comparison]:
    """The endpoint should reach 0.6 of a direct connection. Where no proxy can, it should be as fast as a bare HAProxy."""
    with throwaway_stack({"topology": "standalone"}, "bench", "url") as stack:
        alone = _rates(_ways(stack), rounds)
    with throwaway_stack({"topology": "sentinel", "endpoint": {}}, "bench", "url") as stack:
        ways = _ways(stack)
        with bare_haproxy(stack.access.inventory, ways["direct"]) as bare:
            proxied = _rates({**ways, "bare": bare}, rounds)

    def ratio(name: str, rates: Rates, way: str, peer: str = "direct", target: float | None = None) -> Comparison:
        return Comparison(name, "requests/s", rates[way], rates[peer], target, more_is_better=True)

    through_proxy = 0.6 if ratio("", proxied, "bare", target=0.6).is_met else None
    return [
        ratio("printed URL, next to the primary's address", alone, "printed", target=0.9),
        ratio("published port, next to the primary's address", alone, "published"),
        ratio("printed URL of an endpoint, next to the primary's address", proxied, "printed", target=through_proxy),
        ratio("published port of an endpoint, next to the primary's address", proxied, "published"),
        ratio("a bare HAProxy, next to the primary's address", proxied, "bare"),
        ratio("printed URL of an endpoint, next to a bare HAProxy", proxied, "printed", "bare", target=0.9),
    ]


def _ways(stack: ThrowawayStack) -> dict[str, Server]:
    """The ways to the primary, which gets the user for the load."""
    primary = stack.access.inventory.node(primary_name(stack.access))
    with Fleet(stack.access, [primary]) as fleet:
        fleet.links[primary.name].ask("ACL", "SETUSER", USER, "on", "nopass", "~*", "&*", "+@all")
    return {
        "direct": Server((primary.address, primary.port)),
        "printed": _server(fastest_connection(stack.connection, stack.access.inventory)),
        "published": _server(stack.connection),
    }


def _server(connection: Mapping[str, Any]) -> Server:
    url = urlsplit(connection["host"]["url"])
    return Server((str(url.hostname), int(url.port or 0)))


def _rates(ways: Mapping[str, Server], rounds: int) -> Rates:
    """Requests per second of each way, measured in turns."""
    measured = [[run_load([server], USER, tls=False)[0] for server in ways.values()] for _ in range(rounds)]
    return dict(zip(ways, zip(*measured, strict=True), strict=True))


@contextmanager
def bare_haproxy(inventory: Inventory, primary: Server) -> Iterator[Server]:
    """The endpoint's HAProxy with its own defaults: one fixed server, and no scripts."""
    address, (host, port) = inventory.network.address(BARE_OCTET), primary.address
    lines = ("global", "maxconn 1000", "listen bare", "mode tcp", f"bind :{BARE_PORT}", f"server primary {host}:{port}")
    script = 'printf "%s\\n" "$@" > /tmp/bare.cfg && exec haproxy -db -f /tmp/bare.cfg'
    options = ("--label", "redis-topologies-bench=bare", "--network", inventory.network.name, "--ip", address)
    container = docker("run", "-d", *options, "--entrypoint", "sh", IMAGE, "-c", script, "sh", *lines).strip()
    try:
        await_listener(container)
        yield Server((address, BARE_PORT))
    finally:
        docker("rm", "-f", "-v", container)


def await_listener(container: str) -> None:
    def missing() -> str:
        sockets = parse_sockets(docker("exec", container, "cat", "/proc/net/tcp"))
        return "" if BARE_PORT in listening_ports(sockets) else "it does not listen"

    wait_until(f"the container {container:.12}", missing, 30)
