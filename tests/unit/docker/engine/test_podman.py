"""Answers of Podman 5.8, shortened, read as Docker's."""

import pytest

from topologies.docker.engine.podman import BRIDGE_NAME, as_docker_container, as_docker_network, with_short_tags


@pytest.mark.parametrize(
    ("tag", "short"),
    [
        ("localhost/redis-topologies/client:1", "redis-topologies/client:1"),
        ("docker.io/library/redis:8.8", "redis:8.8"),
        ("docker.io/valkey/valkey:9.1", "valkey/valkey:9.1"),
        ("localhost:5000/redis:8.8", "localhost:5000/redis:8.8"),
    ],
)
def test_an_image_is_found_under_the_name_that_docker_gives_it(tag, short):
    assert set(with_short_tags({"RepoTags": [tag]})["RepoTags"]) == {tag, short}


@pytest.mark.parametrize(("bounding", "added"), [(None, []), (["CAP_SYS_ADMIN"], ["SYS_ADMIN"])])
def test_limits_capabilities_and_address_of_a_container(bounding, added):
    answer = {
        "HostConfig": {"CapDrop": ["CHOWN"], "Ulimits": [{"Name": "RLIMIT_NOFILE", "Hard": 9}], "LogConfig": {"Config": None}},
        "NetworkSettings": {"Networks": {"shop": {"IPAMConfig": None, "IPAddress": "10.99.0.5"}}},
    }
    found = as_docker_container(answer, {"BoundingCaps": bounding, "HostConfig": {"LogConfig": {"Size": "10MB"}}})
    assert found["HostConfig"] == {
        "CapDrop": ["ALL"],
        "CapAdd": added,
        "Ulimits": [{"Name": "nofile", "Hard": 9}],
        "LogConfig": {"Config": {"max-size": "10m", "max-file": "1"}},
    }
    assert found["NetworkSettings"]["Networks"]["shop"]["IPAMConfig"] == {"IPv4Address": "10.99.0.5"}


def test_bridge_and_automatic_addresses_of_a_network():
    lease = {"start_ip": "10.99.0.129", "end_ip": "10.99.0.255"}
    libpod = {"network_interface": "podman1", "subnets": [{"subnet": "10.99.0.0/24", "lease_range": lease}]}
    found = as_docker_network({"Options": {}, "IPAM": {"Config": [{"Subnet": "10.99.0.0/24"}]}}, libpod)
    assert (found["Options"][BRIDGE_NAME], found["IPAM"]["Config"][0]["IPRange"]) == ("podman1", "10.99.0.128/25")
