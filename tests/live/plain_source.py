"""A Redis as many have it: one container with a published port, as from a compose file, which knows nothing of the toolkit."""

import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any

import redis
from docker.models.containers import Container

from tests.live.harness import build_image
from tests.waiting import wait_until
from topologies.docker.containers import owned_objects
from topologies.docker.engine.docker_client import docker_client
from topologies.migration.relay import NUMBER
from topologies.spec.host_names import LOCAL_HOST

PURPOSE = "plain-source"
BY_FULL_PATH = ("sh", "-c", 'exec "$(command -v "$0")" "$@"')
"""Else a server does not find its own program for DEBUG CRASH-AND-RECOVER."""
PORT = 6379


@dataclass(frozen=True)
class PlainSource:
    """A running source; `port` is published on the loopback."""

    container: Container
    port: int
    password: str

    @property
    def url(self) -> str:
        return f"redis://127.0.0.1:{self.port}"

    def client(self, **options: Any) -> redis.Redis:
        return redis.Redis(port=self.port, password=self.password or None, **options)

    @contextmanager
    def without_relays(self) -> Iterator[None]:
        """Drop what it sends to the relays that run now: nothing passes, and nobody is told."""
        self.container.reload()
        in_its_network = ["nsenter", "--target", str(self.container.attrs["State"]["Pid"]), "--net", "ip", "route"]
        relays = docker_client(LOCAL_HOST).api.containers(filters={"label": NUMBER})
        addresses = {network["IPAddress"] for relay in relays for network in relay["NetworkSettings"]["Networks"].values()} - {""}
        for address in addresses:
            subprocess.run([*in_its_network, "add", "blackhole", address], check=True)
        try:
            yield
        finally:
            for address in addresses:
                subprocess.run([*in_its_network, "delete", "blackhole", address], check=True)

    def offset(self) -> int:
        """Where its stream of changes ends."""
        with self.client() as client:
            info: Any = client.info("replication")
            return int(info["master_repl_offset"])

    def fill(self, keys: int, size: int = 100) -> None:
        """Make `keys` small keys on the server itself, quickly."""
        script = (
            "for i = tonumber(ARGV[1]), tonumber(ARGV[2]) do redis.call('SET', 'key:' .. i, string.rep('x', ARGV[3]) .. i) end"
        )
        with self.client() as client:
            for start in range(0, keys, 50_000):
                client.eval(script, 0, start, min(keys, start + 50_000) - 1, size)


@contextmanager
def plain_source(*options: str, image: str = "redis-8.0", password: str = "", derived: str = "") -> Iterator[PlainSource]:
    """A server with its defaults and these options, which is removed at the end. `derived` is an image made from `image`."""
    build_image(image)
    engine = docker_client(LOCAL_HOST)
    name = image.partition("-")[0]
    login = ["--requirepass", password] if password else []
    container = engine.containers.run(
        derived or f"redis-topologies/node:{image}",
        [*BY_FULL_PATH, f"{name}-server", "--protected-mode", "no", *login, *options],
        detach=True,
        ports={f"{PORT}/tcp": ("127.0.0.1", 0)},
        labels=owned_objects.labels(PURPOSE, "none"),
    )
    try:
        container.reload()
        source = PlainSource(container, int((container.ports[f"{PORT}/tcp"] or [{}])[0]["HostPort"]), password)

        def silent() -> str:
            try:
                with source.client() as client:
                    return "" if client.ping() else "no answer"
            except redis.RedisError as error:
                return str(error)

        wait_until("the source", silent, 30)
        yield source
    finally:
        container.remove(force=True, v=True)
        engine.close()
