"""The monitoring container uses the machine's network only where a stack needs it and the engine has it."""

import pytest

from topologies.monitoring.networking import Networking, choose, through_gateway

LINUX = {"OperatingSystem": "Debian GNU/Linux 12", "SecurityOptions": ["name=seccomp,profile=default"]}
OTHERS = [{"OperatingSystem": "Docker Desktop"}, {"SecurityOptions": ["name=rootless"]}, {"SecurityOptions": ["name=userns"]}]


def stack(**receiver):
    return {"receivers": {"any_configs": [receiver]}, "heartbeat": None}


@pytest.mark.parametrize(
    "near", [stack(url="https://example.com/localhost/"), stack(url="http://localhost.example.com"), stack(hello="localhost")]
)
def test_it_is_not_needed_for_receivers_elsewhere(near):
    assert choose([near], LINUX) is Networking.BRIDGE


@pytest.mark.parametrize(
    "needy",
    [
        stack(smarthost="localhost:25"),
        stack(url="http://127.0.0.1/x"),
        stack(url="http://user:pw@[::1]:80"),
        {**stack(), "heartbeat": "http://localhost"},
        {**stack(), "elsewhere": True},
    ],
)
def test_one_stack_that_needs_it_decides(needy):
    assert choose([stack(), needy], LINUX) is Networking.HOST
    assert {choose([stack(), needy], engine) for engine in OTHERS} == {Networking.GATEWAY}


def test_without_it_the_machine_is_reached_by_its_name():
    found = through_gateway(stack(url="http://127.0.0.1:9/x", smarthost="localhost:25"))
    assert found == stack(url="http://host.docker.internal:9/x", smarthost="host.docker.internal:25")
