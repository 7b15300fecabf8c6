"""Another machine in the Docker host's network segment, which has added routes to containers. It is a network namespace."""

import os
import socket
import subprocess
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from tests.live.harness import fresh_name, worker_number

CONNECT_SECONDS = 2


def ip(words: str) -> None:
    subprocess.run(["ip", *words.split()], check=True)


@dataclass(frozen=True)
class Neighbour:
    """It has a route only to the addresses that a test names."""

    name: str
    address: str
    gateway: str

    def call(self, function: Callable, *arguments):
        """Call a function there. The sockets that it opens stay there, whoever uses them."""

        def there():
            with Path("/run/netns", self.name).open() as namespace:
                os.setns(namespace, os.CLONE_NEWNET)
            return function(*arguments)

        with ThreadPoolExecutor(1) as thread:
            return thread.submit(there).result()

    def reaches(self, address: str, port: int = 6379) -> bool:
        ip(f"-n {self.name} route replace {address}/32 via {self.gateway}")
        try:
            self.call(socket.create_connection, (address, port), CONNECT_SECONDS).close()
        except TimeoutError:
            return False
        return True


@contextmanager
def neighbour() -> Iterator[Neighbour]:
    name, network = fresh_name("lan")[:15], f"10.98.{worker_number()[0]}"
    made = Neighbour(name, address=f"{network}.2", gateway=f"{network}.1")
    ip(f"netns add {name}")
    try:
        ip(f"link add {name} type veth peer name eth0 netns {name}")
        try:
            ip(f"address add {made.gateway}/30 dev {name}")
            ip(f"link set {name} up")
            ip(f"-n {name} address add {made.address}/30 dev eth0")
            ip(f"-n {name} link set eth0 up")
            yield made
        finally:
            ip(f"link delete {name}")  # an open socket would keep the namespace, and with it this address
    finally:
        ip(f"netns delete {name}")
