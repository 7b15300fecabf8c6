"""Where the engine is, for each way in which a command can run."""

import socket

import pytest

from topologies.docker.engine import location

SOCKET = "unix:///var/run/docker.sock"
DOCKER = {"Name": "runner"}
PODMAN_HERE = {"Name": socket.gethostname(), "BuildahVersion": "1"}


@pytest.mark.parametrize(
    ("address", "is_in_container", "interface", "info", "is_remote"),
    [
        pytest.param(SOCKET, False, "eth0", DOCKER, False, id="Docker Desktop or rootless"),
        pytest.param("tcp://127.0.0.1:2375", False, "docker0", DOCKER, False, id="TCP on loopback"),
        pytest.param("ssh://ops@127.0.0.1", False, "docker0", DOCKER, True, id="SSH"),
        pytest.param("tcp://192.0.2.1:2376", False, "docker0", DOCKER, True, id="another machine, and an engine here too"),
        pytest.param("tcp://192.0.2.1:2376", True, "eth0", DOCKER, True, id="Docker-in-Docker"),
        pytest.param(SOCKET, True, "eth0", DOCKER, True, id="a job with the socket"),
        pytest.param(SOCKET, True, "eth0", {"Name": socket.gethostname()}, True, id="a job with the host's name"),
        pytest.param(SOCKET, True, "docker0", DOCKER, False, id="host networking, or the engine in the same container"),
        pytest.param("tcp://127.0.0.1:2375", True, "docker0", DOCKER, False, id="the engine in the same pod"),
        pytest.param(SOCKET, True, "eth0", PODMAN_HERE, False, id="Podman in the same container"),
        pytest.param(SOCKET, True, "eth0", {}, False, id="a container without an engine"),
    ],
)
def test_an_engine_is_remote_unless_it_shares_the_loopback_address(
    monkeypatch, address, is_in_container, interface, info, is_remote
):
    monkeypatch.setenv("DOCKER_HOST", address)
    monkeypatch.setattr(location, "is_in_container", lambda: is_in_container)
    monkeypatch.setattr(location, "engine_info", lambda _address: info)
    monkeypatch.setattr(socket, "if_nameindex", lambda: [(1, "lo"), (2, interface)])
    assert location.is_engine_remote() == is_remote
