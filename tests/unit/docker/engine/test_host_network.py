"""Ports and routes of this machine are read from the kernel's tables."""

import socket
from ipaddress import IPv4Network

from topologies.docker.engine.host_network import Route, first_routes, listening, parse_routes


def test_a_port_on_which_this_machine_listens_is_found_and_a_free_one_is_not() -> None:
    with socket.create_server(("127.0.0.1", 0)) as server:
        port = server.getsockname()[1]
        with socket.create_connection(("127.0.0.1", port)) as client:
            assert listening([port, client.getsockname()[1]]) == {port}
    assert listening([port]) == frozenset()


ROUTES = """Iface	Destination	Gateway 	Flags	RefCnt	Use	Metric	Mask		MTU	Window	IRTT
eth0	00000000	010200C0	0003	0	0	0	00000000	0	0	0
tun0	0032000A	00000000	0001	0	0	0	00FFFFFF	0	0	0
*	0033000A	00000000	0201	0	0	0	00FFFFFF	0	0	0
"""


def test_routes_are_those_that_lead_somewhere_without_the_default_route() -> None:
    assert parse_routes(ROUTES) == (Route(IPv4Network("10.0.50.0/24"), "tun0"),)


def test_a_vpn_with_a_table_of_its_own_hides_every_smaller_network() -> None:
    rules = [
        {"priority": 0, "src": "all", "table": "local"},
        {"priority": 5210, "src": "all", "fwmark": "0x80000", "fwmask": "0xff0000", "table": "main"},
        {"priority": 5270, "src": "all", "table": "52"},
        {"priority": 5300, "src": "10.1.0.0", "srclen": 16, "table": "77"},
        {"priority": 32766, "src": "all", "table": "main"},
        {"priority": 32767, "src": "all", "table": "default"},
    ]
    routes = [
        {"dst": "default", "dev": "tailscale0", "table": "52"},
        {"dst": "10.0.0.0/8", "dev": "tailscale0", "table": "52"},
        {"type": "throw", "dst": "192.168.0.0/16", "table": "52"},
        {"dst": "10.9.0.0/16", "dev": "other", "table": "77"},
        {"dst": "192.0.2.0/24", "dev": "eth0", "protocol": "kernel"},
        {"type": "local", "dst": "127.0.0.0/8", "dev": "lo", "table": "local"},
    ]
    (route,) = first_routes(rules, routes)
    assert route == Route(IPv4Network("10.0.0.0/8"), "tailscale0", is_first=True)
    subnet = IPv4Network("10.213.5.0/24")
    assert route.hides(subnet)
    assert not Route(IPv4Network("10.0.0.0/8"), "eth0").hides(subnet), "in one table the smaller network wins"
