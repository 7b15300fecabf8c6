"""An office's way out: an HTTP proxy that leads to one server only, and uploads at a limited rate."""

import contextlib
import socket
from socketserver import StreamRequestHandler, ThreadingTCPServer
from threading import Thread

from tests.live.receivers import bridge_address
from topologies.backup.job.resource_limits import RateLimit

PORTION_BYTES = 1 << 16


class Uplink(ThreadingTCPServer):
    daemon_threads = True
    request_queue_size = 128

    def __init__(self, destination, megabits):
        super().__init__((bridge_address(), 0), _Tunnel)
        self.destination = destination
        self.limit = RateLimit(megabits * 125_000)
        self.portions = []

    @property
    def environment(self):
        url = "http://{}:{}".format(*self.server_address)
        own = "127.0.0.1,localhost"
        return {"HTTPS_PROXY": url, "https_proxy": url, "NO_PROXY": own, "no_proxy": own, "no_grpc_proxy": own}

    @property
    def uploaded_bytes(self):
        return sum(self.portions)


class _Tunnel(StreamRequestHandler):
    def handle(self):
        request = self.rfile.readline().decode().split()
        while self.rfile.readline().strip():
            pass
        if request[:2] != ["CONNECT", self.server.destination]:
            self.wfile.write(b"HTTP/1.1 403 Forbidden\r\n\r\n")
            return
        host, port = self.server.destination.split(":")
        with contextlib.suppress(OSError), socket.create_connection((host, int(port))) as outside:
            self.wfile.write(b"HTTP/1.1 200 OK\r\n\r\n")
            Thread(target=self._download, args=(outside,), daemon=True).start()
            while data := self.rfile.read1(PORTION_BYTES):
                self.server.limit.took(len(data))
                self.server.portions.append(len(data))
                outside.sendall(data)
            outside.shutdown(socket.SHUT_RDWR)

    def _download(self, outside):
        with contextlib.suppress(OSError):
            while data := outside.recv(PORTION_BYTES):
                self.connection.sendall(data)


@contextlib.contextmanager
def uplink(destination, megabits):
    """`destination` is HOST:PORT. All connections share the rate."""
    with Uplink(destination, megabits) as proxy:
        Thread(target=proxy.serve_forever, daemon=True).start()
        try:
            yield proxy
        finally:
            proxy.shutdown()
