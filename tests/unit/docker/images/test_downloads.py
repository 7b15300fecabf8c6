"""Downloads take the user's proxy, and what is temporary is retried."""

import os
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from unittest.mock import MagicMock, patch

import pytest
from docker.errors import APIError, ImageNotFound

from tests.docker_config import configure
from tests.unit.clock import FakeClock
from topologies.docker.images import debian_archive
from topologies.docker.images.debian_archive import Archive, download
from topologies.docker.images.provide import provide_image
from topologies.errors import Unreachable
from topologies.util import waiting


@pytest.fixture(autouse=True)
def machine(monkeypatch, tmp_path):
    monkeypatch.setattr(waiting, "time", FakeClock())
    monkeypatch.setattr(debian_archive, "find_archive", lambda: Archive("", "", {}))
    with patch.dict(os.environ, {"DOCKER_CONFIG": str(tmp_path)}, clear=True):
        yield


@pytest.fixture
def server():
    """Mirror and proxy in one. It answers with the target of the request, which is a whole URL for a proxy."""

    class Echo(BaseHTTPRequestHandler):
        def do_GET(self):
            self.send_response(server.failures.pop() if server.failures else 200)
            self.end_headers()
            self.wfile.write(self.path.encode())

    with HTTPServer(("127.0.0.1", 0), Echo) as server:
        server.failures, server.url = [], f"http://127.0.0.1:{server.server_port}"
        threading.Thread(target=server.serve_forever, args=(0.01,), daemon=True).start()
        yield server
        server.shutdown()


def engine_answering(*answers):
    client = MagicMock()
    client.api.inspect_image.side_effect = ImageNotFound("")
    client.api.pull.side_effect = [APIError("500", explanation=text) if text else [] for text in answers]
    return client


@pytest.mark.parametrize(
    "reason",
    [
        "toomanyrequests: You have reached your pull rate limit",
        "net/http: request canceled while waiting for connection (Client.Timeout exceeded while awaiting headers)",
        "received unexpected HTTP status: 503 Service Unavailable",
        "read: connection reset by peer",
        "unexpected EOF",
    ],
)
def test_a_temporary_failure_of_a_pull_is_retried_for_a_while(reason):
    provide_image(client := engine_answering(reason, reason, None), "redis:8.8", (said := []).append)
    assert client.api.pull.call_count == 3 and said == [f"the image redis:8.8 cannot be pulled: {reason}; retrying"]
    with pytest.raises(Unreachable):
        provide_image(engine_answering(*[reason] * 10), "redis:8.8", said.append)


@pytest.mark.parametrize("reason", ["manifest unknown", "pull access denied", "no such host", "dial a:500: connection refused"])
def test_a_lasting_failure_is_not(reason):
    with pytest.raises(Unreachable, match=reason):
        provide_image(engine_answering(reason, None), "redis:8.8")


def test_a_busy_mirror_is_asked_again(server):
    server.failures = [503, 429]
    assert download(f"{server.url}/file") == b"/file"


@pytest.mark.parametrize("exempt", ["other", "other,127.0.0.1"])
@pytest.mark.parametrize("source", ["environment", "docker", "apt"])
def test_a_download_takes_the_proxy_unless_the_mirror_is_exempt(server, tmp_path, monkeypatch, source, exempt):
    if source == "docker":
        configure(tmp_path, proxies={"default": {"httpProxy": server.url, "noProxy": exempt}})
    elif source == "apt":
        monkeypatch.setattr(debian_archive, "find_archive", lambda: Archive("", "", {"http::proxy": server.url}))
        os.environ.update(no_proxy=exempt)
    else:
        os.environ.update(http_proxy=server.url, no_proxy=exempt)
    assert download(f"{server.url}/file").decode() == (f"{server.url}/file" if exempt == "other" else "/file")
