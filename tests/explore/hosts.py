"""Three Docker hosts for a scenario, and what can happen to one of them."""

import contextlib
import fcntl
import subprocess
import tempfile
from collections.abc import Iterator
from pathlib import Path

import docker

from tests.live.docker_hosts import ENVIRONMENT, Machines, number_of, three_hosts


class Hosts:
    """The search reaches each engine through its socket file, and so also sees a host whose cable is pulled."""

    def __init__(self, machines: Machines) -> None:
        self.machines = machines
        self.unplugged: set[str] = set()
        self.dead: set[str] = set()
        self._engines: dict[str, docker.DockerClient] = {}

    def _folder(self, host: str) -> Path:
        return self.machines.folder / f"h{number_of(host)}"

    def engine(self, host: str) -> docker.DockerClient:
        if host not in self._engines:
            self._engines[host] = docker.DockerClient(f"unix://{self._folder(host)}/run/docker.sock")
        return self._engines[host]

    def volumes(self, host: str) -> Path:
        return self._folder(host) / "data" / "volumes"

    def cut_power(self, host: str) -> None:
        if host not in self.dead:
            self.dead.add(host)
            self.machines.tell("lose", str(number_of(host)))

    def unplug(self, host: str) -> None:
        self.unplugged.add(host)
        _set_link(host, "down")

    def bring_back(self) -> None:
        for host in self.unplugged - self.dead:
            _set_link(host, "up")
        self.unplugged.clear()
        for host in sorted(self.dead):
            self.machines.tell("restart", str(number_of(host)))
        self.dead.clear()


def _set_link(host: str, state: str) -> None:
    subprocess.run(["ip", "link", "set", f"rt{ENVIRONMENT}-vh{number_of(host)}", state], check=True)


@contextlib.contextmanager
def started_hosts() -> Iterator[Hosts]:
    """The workers of a search share one set of addresses, so they take turns."""
    with Path(tempfile.gettempdir(), f"explore-hosts-{ENVIRONMENT}.lock").open("w") as lock:
        fcntl.flock(lock, fcntl.LOCK_EX)
        with three_hosts() as machines:
            yield Hosts(machines)
