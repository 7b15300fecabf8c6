"""Tries what the engines of several Docker hosts need between them. Runs on all of them at once, in containers.

Each host sends datagrams to the others, until each has heard from all others, or 10 s have passed. `host_check.py`
passes the name of the host, its address, and the addresses of the others. Python's own library is enough.
"""

import contextlib
import json
import socket
import sys
import time
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor

TCP_PORTS = (2377, 7946)
CONNECT_SECONDS = 3.0
EXCHANGE_SECONDS = 10.0
"""Engines on busy machines start their containers some seconds apart."""
ROUND_SECONDS = 0.2
LAST_ROUNDS = 3
"""A datagram may get lost, so this host says more than once that it has heard all."""
OVERLAY = "UDP 4789"
LARGE = "large packets"
DATAGRAMS = {"UDP 7946": (7946, 0), OVERLAY: (4789, 0), LARGE: (4789, 1472)}
"""Port and least size of each kind. The large ones fill a packet of 1,500 bytes, and routers may split them."""
MARK = bytes(8) + b"redis-topologies "
"""An overlay network ignores what begins with zeros."""
MAY_BE_SPLIT = (socket.IPPROTO_IP, 10, 0)
"""IP_MTU_DISCOVER and IP_PMTUDISC_DONT, which Python does not name. Docker's overlay networks send their packets like this."""


def main() -> None:
    """Print the TCP ports of others that this host cannot reach, and which datagrams of theirs have not arrived here."""
    name, address, others = sys.argv[1], sys.argv[2], json.loads(sys.argv[3])
    with ThreadPoolExecutor() as pool:
        closed = {other: pool.submit(_closed_ports, where) for other, where in others.items()}
        missing = _exchange(name, others)
        found = {other: ports.result() for other, ports in closed.items()}
    print(json.dumps({"has_address": _has_address(address), "closed": found, "missing": missing}))


def _has_address(address: str) -> bool:
    with socket.socket() as own:
        try:
            own.bind((address, 0))
        except OSError:
            return False
    return True


def _closed_ports(address: str) -> list[str]:
    """Ports that do not answer. A refused connection has arrived, so no firewall is in its way."""
    found = []
    for port in TCP_PORTS:
        try:
            socket.create_connection((address, port), CONNECT_SECONDS).close()
        except ConnectionRefusedError:
            pass
        except OSError:
            found.append(f"TCP {port}")
    return found


def _exchange(name: str, others: Mapping[str, str]) -> dict[str, list[str]]:
    """What each of the others has sent in vain."""
    missing, waiting = {other: list(DATAGRAMS) for other in others}, set(others)
    deadline, rounds = time.monotonic() + EXCHANGE_SECONDS, LAST_ROUNDS
    # A raw socket sees datagrams for ports on which somebody else listens.
    receiver = socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_UDP)
    sender = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    sender.setsockopt(*MAY_BE_SPLIT)
    with receiver, sender:
        while rounds and time.monotonic() < deadline:
            has_all = not any(missing.values())
            for kind, (port, size) in DATAGRAMS.items():
                text = json.dumps([name, kind, has_all]).encode()
                for address in others.values():
                    with contextlib.suppress(OSError):  # a firewall of this host, or no route
                        sender.sendto((MARK + text).ljust(size), (address, port))
            until = time.monotonic() + ROUND_SECONDS
            while (left := until - time.monotonic()) > 0:
                receiver.settimeout(left)
                with contextlib.suppress(TimeoutError):
                    _, is_ours, text = receiver.recv(65535).partition(MARK)
                    other, kind, is_content = json.loads(text) if is_ours else ("", "", False)
                    if kind in missing.get(other, ()):
                        missing[other].remove(kind)
                    if is_content:
                        waiting.discard(other)
            rounds -= has_all and not waiting
    return missing


if __name__ == "__main__":
    main()
