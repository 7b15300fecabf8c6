"""Passes connections on to Prometheus, which cannot set the TTL of its own socket."""

import socket
from contextlib import suppress
from socketserver import BaseRequestHandler, ThreadingMixIn
from threading import Thread

from topologies.util.one_hop import OneHopServer

CHUNK_BYTES = 1 << 16


class _Server(ThreadingMixIn, OneHopServer):
    allow_reuse_address = True
    daemon_threads = True
    request_queue_size = socket.SOMAXCONN


def port_forwarder(address: tuple[str, int], target: tuple[str, int]) -> OneHopServer:
    """A server that connects each client to `target`. It closes the client's connection while `target` does not listen."""

    class Handler(BaseRequestHandler):
        def handle(self) -> None:
            with suppress(ConnectionRefusedError), socket.create_connection(target) as upstream:
                requests = Thread(target=_copy, args=(self.request, upstream), daemon=True)
                requests.start()
                _copy(upstream, self.request)
                with suppress(OSError):
                    self.request.shutdown(socket.SHUT_RD)  # a client that has vanished would keep the other thread
                requests.join()

    return _Server(address, Handler)


def _copy(source: socket.socket, sink: socket.socket) -> None:
    """Copy until `source` ends or either side breaks, and pass the end on."""
    with suppress(OSError):
        sink.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
        while chunk := source.recv(CHUNK_BYTES):
            sink.sendall(chunk)
    with suppress(OSError):
        sink.shutdown(socket.SHUT_WR)
