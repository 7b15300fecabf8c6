"""What the network of this machine uses already: ports on which something listens, and routes to other networks."""

import contextlib
import json
import socket
import struct
import subprocess
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass
from ipaddress import IPv4Network
from pathlib import Path
from typing import Any

from topologies.util.tcp_sockets import TABLES, listening_ports, local_sockets

ROUTES = Path("/proc/net/route")
REJECT = 0x200
"""Flag of a route that leads nowhere."""


@dataclass(frozen=True)
class Route:
    """Addresses that this machine reaches through an interface: a LAN, a VPN, another Docker network.

    `is_first`: it is in a table of its own, which counts before the ordinary one. Some VPNs work so, for example Tailscale.
    """

    subnet: IPv4Network
    interface: str
    is_first: bool = False

    def hides(self, subnet: IPv4Network) -> bool:
        """Whether packets for addresses of `subnet` take this route. In one table, the route to the smaller network wins."""
        return self.subnet.overlaps(subnet) if self.is_first else self.subnet.subnet_of(subnet)


def listening(ports: Iterable[int]) -> frozenset[int]:
    """Those of `ports` on which something listens on this machine."""
    if TABLES[0].exists():
        return frozenset(ports) & listening_ports(local_sockets())
    return frozenset(port for port in ports if not _can_bind(port))


def _can_bind(port: int) -> bool:
    with socket.socket() as probe:
        probe.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            probe.bind(("127.0.0.1", port))
        except OSError:
            return False
    return True


def has_address(address: str) -> bool:
    """Whether this machine has the address, so that ports can be published on it."""
    with socket.socket() as probe:
        try:
            probe.bind((address, 0))
        except OSError:
            return False
    return True


def read_routes() -> tuple[Route, ...]:
    """The IPv4 routes of this machine, without the default route; none where the system does not show them."""
    found: tuple[Route, ...] = ()
    with contextlib.suppress(OSError):
        found = parse_routes(ROUTES.read_text())
    with contextlib.suppress(OSError, ValueError):
        found += first_routes(_ip("rule"), _ip("route", "show", "table", "all"))
    return found


def _ip(*words: str) -> list[dict[str, Any]]:
    found: list[dict[str, Any]] = json.loads(
        subprocess.run(["ip", "-json", "-4", *words], capture_output=True, check=False).stdout
    )
    return found


def first_routes(rules: Sequence[Mapping[str, Any]], routes: Iterable[Mapping[str, Any]]) -> tuple[Route, ...]:
    """Routes of tables that count for all packets, and before the table `main`; from `ip -json rule` and `ip -json route`."""
    always = [rule["table"] for rule in rules if rule.keys() == {"priority", "src", "table"} and rule["src"] == "all"]
    tables = set(always[: always.index("main")]) - {"local"}
    return tuple(
        Route(IPv4Network(route["dst"]), route["dev"], is_first=True)
        for route in routes
        if route.get("table") in tables and "type" not in route and "dev" in route and route["dst"] != "default"
    )


def parse_routes(table: str) -> tuple[Route, ...]:
    """Routes in the format of /proc/net/route, whose addresses are hexadecimal in the byte order of the machine."""
    rows = [line.split() for line in table.splitlines()[1:]]
    found = (Route(_network(row[1], row[7]), row[0]) for row in rows if len(row) > 7 and not int(row[3], 16) & REJECT)
    return tuple(route for route in found if route.subnet.prefixlen)


def _network(address: str, mask: str) -> IPv4Network:
    texts = (socket.inet_ntoa(struct.pack("=I", int(text, 16))) for text in (address, mask))
    return IPv4Network("/".join(texts))
