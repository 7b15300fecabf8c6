"""What the move of a Compose project costs: GETs through its forwarder, next to a plain server and to one bare HAProxy."""

import csv
import statistics
from collections.abc import Iterator
from contextlib import contextmanager

from bench.comparison import Comparison
from bench.docker_run_cluster import docker
from bench.printed_url import BARE_OCTET, await_listener, bare_haproxy
from bench.throughput import IMAGE, Server
from topologies.compose.forwarder import forwarder
from topologies.compose.project import ComposeProject
from topologies.docker.engine.docker_client import docker_client
from topologies.docker.images.image_recipes import FORWARDER_IMAGE
from topologies.docker.images.provide import provide_image
from topologies.servers.application_client import primary_name
from topologies.spec.host_names import LOCAL_HOST
from topologies.spec.ports_and_subnets import DATA_PORT
from topologies.stack.inventory import Inventory
from topologies.throwaway.stack import throwaway_stack

SPEC = {"topology": "sentinel", "endpoint": {}, "passwordless_login": True}
REQUESTS = {1: 20_000, 24: 60_000}
"""By the number of clients."""
TURNS = 5
"""In one round. The ratio of a single turn varies by more than the tenth that the target allows."""


def compare(rounds: int) -> list[Comparison]:
    """No proxy reaches the plain server, which stands for the former service. So the target is relative to a bare HAProxy."""
    provide_image(docker_client(LOCAL_HOST), FORWARDER_IMAGE)
    with throwaway_stack(SPEC, "bench", "compose") as stack:
        inventory = stack.access.inventory
        primary = inventory.node(primary_name(stack.access))
        plain_server = (IMAGE, "redis-server", "--protected-mode", "no")
        with (
            _running(inventory, BARE_OCTET + 1, *_forwarder_arguments(inventory)) as ours,
            _running(inventory, BARE_OCTET + 2, *plain_server) as plain,
            bare_haproxy(inventory, Server((primary.address, primary.port))) as bare,
        ):
            return [row for clients in REQUESTS for row in _compare(clients, rounds, (ours, plain, bare.address[0]))]


def _compare(clients: int, rounds: int, addresses: tuple[str, str, str]) -> list[Comparison]:
    measured = [_round(clients, addresses) for _ in range(rounds)]
    ours, plain, bare = zip(*measured, strict=True)
    name = f"forwarder, {clients} {'client' if clients == 1 else 'clients'}"
    return [
        Comparison(f"{name}, next to a plain server", "GET/s", ours, plain, more_is_better=True),
        Comparison(f"{name}, next to a bare HAProxy", "GET/s", ours, bare, target=0.9, more_is_better=True),
    ]


def _round(clients: int, addresses: tuple[str, str, str]) -> list[float]:
    turns = [[_gets_per_second(address, clients) for address in addresses] for _ in range(TURNS)]
    return [statistics.mean(rates) for rates in zip(*turns, strict=True)]


def _forwarder_arguments(inventory: Inventory) -> list[str]:
    """What `docker run` needs for the service that `compose` writes."""
    project = ComposeProject((), {"name": "bench", "services": {"redis": {"networks": {}}}})
    service = forwarder(project, "redis", DATA_PORT, inventory, platform="", is_exposed=False)
    options = [f"--volume={mount}" for mount in service["volumes"]]
    options += [f"--tmpfs={folder}" for folder in service["tmpfs"]]
    options += [f"--ulimit={name}={limit}" for name, limit in service["ulimits"].items()]
    command = [word.replace("$$", "$") for word in (*service["entrypoint"], *service["command"])]
    return [*options, f"--user={service['user']}", service["image"], *command]


@contextmanager
def _running(inventory: Inventory, octet: int, *arguments: str) -> Iterator[str]:
    address = inventory.network.address(octet)
    options = ("--label", "redis-topologies-bench=bare", "--network", inventory.network.name, "--ip", address)
    container = docker("run", "-d", *options, *arguments).strip()
    try:
        await_listener(container)
        yield address
    finally:
        docker("rm", "-f", "-v", container)


def _gets_per_second(address: str, clients: int) -> float:
    load = ("redis-benchmark", "-h", address, "-c", str(clients), "-n", str(REQUESTS[clients]), "--csv", "GET", "bench")
    output = docker("run", "--rm", "--network", "host", IMAGE, *load)
    (rate,) = (float(row[1]) for row in csv.reader(output.splitlines()) if row[:1] == ["GET bench"])
    return rate
