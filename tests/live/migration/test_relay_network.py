"""A relay uses host networking only for a source that no container network reaches."""

import socket
from contextlib import ExitStack

import pytest

from tests.live.harness import engine, fresh_name
from tests.live.migration.test_migrate_sources import IMAGE, await_source
from topologies.docker.containers import owned_objects
from topologies.docker.containers.container import ContainerDescription, Port, temporary_container
from topologies.migration.relay import TO_STACK, relay_containers, remove_relays, start_relays
from topologies.migration.relay_routes import COMPOSE_LABEL
from topologies.migration.source_server import Login

pytestmark = pytest.mark.live


@pytest.mark.parametrize("place", ["compose", "docker run", "loopback"])
def test_a_source_on_127_0_0_1_is_followed(place):
    name = fresh_name("route")
    labels = owned_objects.labels("plain-source", name)
    with socket.create_server(("127.0.0.1", 0)) as free:
        port = free.getsockname()[1]
    server = ["redis-server", "--dir", "/tmp", "--protected-mode", "no", "--repl-diskless-sync-delay", "0"]  # noqa: S108
    with ExitStack() as stack:
        if place != "loopback":
            stack.callback(engine().networks.create(name, labels=labels).remove)
            settings = {"command": server, "network": name, "ports": [Port(6379, port)]}
            if place == "compose":
                settings["name"], labels = f"{name}-redis-1", {**labels, COMPOSE_LABEL: "redis"}
        else:
            settings = {"command": [*server, "--bind", "127.0.0.1", "--port", str(port)], "network": "host"}
        stack.enter_context(temporary_container(engine(), ContainerDescription(image=IMAGE, labels=labels, **settings))).start()
        stack.callback(remove_relays, name, TO_STACK)
        [relay] = start_relays(name, TO_STACK, IMAGE, await_source(f"redis://127.0.0.1:{port}", Login()))
        relay.await_copy(lambda *_: None)
        networks = relay_containers(name, TO_STACK)[1].attrs["NetworkSettings"]["Networks"]
        assert set(networks) == ({"host"} if place == "loopback" else {"bridge", name})
