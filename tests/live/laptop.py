"""A Docker engine as in the virtual machine of a laptop: only its socket and its published ports can be reached.

It has its own network and its own /srv and /var/tmp. Run as a program, this module forwards its ports to our loopback.
"""

import contextlib
import os
import select
import socket
import struct
import subprocess
import sys
import threading
from pathlib import Path

from tests.live.other_engine import company_engine, enter_network
from topologies.util.tcp_sockets import listening_ports, parse_sockets

NOT_SHARED = Path("/var/tmp")  # noqa: S108
POLL_SECONDS = 0.02


@contextlib.contextmanager
def laptop_engine(images=()):
    with company_engine(["--as-virtual-machine"], images, enter=False) as client, socket.socket(socket.AF_UNIX) as control:
        control.connect(os.environ["DOCKER_HOST"].removeprefix("unix://"))
        daemon, _, _ = struct.unpack("3i", control.getsockopt(socket.SOL_SOCKET, socket.SO_PEERCRED, 12))
        control.close()
        with subprocess.Popen([sys.executable, "-m", __name__, str(daemon)]) as forwarder:
            try:
                yield client
            finally:
                forwarder.terminate()


def forward_ports(daemon: str) -> None:
    listeners: dict[int, socket.socket] = {}
    while True:
        sockets = parse_sockets(Path(f"/proc/{daemon}/net/tcp").read_text())
        published = listening_ports(sockets)
        for port in listeners.keys() - published:
            listeners.pop(port).close()
        for port in published - listeners.keys():
            with contextlib.suppress(OSError):  # the port is taken on this side; the next round tries again
                listeners[port] = socket.create_server(("127.0.0.1", port))
        for listener in select.select(list(listeners.values()), [], [], POLL_SECONDS)[0]:
            threading.Thread(target=connect, args=(listener.accept()[0], daemon), daemon=True).start()


def connect(outside: socket.socket, daemon: str) -> None:
    enter_network(os.open(f"/proc/{daemon}/ns/net", os.O_RDONLY))
    with outside, contextlib.suppress(OSError), socket.create_connection(outside.getsockname()) as inside:
        threading.Thread(target=copy, args=(outside, inside), daemon=True).start()
        copy(inside, outside)


def copy(source: socket.socket, target: socket.socket) -> None:
    with contextlib.suppress(OSError):
        target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        while data := source.recv(1 << 16):
            target.sendall(data)
    with contextlib.suppress(OSError):
        target.shutdown(socket.SHUT_WR)


if __name__ == "__main__":
    forward_ports(sys.argv[1])
