"""Keeps a background job from starving: with its few CPU shares, it gets next to nothing of an overloaded machine."""

import logging
import threading
from collections.abc import Iterator
from contextlib import closing, contextmanager
from typing import Any

from docker.errors import DockerException

from topologies.docker.containers.node_containers import share_of
from topologies.docker.engine.docker_client import docker_client
from topologies.errors import Unreachable
from topologies.spec.host_names import LOCAL_HOST

LOW_SHARES, NODE_SHARES = 128, 1024
CHECK_SECONDS = 2.0
LEAST_CPU = 0.15
"""Of one CPU. A job that uses less is starving, or waits for something else; then a higher priority costs the nodes little."""

log = logging.getLogger(__name__)


@contextmanager
def raised_when_starving(container: str) -> Iterator[None]:
    """Watch a container, and give it the CPU shares of a node once it gets too little."""
    ended = threading.Event()
    threading.Thread(target=_watch, args=(container, ended), daemon=True).start()
    try:
        yield
    finally:
        ended.set()


def _watch(container: str, ended: threading.Event) -> None:
    before: dict[str, Any] | None = None
    while not ended.wait(CHECK_SECONDS):
        try:
            with closing(docker_client(LOCAL_HOST)) as client:
                now = client.api.stats(container, stream=False, one_shot=True)
                used = share_of({**now, "preread": before["read"], "precpu_stats": before["cpu_stats"]}) if before else None
                before = now
                if used is not None and used < LEAST_CPU and not ended.is_set():
                    client.api.update_container(container, cpu_shares=NODE_SHARES)
                    log.info("%s used %.0f %% of a CPU and gets the priority of a node", container, 100 * used)
                    return
        except (DockerException, Unreachable) as error:  # it has not started yet, or has ended
            log.debug("the CPU use of %s is unknown: %s", container, error)
