"""Prometheus's text format, and a server for it. Only the standard library is used: agents and helpers run in small images."""

import sys
from collections.abc import Callable, Mapping
from contextlib import suppress
from http import HTTPStatus
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from threading import Semaphore
from typing import Any

from topologies.util.one_hop import OneHopServer

CONTENT_TYPE = "text/plain; version=0.0.4; charset=utf-8"
"""Prometheus 3 refuses metrics without it."""


def label_text(labels: Mapping[str, str]) -> str:
    """Labels as they stand between the braces of a series."""
    escapes = str.maketrans({"\\": r"\\", '"': r"\"", "\n": r"\n"})
    return ",".join(f'{name}="{value.translate(escapes)}"' for name, value in labels.items())


def metrics_server(
    address: tuple[str, int], answer: Callable[[str], str], most_connections: int = sys.maxsize
) -> ThreadingHTTPServer:
    """A server that sends what `answer` returns for the path of a request, or status 503 when it raises OSError.

    Each connection has a thread. Those beyond `most_connections` are closed at once.
    """
    free_threads = Semaphore(most_connections)

    class Server(OneHopServer, ThreadingHTTPServer):
        def verify_request(self, _request: Any, _client_address: Any) -> bool:
            return free_threads.acquire(blocking=False)

        def finish_request(self, request: Any, client_address: Any) -> None:
            try:
                super().finish_request(request, client_address)
            finally:
                free_threads.release()

    class Handler(BaseHTTPRequestHandler):
        protocol_version = "HTTP/1.1"  # Prometheus keeps its connection
        timeout = 30
        disable_nagle_algorithm = True  # headers and text are written separately

        def do_GET(self) -> None:
            try:
                status, body = HTTPStatus.OK, answer(self.path).encode()
            except OSError as error:
                status, body = HTTPStatus.SERVICE_UNAVAILABLE, str(error).encode()
            with suppress(ConnectionError):  # Prometheus has given up
                self.send_response(status)
                self.send_header("Content-Type", CONTENT_TYPE)
                self.send_header("Content-Length", str(len(body)))
                self.end_headers()
                self.wfile.write(body)

        def log_message(self, *_: object) -> None:
            """Nothing: there may be a request every second."""

    return Server(address, Handler)
