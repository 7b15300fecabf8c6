"""Clients

What the stack output `connection` promises, tried as an application would: from the host, and inside the stack's network with
the engine's own client in a container of the same image.
"""

import shlex
import subprocess
import uuid
from collections.abc import Callable, Iterator
from typing import Any, cast

import pytest
import redis
from redis.cluster import ClusterNode, RedisCluster
from redis.sentinel import Sentinel

from topologies.checks.verify import HINT
from topologies.docker.containers import owned_objects
from topologies.docker.containers.container import TEMPORARY, ContainerDescription, run_command
from topologies.docker.engine.api_process import DOCKER_FAILED
from topologies.docker.network.direct_addresses import address_warning
from topologies.errors import Undetermined
from topologies.servers.connect import WITHOUT_STRICT_CHECKS
from topologies.servers.node_connections import endpoint, inside_endpoint
from topologies.stack.inventory import Inventory
from topologies.stack.ownership import THROWAWAY_OWNER
from topologies.verify.test_access import needs_password

CLIENT = "client=$(command -v redis-cli || command -v valkey-cli)"
SECONDS = 30


@pytest.fixture
def key(client: Any) -> Iterator[str]:
    """One key of this test's own, removed afterwards."""
    name = f"verify:{uuid.uuid4().hex}:client"
    yield name
    client.delete(name)


def login(connection: dict[str, Any]) -> dict[str, Any]:
    encryption = {"ssl": True, "ssl_ca_data": connection["ca"], **WITHOUT_STRICT_CHECKS} if "ca" in connection else {}
    return {"username": connection["username"], "password": connection["password"], "decode_responses": True, **encryption}


def host_client(connection: dict[str, Any], topology: str) -> Any:
    """A redis-py client made from the output's `host` part alone."""
    part = connection["host"]
    remap = {tuple(inner.rsplit(":", 1)): tuple(outer.rsplit(":", 1)) for inner, outer in part["address_remap"].items()}

    def mapped(where: tuple[str, int]) -> tuple[str, int]:
        host, port = remap.get((where[0], str(where[1])), where)
        return str(host), int(port)

    if topology == "cluster":
        make = cast(Callable[..., Any], ClusterNode)
        nodes = [make(host, port) for host, port in part["startup_nodes"]]
        return RedisCluster(startup_nodes=nodes, address_remap=mapped, **login(connection))
    if topology == "sentinel":
        found: Any = Sentinel(
            [tuple(where) for where in part["sentinels"]], sentinel_kwargs=login(connection), **login(connection)
        )
        host, port = mapped(found.discover_master(part["service"]))
        return redis.Redis(host=host, port=port, **login(connection))
    if topology == "replication":
        for host, port in part["nodes"]:
            candidate: Any = redis.Redis(host=host, port=port, **login(connection))
            if candidate.execute_command("ROLE")[0] in (b"master", "master"):
                return candidate
        raise AssertionError("no node says that it is primary")
    options = {name: value for name, value in login(connection).items() if name != "ssl"}  # from_url knows it from the URL
    return redis.Redis.from_url(part["url"], **options)


def test_an_application_on_the_host_connects_with_the_output_alone(
    connection: dict[str, Any], inventory: Inventory, key: str
) -> None:
    client = host_client(connection, inventory.topology)
    try:
        assert client.set(key, "from the host")
        assert client.get(key) == "from the host"
    finally:
        client.close()


def inside(inventory: Inventory, password: str, script: str) -> subprocess.CompletedProcess[str]:
    """Run a shell script in a new container in the stack's network; the password goes in by standard input."""
    labels = owned_objects.labels("verify", inventory.stack)
    container = ContainerDescription(
        image=inventory.engine.image, command=["sh", "-s"], labels=labels, network=inventory.network.name
    )
    command = run_command(container, inventory.engine_address(inventory.helper_host))
    text = (
        f"REDISCLI_AUTH={shlex.quote(password)}; VALKEYCLI_AUTH=$REDISCLI_AUTH; export REDISCLI_AUTH VALKEYCLI_AUTH; {CLIENT}\n"
        f"tls='{f'--tls --cacert {TEMPORARY}/ca.crt' if inventory.tls else ''}'\n"
        f"printf '%s' '{inventory.ca}' > {TEMPORARY}/ca.crt\n{script}\n"
    )
    done = subprocess.run(command, input=text, capture_output=True, text=True, timeout=SECONDS, check=False)
    if done.returncode == DOCKER_FAILED:
        raise Undetermined(f"Docker starts no client in the network {inventory.network.name}: {done.stderr}")
    return done


def ask(user: str, host: str, port: int, words: str, cluster: bool = False) -> str:
    return f'"$client" $tls {"-c " if cluster else ""}--no-auth-warning --user {user} -h {host} -p {port} {words}'


def test_an_application_inside_the_network_connects_with_the_output_alone(
    connection: dict[str, Any], inventory: Inventory, key: str
) -> None:
    part, user, is_cluster = connection["inside"], connection["username"], inventory.topology == "cluster"
    if inventory.topology == "sentinel":
        host, port = part["sentinels"][0]
        where = (
            f"where=$({ask(user, host, port, 'SENTINEL get-master-addr-by-name ' + part['service'])}); set -- $where\n"
            f"set -- $1 {inside_endpoint(inventory.data_nodes[0])[1]}\n"  # as `address_remap` says
        )
        first, at = "$1", "$2"
    elif inventory.topology == "replication" or inventory.announces_published_ports:  # redis-cli takes no address map
        question, answer = (f"EXISTS {key}", "0") if is_cluster else ("ROLE", "master")
        probes = "".join(
            f'[ "$({ask(user, host, port, question)} | head -n 1)" = {answer} ] && set -- {host} {port}\n'
            for host, port in part["startup_nodes" if is_cluster else "nodes"]
        )
        where, first, at = probes, "$1", "$2"
    else:
        host, port = part["startup_nodes"][0] if is_cluster else part["url"].rpartition("@")[2].split("/")[0].split(":")
        where, first, at = "", str(host), str(port)
    script = where + "\n".join(
        ask(user, first, cast(int, at), words, is_cluster) for words in (f'SET {key} "from inside"', f"GET {key}")
    )
    result = inside(inventory, connection["password"], script)
    assert result.stdout.splitlines() == ["OK", "from inside"], result.stdout + result.stderr


@needs_password
def test_a_client_inside_the_network_without_a_password_is_refused(inventory: Inventory) -> None:
    node = inventory.nodes[0]
    host, port = inside_endpoint(node)
    result = inside(inventory, "wrong", f'unset REDISCLI_AUTH VALKEYCLI_AUTH; "$client" $tls -h {host} -p {port} GET x')
    assert "NOAUTH" in result.stdout + result.stderr


def test_an_address_that_a_stock_client_cannot_use_here_is_reported(
    inventory: Inventory, record_property: Callable[[str, object], None]
) -> None:
    is_deployed = inventory.owner != THROWAWAY_OWNER  # the advice is to update the stack
    if is_deployed and (warning := address_warning(inventory)):
        record_property(HINT, str(warning))


def test_the_output_names_every_node_for_the_host(connection: dict[str, Any], inventory: Inventory) -> None:
    wanted = {f"{node.address}:{node.port}": "{}:{}".format(*endpoint(node)) for node in inventory.nodes}
    if inventory.announces_published_ports:
        assert not connection["host"]["address_remap"]
    elif inventory.declared.network.publish:
        assert wanted.items() <= connection["host"]["address_remap"].items()


def test_the_output_is_for_the_application_user_alone(connection: dict[str, Any], inventory: Inventory) -> None:
    assert connection["username"] == "app"
    assert connection["network"] == inventory.network.name
