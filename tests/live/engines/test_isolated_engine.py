"""Images on an engine that shares no network with this machine, remaps users and keeps no logs by default."""

import threading
from http.server import BaseHTTPRequestHandler, HTTPServer

import pytest

from tests.live.other_engine import company_engine
from topologies.docker.images.node_images import obtain
from topologies.docker.images.provide import provide_image
from topologies.errors import Unreachable

pytestmark = pytest.mark.full
OPTIONS = ("--userns-remap=nobody:nogroup", "--log-driver=none")


@pytest.mark.parametrize("server", ["redis-8.0", "redis-7.0", "valkey-9.1"], ids=["trixie", "bookworm", "forky"])
def test_an_image_is_built_from_nothing(server):
    with company_engine(OPTIONS, enter=False) as client:
        built = obtain(f"redis-topologies/node:{server}", [client], (), print).release
        assert f"{built.name}-{built.version}" == server
        assert client.containers.list(all=True) == []


def test_a_pull_is_repeated_after_a_rate_limit():
    said = []

    class Registry(BaseHTTPRequestHandler):
        def do_GET(self):
            self.send_error(200 if self.path == "/v2/" else 404 if said else 429)

        def do_HEAD(self):
            self.do_GET()

    with company_engine(OPTIONS) as client, HTTPServer(("127.0.0.1", 0), Registry) as registry:
        threading.Thread(target=registry.serve_forever, daemon=True).start()
        with pytest.raises(Unreachable, match=r"404|not found"):
            provide_image(client, f"127.0.0.1:{registry.server_port}/redis:8.8", said.append)
        registry.shutdown()
    assert len(said) == 1 and said[0].endswith("retrying")
