"""Docker hosts for tests, usually three: engines in network namespaces of this machine, with certificates."""

import json
import os
import shutil
import signal
import subprocess
import tempfile
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import Any

import pytest

from tests.live.delay_line import delay_line
from tests.live.harness import ROOT, Stack, throw_away_stack, worker_number
from topologies.docker.engine.docker_context import DEFAULT_ADDRESS
from topologies.drills.definition import find

SCRIPT = ROOT / "tests/live/three_hosts.sh"
NAMES = {"container": "{{.Names}}", "volume": "{{.Name}}"}
ENVIRONMENT = int(os.environ.get("THREE_HOSTS", "0")) + worker_number()[0]
"""Each test process has hosts of its own; a second run on the same machine needs a higher THREE_HOSTS."""
ADDRESSES = {name: f"10.99.{ENVIRONMENT}.1{number}" for number, name in enumerate("abcd", start=1)}
FOUR_HOSTS = {name: {"docker": f"tcp://{address}:2376", "address": address} for name, address in ADDRESSES.items()}
HOSTS = {name: FOUR_HOSTS[name] for name in "abc"}
SPEC = {
    "topology": "cluster",
    "tls": "required",
    "hosts": HOSTS,
    "memory": {"maxmemory": "64mb"},
    "replication": {"backlog": "8mb"},
    "cluster": {"node_timeout_seconds": 2},
    "healing": {"spread": False},  # these tests look at the layout that a failover has left
}
ZONES = {"a": "rack-1", "b": "rack-1", "c": "rack-2", "d": "rack-3"}
SPEC_WITH_ZONES = {**SPEC, "hosts": {name: {**host, "zone": ZONES[name]} for name, host in FOUR_HOSTS.items()}}
FAILOVER_SECONDS = 20
MOST_LOST = 20
"""Allowed loss of acknowledged writes when a primary's host dies: a few milliseconds of replication lag."""


def number_of(host: str) -> int:
    return list(ADDRESSES).index(host) + 1


class Machines:
    """The hosts, by numbers from 1. Those in `docker_28` run that version in place of this machine's."""

    def __init__(self, folder: Path, count: int = len(HOSTS), docker_28: str = "") -> None:
        self.folder = folder
        self.hosts = list(ADDRESSES)[:count]
        self._count = count
        self._docker_28 = " ".join(str(number_of(host)) for host in docker_28)

    @property
    def environment(self) -> dict[str, str]:
        """Environment variables with which Docker clients reach both the TLS engines and the local one."""
        local = os.environ.get("DOCKER_HOST", DEFAULT_ADDRESS)
        folder = self.folder / "certs"
        # The machine's REQUESTS_CA_BUNDLE would override the CA in DOCKER_CERT_PATH.
        authorities = {"REQUESTS_CA_BUNDLE": str(folder / "ca.pem")}
        return {"DOCKER_CERT_PATH": str(folder), "DOCKER_TLS_VERIFY": "1", "DOCKER_HOST": local, **authorities}

    def tell(self, *words: str) -> None:
        env = {**os.environ, "HOSTS_COUNT": str(self._count), "THREE_HOSTS": str(ENVIRONMENT), "DOCKER_28": self._docker_28}
        subprocess.run(["bash", str(SCRIPT), *words, str(self.folder)], check=True, stdin=subprocess.DEVNULL, env=env)

    @contextmanager
    def far_away(self, hosts: str, milliseconds: float) -> Iterator[None]:
        """Each of `hosts` adds so much to the round trip of all that it sends and receives, also after a restart."""
        shared = f"rt{ENVIRONMENT}-hosts"
        with ExitStack() as undo:
            for number in map(number_of, hosts):
                bridge, link = f"rt{ENVIRONMENT}-far{number}", f"rt{ENVIRONMENT}-vh{number}"
                _run("ip", "link", "add", bridge, "up", "type", "bridge")
                undo.callback(_run, "ip", "link", "del", bridge)
                rule = ("FORWARD", "-i", bridge, "-o", bridge, "-j", "ACCEPT")
                _run("iptables", "-I", *rule)
                undo.callback(_run, "iptables", "-D", *rule)
                undo.enter_context(delay_line({f"{bridge}a": shared, f"{bridge}b": bridge}, milliseconds / 2000))
                _run("ip", "link", "set", link, "master", bridge)
                undo.callback(_run, "ip", "link", "set", link, "master", shared)
            yield

    def reload(self, host: str, settings: Mapping[str, Any]) -> None:
        """Change an engine's daemon.json, and signal it as `systemctl reload docker` does."""
        folder = self.folder / f"h{number_of(host)}"
        (folder / "daemon.json").write_text(json.dumps({**json.loads((folder / "daemon.json").read_text()), **settings}))
        os.kill(int((folder / "pid").read_text()), signal.SIGHUP)

    def power_options(self, drill: str) -> list[str]:
        """The options with which this drill switches a host off and on; none for a drill that cannot."""
        if not find(drill).traits.uses_power_switch:
            return []
        number = f"$(echo {{host}} | tr {''.join(ADDRESSES)} 1234)"
        commands = {"off": f"{'shut_down' if drill == 'shut-down-host' else 'lose'} {number}", "on": f"restart {number}"}
        script = f"THREE_HOSTS={ENVIRONMENT} bash {SCRIPT}"
        return [f"--power-{switch}={script} {words} {self.folder} >/dev/null 2>&1" for switch, words in commands.items()]

    def names(self, host: str, kind: str, *options: str) -> list[str]:
        """Names of the containers or volumes on a host."""
        return self.docker(host, kind, "ls", *options, "--format", NAMES[kind]).split()

    def docker(self, host: str, *words: str) -> str:
        """The output of a Docker command on a host."""
        command = ["docker", "-H", FOUR_HOSTS[host]["docker"], *words]
        env = {**os.environ, **self.environment}
        return subprocess.run(command, check=True, capture_output=True, text=True, env=env).stdout


def _run(*command: str) -> None:
    subprocess.run(command, check=True)


@contextmanager
def three_hosts(count: int = len(HOSTS), docker_28: str = "") -> Iterator[Machines]:
    """Start `count` Docker hosts without a swarm. Skips the test without root or the necessary programs."""
    if os.geteuid() != 0 or not all(map(shutil.which, ("dockerd", "ip", "iptables", "nsenter", "openssl"))):
        pytest.skip("network namespaces and engines of their own need root, dockerd, ip, iptables, nsenter and openssl")
    folder = Path(tempfile.mkdtemp(prefix="hosts-"))  # pytest's folders can be too long for the engines' sockets
    found = Machines(folder, count, docker_28)
    try:
        found.tell("up")
        yield found
    finally:
        found.tell("down")


@contextmanager
def stack_on(
    machines: Machines, topic: str, folder: Path, config: pytest.Config, spec: Mapping[str, Any] = SPEC
) -> Iterator[Stack]:
    """A stack for these hosts, which is not up yet."""
    with throw_away_stack(topic, spec, folder, config) as made:
        made.extra_env |= machines.environment
        yield made
