"""A login without a password has the rights of `app`, on this machine alone."""

import redis

from tests.live.neighbour import neighbour
from tests.smoke.checks import HANG_SECONDS, assert_verified
from tests.waiting import wait_until
from topologies.docker.containers.node_containers import Containers
from topologies.operations.converge.closed_nodes import close_nodes, open_nodes
from topologies.servers.connect import open_client


def answer(address, *command):
    with open_client(address, None, "", protocol=2) as client:
        try:
            return client.execute_command(*command)
        except redis.RedisError as error:
            return type(error)


def test_it_is_turned_on_and_off_and_never_lets_the_network_segment_in(make):
    stack = make({"topology": "replication", "replicas": 1, "endpoint": {}})
    inventory = stack.access().inventory
    addresses = [entry.address for entry in (*inventory.nodes, *inventory.endpoints)]
    published = inventory.endpoints[0].reach("write")
    with neighbour() as other:
        stack.script("up", "--set", "passwordless_login=true").ok()
        assert not any(map(other.reaches, addresses))
    assert answer(published, "SET", "a", 1) is True
    assert answer(published, "CONFIG", "GET", "*") is redis.exceptions.NoPermissionError
    stack.script("verify").ok().says("who can connect")
    stack.script("up", "--unset", "passwordless_login").ok()
    assert answer(published, "GET", "a") is redis.AuthenticationError


def test_it_gains_nothing_while_a_server_loads_and_is_closed_during_a_restore(make):
    stack = make({"topology": "standalone", "passwordless_login": True})
    access = stack.access()
    address, seen = (access.inventory.nodes[0].address, 6379), set()
    with open_client(address, None, "") as client:
        client.eval("for i = 1, 500 do redis.call('SET', i, i) end", 0)
        for _ in range(10):
            client.eval("for i = 1, 100000 do redis.call('INCR', 'count') end", 0)
    stack.container("node-1").restart()

    def loaded():
        seen.add(str(answer(address, "CONFIG", "GET", "port")))
        return "" if answer(address, "GET", "count") == b"1000000" else "not yet"

    wait_until("the data", loaded, HANG_SECONDS, 0.005)
    assert any("AuthenticationError" in reply for reply in seen) and all("Error" in reply for reply in seen), seen

    close_nodes(access, Containers(access.inventory), access.inventory.data_nodes, "a-backup")
    assert answer(address, "GET", "count") is redis.AuthenticationError
    stack.container("node-1").restart()
    wait_until("the start", lambda: "" if stack.script("cli", "GET", "count").output == "1000000\n" else "loading", HANG_SECONDS)
    assert answer(address, "GET", "count") is redis.AuthenticationError
    open_nodes(access, Containers(access.inventory), access.inventory.data_nodes)
    assert answer(address, "GET", "count") == b"1000000"
    assert_verified(stack)
