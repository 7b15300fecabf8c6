"""Brings images to Docker hosts that have no registry for them."""

from collections.abc import Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from topologies.hosts.docker_client import docker_client
from topologies.spec.fields.stack import HostSpec
from topologies.spec.host_names import LOCAL_HOST


def copy_image(name: str, hosts: Mapping[str, HostSpec]) -> Iterator[str]:
    """Copy an image of this environment's engine to those hosts that lack it, all at once; yields their names after that."""
    engine: Any = docker_client(LOCAL_HOST).api
    wanted = engine.inspect_image(name)["Id"]

    def copy(host: str) -> bool:
        """Whether the host lacked it. Clients are not shared between threads."""
        target: Any = docker_client(hosts[host].docker).api
        is_missing = all(image["Id"] != wanted for image in target.images(name))
        if is_missing:
            source: Any = docker_client(LOCAL_HOST).api
            target.load_image(source.get_image(name))
        return is_missing

    with ThreadPoolExecutor(max(1, len(hosts))) as pool:
        names = sorted(hosts)
        yield from (host for host, was_missing in zip(names, pool.map(copy, names), strict=True) if was_missing)
