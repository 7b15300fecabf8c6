"""Servers that only their own network and the Docker host can connect to; see `docker/engine/exposure.py`."""

import os
import socket
import socketserver

VARIABLE = "LISTEN_WITH_ONE_HOP"
ENVIRONMENT = {VARIABLE: "yes"}
"""For the container of an agent on an engine that lets other machines in."""


def is_required() -> bool:
    return VARIABLE in os.environ


class OneHopServer(socketserver.TCPServer):
    """If that is required, it answers with a TTL of 1, from the first packet of each connection on."""

    def server_bind(self) -> None:
        if is_required():
            self.socket.setsockopt(socket.IPPROTO_IP, socket.IP_TTL, 1)
        super().server_bind()
