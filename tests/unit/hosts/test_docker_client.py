import socketserver
import threading
from pathlib import Path

import pytest

from topologies.errors import Unreachable
from topologies.hosts.docker_client import docker_client
from topologies.hosts.ssh_forwarding import ssh_command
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
    assert arguments.endswith("-l deploy -p 2222 -- machine docker system dial-stdio\n")


@pytest.mark.parametrize(
    ("address", "machine"),
    [
        ("ssh://deploy@Rack1-A", "Rack1-A"),
        ("ssh://Rack1-A:22/", "Rack1-A"),
        ("ssh://deploy@2:22", "2"),
        ("ssh://deploy@[FE80::1]:22", "FE80::1"),
    ],
)
def test_ssh_gets_the_name_of_the_machine_as_it_is_written(address: str, machine: str) -> None:
    assert ssh_command(address)[-2:] == ["--", machine]


def test_an_engine_is_used_through_the_connection_that_ssh_makes(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    program = tmp_path / "ssh"
    answer = 'HTTP/1.1 200 OK\\r\\nContent-Type: application/json\\r\\nContent-Length: 21\\r\\n\\r\\n{"ApiVersion":"1.41"}'
    program.write_text(f"#!/bin/sh\nhead -c 20 >/dev/null\nprintf '{answer}'\n")
    program.chmod(0o755)
    monkeypatch.setenv("PATH", str(tmp_path), prepend=":")
    assert docker_client("ssh://other").api.api_version == "1.41"


def test_an_engine_that_stops_answering_is_named(tmp_path: Path) -> None:
    answers = [b'HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: 21\r\n\r\n{"ApiVersion":"1.41"}']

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
