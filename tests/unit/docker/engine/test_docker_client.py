import socketserver
import threading
from contextlib import contextmanager
from http.client import parse_headers
from pathlib import Path

import pytest
from docker.errors import NotFound

from topologies.docker.engine.docker_client import docker_client
from topologies.errors import Unreachable
from topologies.spec.host_names import LOCAL_HOST


def test_an_engine_that_does_not_answer_is_named(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("DOCKER_HOST", "unix:///nowhere.sock")
    with pytest.raises(Unreachable, match="/nowhere"):
        docker_client(LOCAL_HOST)
    with pytest.raises(Unreachable, match="/elsewhere"):
        docker_client("unix:///elsewhere.sock")


def test_a_folder_without_certificates_is_named(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    monkeypatch.setenv("DOCKER_TLS_VERIFY", "1")
    monkeypatch.setenv("DOCKER_CERT_PATH", str(tmp_path))
    with pytest.raises(Unreachable, match=f"ca.pem, cert.pem and key.pem, and is {tmp_path}"):
        docker_client("unix:///nowhere.sock")


def test_ssh_never_asks_and_its_reason_is_told(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    """A stand-in for ssh: it writes what it was called with, and fails like the real one."""
    program = tmp_path / "ssh"
    program.write_text(
        f'#!/bin/sh\necho "$@" > {tmp_path}/arguments\necho "deploy@machine: Permission denied (publickey)." >&2\nexit 255\n'
    )
    program.chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    with pytest.raises(Unreachable, match=r"Permission denied \(publickey\)"):
        docker_client("ssh://deploy@machine:2222")
    arguments = (tmp_path / "arguments").read_text()
    assert "BatchMode=yes" in arguments
    assert arguments.endswith("-l deploy -p 2222 -- machine\n")


def test_an_invalid_ssh_address_is_named():
    with pytest.raises(Unreachable, match="ssh://deploy@:22 is not a valid address: it names no machine"):
        docker_client("ssh://deploy@:22")


PONG = b"HTTP/1.1 200 OK\r\nConnection: close\r\nApi-Version: 1.41\r\nContent-Length: 2\r\n\r\nOK"


@contextmanager
def engine_that_answers(folder, answer):
    answers = [answer, PONG]

    class Engine(socketserver.StreamRequestHandler):
        def handle(self):
            self.rfile.readline()
            self.rfile.read(int(parse_headers(self.rfile).get("Content-Length", 0)))
            self.wfile.write(answers.pop())

    with socketserver.UnixStreamServer(str(folder / "engine"), Engine) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        yield docker_client(f"unix://{folder}/engine").api
        server.shutdown()


def test_output_of_exec_that_arrives_with_the_headers_is_not_lost(tmp_path):
    answer = b"HTTP/1.1 101 UPGRADED\r\nConnection: Upgrade\r\nUpgrade: tcp\r\n\r\n\1\0\0\0\0\0\0\2hi\2\0\0\0\0\0\0\1!"
    with engine_that_answers(tmp_path, answer) as api:
        assert api.exec_start("id") == b"hi!"


def test_a_container_that_ends_while_it_is_measured_is_not_found(tmp_path):
    answer = b"HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 0\r\n\r\n"
    with engine_that_answers(tmp_path, answer) as api, pytest.raises(NotFound, match="job ended"):
        api.stats("job", stream=False)


def test_an_engine_that_stops_answering_is_named(tmp_path: Path) -> None:
    answers = [PONG]

    class Engine(socketserver.StreamRequestHandler):
        def handle(self) -> None:
            self.request.recv(1000)
            self.wfile.write(answers.pop() if answers else b"")

    with socketserver.UnixStreamServer(str(tmp_path / "engine"), Engine) as server:
        threading.Thread(target=server.serve_forever, daemon=True).start()
        client = docker_client(f"unix://{tmp_path}/engine")
        with pytest.raises(Unreachable, match=f"{tmp_path}/engine stopped answering"):
            client.containers.list()
        server.shutdown()
