"""A relay tries host networking only after the ways that work on every Docker engine."""

import pytest

from topologies.migration.relay_routes import COMPOSE_LABEL, Route, routes_to


def container(name, network, address, published=None):
    ports = [{"IP": "0.0.0.0", "PrivatePort": 6379, "PublicPort": published, "Type": "tcp"}] if published else []  # noqa: S104
    return {"Names": [f"/{name}"], "Ports": ports, "NetworkSettings": {"Networks": {network: {"IPAddress": address}}}}


CONTAINERS = [
    container("shop-redis-1", "shop_default", "172.20.0.2", 6380) | {"Labels": {COMPOSE_LABEL: "redis"}},
    container("happy_turing", "shop_default", "172.20.0.3", 6382),
    container("plain", "bridge", "172.17.0.3", 6381),
    container("monitor", "host", ""),
]


@pytest.mark.parametrize(
    ("address", "port", "first"),
    [
        ("127.0.0.1", 6380, Route("shop_default", "shop-redis-1", 6379)),
        ("127.0.0.1", 6381, Route("bridge", "172.17.0.3", 6379)),
        ("127.0.0.1", 6382, Route("shop_default", "172.20.0.3", 6379)),
        ("172.20.0.2", 6379, Route("shop_default", "172.20.0.2", 6379)),
        ("192.0.2.1", 6380, Route("bridge", "192.0.2.1", 6380)),
    ],
)
def test_containers_and_other_machines_are_reached_without_host_networking(address, port, first):
    routes = routes_to(address, port, {address}, CONTAINERS)
    assert routes[0] == first
    assert Route("host", address, port) in routes


def test_a_program_on_the_loopback_is_reached_through_the_host():
    assert routes_to("localhost", 6379, {"127.0.0.1", "::1"}, CONTAINERS) == [
        Route("host", "localhost", 6379),
        Route("bridge", "host.docker.internal", 6379),
    ]
