"""Local servers that stand in for the receivers of alerts."""

import json
import ssl
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from socketserver import BaseServer, StreamRequestHandler, ThreadingTCPServer
from threading import Thread
from typing import Any

from tests.live.harness import engine

HANG_UP = 0
"""In place of a status: close the connection without an answer."""
TELEGRAM_ANSWER = json.dumps({"ok": True, "result": {"message_id": 1, "chat": {"id": 1}}})


@dataclass(frozen=True)
class Request:
    path: str
    text: str
    at: float


class WebServer(ThreadingHTTPServer):
    """Keeps what it accepts. `statuses` are answers other than 200, by the beginning of the path."""

    def __init__(self, address: str = "127.0.0.1") -> None:
        super().__init__((address, 0), _WebHandler)
        self.url = f"http://{address}:{self.server_port}"
        self.requests: list[Request] = []
        self.statuses: dict[str, int] = {}

    def received(self, path: str = "/", text: str = "") -> list[Request]:
        return [request for request in self.requests if request.path.startswith(path) and text in request.text]

    @property
    def alerts(self) -> dict[str, float]:
        """When each alert first arrived as firing, in the format of a webhook."""
        found: dict[str, float] = {}
        for request in self.requests:
            for alert in json.loads(request.text).get("alerts", ()):
                if alert["status"] == "firing":
                    found.setdefault(alert["labels"]["alertname"], request.at)
        return found

    def latest(self, name: str) -> dict[str, Any]:
        """The alert of that name as it arrived last, in the format of a webhook; empty if none has."""
        sent = (alert for request in reversed(self.requests) for alert in json.loads(request.text).get("alerts", ()))
        return next((alert for alert in sent if alert["labels"]["alertname"] == name), {})


class _WebHandler(BaseHTTPRequestHandler):
    server: Any

    def do_POST(self) -> None:
        text = self.rfile.read(int(self.headers["Content-Length"])).decode()
        status = next((status for path, status in self.server.statuses.items() if self.path.startswith(path)), 200)
        if status == HANG_UP:
            return
        if status == 200:
            self.server.requests.append(Request(self.path, text, time.monotonic()))
        accepted = TELEGRAM_ANSWER if self.path.endswith("/sendMessage") else "ok"
        self.send_response(status)
        self.end_headers()
        self.wfile.write((accepted if status == 200 else f"<b>nothing at {self.path}").encode())

    def log_message(self, *_: object) -> None:
        pass


class MailServer(ThreadingTCPServer):
    """Speaks as much SMTP as it takes to receive a message; with `tls` from the first byte on, as on port 465."""

    daemon_threads = allow_reuse_address = True

    def __init__(self, port: int = 0, tls: ssl.SSLContext | None = None) -> None:
        super().__init__(("127.0.0.1", port), _MailHandler)
        if tls:
            self.socket = tls.wrap_socket(self.socket, server_side=True)
        self.address = f"localhost:{self.server_address[1]}"
        self.mails: list[str] = []


class _MailHandler(StreamRequestHandler):
    server: Any

    def handle(self) -> None:
        self.wfile.write(b"220 ready\r\n")
        while command := self.rfile.readline().decode().strip().upper():
            if command == "DATA":
                self.wfile.write(b"354 go on\r\n")
                self.server.mails.append("".join(iter(lambda: self.rfile.readline().decode(), ".\r\n")))
            self.wfile.write(b"221 bye\r\n" if command == "QUIT" else b"250 ok\r\n")


@contextmanager
def serving(server: BaseServer) -> Iterator[Any]:
    Thread(target=server.serve_forever, daemon=True).start()
    try:
        yield server
    finally:
        server.shutdown()
        server.server_close()


def bridge_address() -> str:
    """This machine's address on Docker's default bridge, which a container reaches without host networking."""
    (config, *_) = engine().api.inspect_network("bridge")["IPAM"]["Config"]
    return config.get("Gateway") or config["Subnet"].rpartition(".")[0] + ".1"  # an engine names none at its first start
