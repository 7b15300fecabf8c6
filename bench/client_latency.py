"""A reader and writer that run while something else is measured, in their own process: how long do clients wait?

They reach nodes at the addresses that these announce, as applications in the stack's network do, without a proxy in between.
"""

import multiprocessing
import time
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from redis.cluster import ClusterNode

from topologies.servers.application_client import application_client
from topologies.servers.cluster_client import MappedCluster
from topologies.servers.connect import client_options
from topologies.servers.timeouts import Timeouts
from topologies.stack.inventory import Access

PAUSE_SECONDS = 0.001
KEYS = 500
REFRESH_EVERY = 1000
"""MOVED answers after which redis-py reads the whole slot map again. Its default of 5 is too few while many slots move."""
Waits = list[tuple[float, float]]
"""When a request began and how long it took, in seconds."""


def _client(access: Access) -> Any:
    if access.inventory.topology != "cluster":
        return application_client(access)
    cluster_node: Any = ClusterNode
    return MappedCluster(
        startup_nodes=[cluster_node(node.address, node.port) for node in access.inventory.data_nodes],
        reinitialize_steps=REFRESH_EVERY,
        **client_options("app", access.credentials.password("app"), Timeouts(2.0, 5.0), ca=access.inventory.ca),
    )


def _requests(access: Access, ready: Any, stop: Any, out: Any) -> None:
    client = _client(access)
    for number in range(KEYS):
        client.set(f"observer:{number}", number)
    ready.set()
    waits: Waits = []
    number = 0
    while not stop.is_set():
        number += 1
        key = f"observer:{number % KEYS}"
        began = time.perf_counter()
        if number % 2:
            client.set(key, number)
        else:
            client.get(key)
        waits.append((began, time.perf_counter() - began))
        time.sleep(PAUSE_SECONDS)
    out.send(waits)


@contextmanager
def with_p99(access: Access, p99s_ms: list[float]) -> Iterator[None]:
    """Append a client's p99 during the block to `p99s_ms`."""
    context = multiprocessing.get_context("spawn")
    stop, ready, (receive, send) = context.Event(), context.Event(), context.Pipe(duplex=False)
    process = context.Process(target=_requests, args=(access, ready, stop, send), daemon=True)
    process.start()
    if not ready.wait(30):
        raise TimeoutError("the client that observes did not connect within 30 s")
    began = time.perf_counter()
    try:
        yield
    finally:
        stop.set()
        waits: Waits = receive.recv() if receive.poll(10) else []
        process.join(5)
    took = sorted(seconds for at, seconds in waits if at >= began) or [float("nan")]
    p99s_ms.append(round(took[max(0, int(len(took) * 0.99) - 1)] * 1000, 2))
