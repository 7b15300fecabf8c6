"""Reaches a server that belongs to no stack when the Docker engine is remote. Stacks have `engine/tunnel.py`.

Temporary servers publish their ports on the loopback address of the engine's machine, because they have no TLS. A tunnel through
`docker exec` needs no open port there, and is as well protected as the connection to the engine.
"""

import logging
import socket
import socketserver
import subprocess
import threading
from collections.abc import Iterator
from contextlib import contextmanager

from topologies.docker.engine.docker_cli import exec_command
from topologies.docker.engine.docker_client import address_of
from topologies.docker.engine.location import is_engine_remote
from topologies.errors import Unreachable

log = logging.getLogger(__name__)

POLL_SECONDS = 0.05
CONNECT = """
command -v bash >/dev/null || exec nc 127.0.0.1 "$0"
exec bash -c 'exec 3<>"/dev/tcp/127.0.0.1/$0" || exit; cat <&0 >&3 & cat <&3 & wait -n; kill $(jobs -p) 2>/dev/null' "$0"
"""
"""Connects stdin and stdout to the port $0, until either side closes. Debian images have bash, and Alpine images have nc."""


def require_local_engine(subject: str) -> None:
    """Refuse work that connects to loopback ports of the engine which belong to no stack, and so have no tunnel."""
    if is_engine_remote():
        raise Unreachable(
            f"{subject} needs Docker on this machine, but the engine at {address_of()} has a network of its own; run it on the "
            "Docker host, or in a container with host networking there"
        )


@contextmanager
def tunnel(container: str, port: int) -> Iterator[int]:
    """Yield a port on this machine's loopback address that leads to `port` in the container."""
    command = [*exec_command(container), "sh", "-c", CONNECT, str(port)]

    class Connection(socketserver.BaseRequestHandler):
        def handle(self) -> None:
            self.request.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            ended = subprocess.run(
                command, stdin=self.request, stdout=self.request, stderr=subprocess.PIPE, start_new_session=True, check=False
            )
            if ended.stderr:
                log.info("the tunnel to %s ended: %s", container, ended.stderr.decode(errors="replace").strip())

    with socketserver.ThreadingTCPServer(("127.0.0.1", 0), Connection) as server:
        server.daemon_threads = True
        threading.Thread(target=server.serve_forever, args=(POLL_SECONDS,), daemon=True).start()
        try:
            yield server.server_address[1]
        finally:
            server.shutdown()
