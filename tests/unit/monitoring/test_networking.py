"""The monitoring container uses the machine's network only where a stack needs it and the engine has it."""

import pytest

from topologies.backup.job.run_job import JOB_OCTETS
from topologies.monitoring.networking import Networking, choose, through_gateway
from topologies.monitoring.shared_container import own_address
from topologies.plan.addresses import FIRST_SENTINEL_OCTET
from topologies.spec.ports_and_subnets import MONITORING_OCTET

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


def test_its_address_is_that_of_no_node_or_job_and_is_left_to_an_application_that_has_it():
    assert 1 < MONITORING_OCTET < min(FIRST_SENTINEL_OCTET, *JOB_OCTETS)
    network = {"IPAM": {"Config": [{"Subnet": "10.213.7.0/24"}]}, "Containers": {"a": {"IPv4Address": "10.213.7.20/24"}}}
    assert own_address(network) == "10.213.7.2"
    assert own_address({**network, "Containers": {"a": {"IPv4Address": "10.213.7.2/24"}}}) is None
