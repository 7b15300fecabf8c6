"""A cluster of bare servers in one container, for tests of what moves keys: up within seconds, without Pulumi."""

from collections.abc import Iterator
from contextlib import contextmanager

from tests.live.harness import build_image
from tests.unit.observations import inventory_of
from tests.waiting import wait_until
from topologies.docker.containers import owned_objects
from topologies.docker.engine.docker_client import docker_client
from topologies.errors import ToolkitError
from topologies.servers.node_connections import Fleet, identity
from topologies.servers.replies import SLOT_COUNT
from topologies.spec.host_names import LOCAL_HOST
from topologies.stack.inventory import Access, Credentials

PASSWORD = "for-this-test-only"
PURPOSE = "bare-cluster"
FIRST_PORT = 7001
USERS = ("admin", "app", "replication")


def settings(port: int, name: str, stack: str, parameters: str) -> str:
    users = "\n".join(f"user {user} on >{PASSWORD} ~* &* +@all" for user in USERS)
    return f"""port {port}
cluster-enabled yes
cluster-config-file nodes-{port}.conf
cluster-node-timeout 5000
save ""
protected-mode no
dbfilename dump-{port}.rdb
appenddirname appendonly-{port}
dir /tmp
proc-title-template "{{title}} {identity(stack, name)}"
masteruser replication
masterauth {PASSWORD}
user default off
{users}
{parameters}
"""


@contextmanager
def bare_cluster(parameters: str, version: str = "9.1", engine: str = "valkey", image: str = "") -> Iterator[Access]:
    """Three primaries without replicas, formed; `parameters` are lines of their configuration."""
    build_image(f"{engine}-{version}")
    inventory = inventory_of("cluster", shards=3, replicas=0, engine={"name": engine, "version": version})
    ports = {node.name: FIRST_PORT + number for number, node in enumerate(inventory.data_nodes)}
    lines = []
    for name, port in ports.items():
        text = settings(port, name, inventory.stack, parameters)
        lines.append(f"cat > /tmp/{port}.conf <<'END'\n{text}END\n{engine}-server /tmp/{port}.conf &")
    client = docker_client(LOCAL_HOST)
    container = client.containers.run(
        image or f"redis-topologies/node:{engine}-{version}",
        ["sh", "-c", "\n".join((*lines, "wait"))],
        detach=True,
        labels=owned_objects.labels(PURPOSE, inventory.stack),
    )
    try:
        container.reload()
        address = next(iter(container.attrs["NetworkSettings"]["Networks"].values()))["IPAddress"]
        nodes = tuple(
            node.model_copy(update={"address": address, "port": port, "bus_port": port + 10000, "host_port": 0})
            for node in inventory.data_nodes
            for port in [ports[node.name]]
        )
        credentials = Credentials.of(dict.fromkeys(USERS, PASSWORD))
        without_tls = {name: value for name, value in inventory.parameters["data"].items() if not name.startswith("tls-")}
        inventory = inventory.model_copy(update={"nodes": nodes, "parameters": {**inventory.parameters, "data": without_tls}})
        access = Access(inventory=inventory, credentials=credentials)
        form(access)
        yield access
    finally:
        owned_objects.remove_own(client, PURPOSE, inventory.stack)
        client.close()


def form(access: Access) -> None:
    nodes = access.inventory.data_nodes

    with Fleet(access) as fleet:

        def silent() -> str:
            return "; ".join(str(reply) for reply in fleet.each(lambda link: link.ask("PING")).values() if reply != "PONG")

        wait_until("servers", silent, 30)
        for number, node in enumerate(nodes):
            first, end = (SLOT_COUNT * part // len(nodes) for part in (number, number + 1))
            fleet.links[node.name].ask("CLUSTER", "ADDSLOTSRANGE", first, end - 1)
            fleet.links[node.name].ask("CLUSTER", "SET-CONFIG-EPOCH", number + 1)
        for node in nodes:
            for other in nodes:
                if other is not node:
                    fleet.links[node.name].ask("CLUSTER", "MEET", other.address, other.port)

        def not_ok() -> str:
            states = fleet.each(lambda link: str(link.ask("CLUSTER", "INFO")))
            ready = ("cluster_state:ok", f"cluster_known_nodes:{len(nodes)}", f"cluster_slots_ok:{SLOT_COUNT}")
            return ", ".join(
                name
                for name, state in states.items()
                if isinstance(state, ToolkitError) or not all(line in state for line in ready)
            )

        wait_until("a formed cluster", not_ok, 30)
