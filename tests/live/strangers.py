"""A server without any password of a test's own stack, in that stack's network."""

from collections.abc import Iterator
from contextlib import contextmanager

from docker.models.containers import Container

from tests.live.harness import Stack, engine
from tests.waiting import wait_until
from topologies.docker.containers import owned_objects
from topologies.docker.images.server_command import FIND_CLIENT, FIND_SERVER
from topologies.plan.config_files import BUS_FILE, CONFIG
from topologies.security.bus_certificate import bus_certificate
from topologies.servers.node_connections import Fleet
from topologies.servers.replies import SLOT_COUNT, cluster_nodes, text
from topologies.stack.inventory import Access

WITH_TLS = "--tls-cluster yes --tls-cert-file own.pem --tls-key-file own.pem --tls-ca-cert-file trusted.pem"
SCRIPT = f"""
cd /tmp && printf %s "$OWN" > own.pem && printf %s "$TRUSTED" > trusted.pem
exec $({FIND_SERVER}) --cluster-enabled yes --cluster-port 16379 --cluster-node-timeout 3000 --save '' $OPTIONS
"""


def bus_file(stack: Stack) -> str:
    """The certificate and the key with which the nodes of a cluster without `tls` know each other."""
    return stack.container("node-1-1").exec_run(["cat", f"{CONFIG}/{BUS_FILE}"]).output.decode()


def certificates_in(file: str) -> str:
    """Without the key: what everybody sees who connects."""
    return file.partition("-----BEGIN PRIVATE KEY")[0]


def ask(server: Container, words: str) -> str:
    return server.exec_run(["sh", "-c", f"$({FIND_CLIENT}) {words}"]).output.decode().strip()


@contextmanager
def stranger(access: Access, own: str, trusted: str) -> Iterator[Container]:
    """It claims all slots, with a higher epoch than any node has. Its bus has TLS if it has a certificate."""
    inventory = access.inventory
    server = engine().containers.run(
        inventory.engine.image,
        [SCRIPT],
        entrypoint=["sh", "-c"],
        environment={"OWN": own, "TRUSTED": trusted, "OPTIONS": WITH_TLS if own else ""},
        network=inventory.network.name,
        labels=owned_objects.labels("stranger", inventory.stack),
        detach=True,
    )
    try:
        wait_until("the stranger", lambda: "" if ask(server, "PING") == "PONG" else server.logs().decode(), 60)
        assert ask(server, "CLUSTER SET-CONFIG-EPOCH 1000") == "OK"
        assert ask(server, f"CLUSTER ADDSLOTSRANGE 0 {SLOT_COUNT - 1}") == "OK"
        yield server
    finally:
        server.remove(force=True, v=True)


def is_let_in(access: Access, own: str = "", trusted: str = "") -> bool:
    """Whether any node answers a stranger's CLUSTER MEET, or lists the stranger afterwards."""
    nodes = access.inventory.data_nodes
    with stranger(access, own, trusted) as server:
        for node in nodes:
            assert ask(server, f"CLUSTER MEET {node.address} {node.port} {node.bus_port}") == "OK"
        wait_until("the end of its handshakes", lambda: "running" if "handshake" in ask(server, "CLUSTER NODES") else "", 60)
        if len(ask(server, "CLUSTER NODES").splitlines()) > 1:
            return True
        with Fleet(access) as fleet:
            views = [cluster_nodes(text(link.ask("CLUSTER", "NODES"))) for link in fleet.links.values()]
    return any(len(view) != len(nodes) for view in views)


def assert_bus_is_closed(stack: Stack) -> None:
    """Neither without TLS, nor with a certificate of its own that has the same name as the real one."""
    access = stack.access()
    assert not is_let_in(access)
    assert not is_let_in(access, bus_certificate(None, {})["file"], certificates_in(bus_file(stack)))
