"""What a client without a password finds in a stack's network, and what it can do there."""

import socket
import urllib.error
import urllib.request

import pytest
import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

from tests.live.harness import deployed_stack, module_stack
from topologies.servers.node_connections import node_client
from topologies.spec.ports_and_subnets import AGENT_METRICS_PORT, AGENT_OCTET, DATA_PORT, SENTINEL_PORT

pytestmark = [pytest.mark.live, pytest.mark.full]

SPEC = {
    "topology": "sentinel",
    "replicas": 1,
    "memory": {"maxmemory": "64mb"},
    "endpoint": {},
    "backup": {"schedule": "0 3 1 1 *"},
}
LISTENING = "0A"
DOCKER_RESOLVER = "0B00007F"
BEFORE_LOGIN = {"auth", "hello", "quit", "reset"}

stack = module_stack(deployed_stack, "ports", SPEC)


def listening_ports(container):
    table = container.exec_run(["sh", "-c", "cat /proc/net/tcp /proc/net/tcp6 2>/dev/null"]).output.decode()
    sockets = [row[1].split(":") for row in map(str.split, table.splitlines()) if row[3] == LISTENING]
    return {int(port, 16) for address, port in sockets if address != DOCKER_RESOLVER}


def test_no_container_listens_on_a_further_port(stack, access):
    expected = {node.container: {SENTINEL_PORT if node.is_sentinel else DATA_PORT} for node in access.inventory.nodes}
    (endpoint,) = access.inventory.endpoints
    expected[endpoint.container] = {listener.port for listener in endpoint.listeners}
    expected[stack.container("backup-agent").name] = {AGENT_METRICS_PORT}
    running = [container for container in stack.containers() if container.status == "running"]
    assert {container.name: listening_ports(container) for container in running} == expected


def commands_of(access, node):
    """Each command and subcommand of a server, with as many arguments as it needs."""
    with node_client(access, node, decode_responses=True, protocol=2) as admin:
        connection = admin.connection_pool.get_connection()
        connection.send_command("COMMAND")
        known = connection.read_response()
    for command in known:
        for name, arity, *_ in command[9] or [command]:
            words = name.split("|")
            if words[0] not in BEFORE_LOGIN:
                yield [*words, *["1"] * (abs(arity) - len(words))]


def test_sentinels_and_the_endpoint_run_no_command(access):
    inventory = access.inventory
    (endpoint,) = inventory.endpoints
    sentinel = inventory.sentinels[0]
    doors = {(sentinel.address, sentinel.port): sentinel}
    doors |= {endpoint.reach(purpose): inventory.data_nodes[0] for purpose in ("write", "read")}
    for (host, port), node in doors.items():
        commands = list(commands_of(access, node))
        assert len(commands) > 50
        with redis.Redis(host, port, protocol=2, socket_timeout=30, retry=Retry(NoBackoff(), 0)) as client:
            for command in commands:
                with pytest.raises(redis.RedisError, match=r"Authentication required|unauthenticated multibulk length"):
                    client.execute_command(*command)


def test_the_backup_agent_only_shows_its_metrics_and_serves_few_connections_at_once(stack, access):
    address = (access.inventory.network.address(AGENT_OCTET), AGENT_METRICS_PORT)
    url = "http://{}:{}/backup".format(*address)
    direct = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with direct.open(url, timeout=30) as answer:
        shown = answer.read().decode()
    assert all(line.startswith("redis_backup_") for line in shown.splitlines())
    assert not [user for user in access.credentials.passwords if access.credentials.password(user) in shown]
    with pytest.raises(urllib.error.HTTPError, match="501"):
        direct.open(url, data=b"", timeout=30)

    connections = [socket.create_connection(address, 30) for _ in range(60)]
    try:
        threads = stack.container("backup-agent").exec_run(["sh", "-c", "ls -d /proc/[0-9]*/task/* | wc -l"]).output
    finally:
        for connection in connections:
            connection.close()
    assert int(threads) < 50
