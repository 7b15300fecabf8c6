"""Traffic to our own processes and to Docker hosts takes no proxy."""

import os
import socket
import subprocess
import sys
import threading
from http.server import BaseHTTPRequestHandler, HTTPServer
from unittest.mock import patch

import pytest

from tests.docker_config import configure
from topologies.docker.containers.container import ContainerDescription, run_command
from topologies.docker.engine.docker_client import docker_client
from topologies.docker.engine.docker_context import use_docker_context
from topologies.docker.engine.http_proxy import bypass_variables

GRPC_CALL = """
import concurrent.futures, grpc
server = grpc.server(concurrent.futures.ThreadPoolExecutor())
port = server.add_insecure_port("127.0.0.1:0")
server.start()
print(grpc.insecure_channel(f"127.0.0.1:{port}").unary_unary("/no/method").future(b"").code().name)
"""


@pytest.fixture
def dead_proxy():
    with socket.socket() as unused:
        unused.bind(("127.0.0.1", 0))
        url = f"http://127.0.0.1:{unused.getsockname()[1]}"
        with patch.dict(os.environ, http_proxy=url, https_proxy=url, no_proxy="localhost", NO_PROXY=""):
            os.environ.pop("no_grpc_proxy", None)
            yield


@pytest.mark.usefixtures("dead_proxy")
def test_grpc_reaches_a_process_of_this_machine():
    def call():
        return subprocess.check_output([sys.executable, "-c", GRPC_CALL], text=True).strip()

    assert call() == "UNAVAILABLE"
    use_docker_context()
    assert call() == "UNIMPLEMENTED"


@pytest.mark.usefixtures("dead_proxy")
def test_a_docker_host_is_reached_directly_also_by_the_programs_that_follow():
    class Engine(BaseHTTPRequestHandler):
        def do_GET(self):
            self.wfile.write(b'HTTP/1.0 200 OK\r\n\r\n{"ApiVersion": "1.41"}')

    with HTTPServer(("127.0.0.1", 0), Engine) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        assert docker_client(f"tcp://127.0.0.1:{server.server_port}").api.api_version == "1.41"
        server.shutdown()
    assert os.environ["NO_PROXY"] == "localhost,127.0.0.1"


@pytest.mark.parametrize(
    ("exempt", "common", "for_grpc"),
    [
        ({}, "db", "db"),
        ({"no_proxy": "a, db", "NO_PROXY": ".b"}, "a,db,.b", "a,db,.b"),
        ({"no_proxy": "*"}, "*", "*,db"),
        ({"no_grpc_proxy": "c"}, "db", "c,db"),
    ],
)
def test_the_exemptions_of_the_user_stay(exempt, common, for_grpc):
    assert bypass_variables(exempt, ["db"]) == {}
    found = bypass_variables({"HTTPS_PROXY": "http://proxy", **exempt}, ["db"])
    assert found == {"no_proxy": common, "NO_PROXY": common, "no_grpc_proxy": for_grpc}


def test_containers_do_not_get_the_proxies_of_the_docker_command(tmp_path, monkeypatch):
    configure(tmp_path, proxies={"default": {"httpProxy": "http://me:secret@proxy"}})
    monkeypatch.setenv("DOCKER_CONFIG", str(tmp_path))
    assert {"http_proxy=", "HTTP_PROXY="} <= set(run_command(ContainerDescription(image="i", command=["c"], labels={"a": "b"})))
