"""A quick look names a node only when everything is as usual."""

from contextlib import ExitStack

import pytest

from tests.unit.fake_node import PASSWORD, PRIMARY, REPLICA, at_ports, cluster_info, fake_node
from tests.unit.observations import inventory_of
from topologies.servers.quick_look import only_primary, working_first_node
from topologies.stack.inventory import Access, Credentials

TROUBLE = [b"", b"-LOADING\r\n", b"HTTP/1.1 400 Bad Request\r\n", b"$100\r\ncut"]


def access_to(inventory, ports, password=PASSWORD):
    return Access(inventory=at_ports(inventory, ports), credentials=Credentials.of({"admin": password}))


@pytest.mark.parametrize(
    ("reply", "password", "named"),
    [
        (cluster_info("ok"), PASSWORD, "node-1-1"),
        (cluster_info("ok"), "of another stack", None),
        *((reply, PASSWORD, None) for reply in (cluster_info("fail"), *TROUBLE)),
    ],
)
def test_the_first_node_of_a_cluster(reply, password, named):
    with fake_node(reply) as port:
        assert working_first_node(access_to(inventory_of("cluster"), [port] * 6, password)) == named


@pytest.mark.parametrize(
    ("replies", "named"),
    [
        ((REPLICA, PRIMARY), "node-2"),
        ((PRIMARY, PRIMARY), None),
        ((REPLICA, REPLICA), None),
        *(((PRIMARY, reply), None) for reply in TROUBLE),
    ],
)
def test_the_only_primary(replies, named):
    with ExitStack() as nodes:
        ports = [nodes.enter_context(fake_node(reply)) for reply in replies]
        assert only_primary(access_to(inventory_of("replication", replicas=1), ports)) == named
