"""Servers as somebody else runs them: plain `redis-server` processes in containers, with nothing of the toolkit."""

import shlex
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass

from tests.live.harness import fresh_name
from tests.waiting import wait_until

IMAGE = "redis-topologies/node:redis-8.0"
PROXY_IMAGE = "redis-topologies/endpoint:1"
SECONDS = 60


def docker(*arguments: str, text: str | None = None) -> str:
    done = subprocess.run(["docker", *arguments], input=text or "", capture_output=True, text=True, timeout=SECONDS, check=False)
    assert done.returncode == 0, f"docker {arguments}: {done.stdout}{done.stderr}"
    return done.stdout.strip()


@dataclass(frozen=True)
class Machine:
    name: str
    ip: str

    def command(self, script: str) -> str:
        """A shell line for this test's machine that runs `script` in the container."""
        return shlex.join(["docker", "exec", self.name, "sh", "-c", script])

    def run(self, script: str) -> str:
        return docker("exec", self.name, "sh", "-c", script)

    def write(self, file: str, text: str) -> None:
        docker("exec", "-i", self.name, "sh", "-c", f"cat > /tmp/{file}", text=text)

    def start_server(self, port: int, *lines: str, sentinel: bool = False) -> None:
        common = [f"port {port}", "dir /tmp", "protected-mode no", "daemonize yes", f"pidfile /tmp/{port}.pid"]
        data = [] if sentinel else ['save ""', f"dbfilename {port}.rdb", "repl-diskless-sync-delay 0"]
        self.write(f"{port}.conf", "\n".join([*common, *data, *lines, ""]))
        self.run(f"redis-server /tmp/{port}.conf" + " --sentinel" * sentinel)

    def wait_for(self, script: str, expected: str) -> None:
        def missing() -> str:
            output = self.run(f"{script} 2>&1 || true")
            return "" if expected in output else output[-300:] or "no output"

        wait_until(f"`{script}` to print {expected}", missing, SECONDS)


class Site:
    def __init__(self, network: str) -> None:
        self._network = network
        self.machines: list[Machine] = []

    def machine(self, image: str = IMAGE) -> Machine:
        name = f"{self._network}-{len(self.machines)}"
        place = ("--name", name, "--network", self._network, "--label", f"plain-servers={self._network}")
        docker("run", "-d", "--rm", "--init", "--no-healthcheck", *place, "--entrypoint", "sleep", image, "900")
        machine = Machine(name, docker("inspect", "-f", "{{range .NetworkSettings.Networks}}{{.IPAddress}}{{end}}", name))
        self.machines.append(machine)
        return machine


@contextmanager
def plain_site() -> Iterator[Site]:
    network = fresh_name("plain")
    docker("network", "create", network)
    try:
        yield Site(network)
    finally:
        if containers := docker("ps", "-aq", "--filter", f"label=plain-servers={network}").split():
            docker("rm", "-fv", *containers)
        docker("network", "rm", network)


def sentinel_setup(site: Site) -> tuple[Machine, Machine, Machine]:
    """A primary, its replica and one sentinel, which watches `main`."""
    primary, replica, sentinel = site.machine(), site.machine(), site.machine()
    primary.start_server(6379)
    replica.start_server(6379, f"replicaof {primary.ip} 6379")
    primary.wait_for("redis-cli info replication", "state=online")
    watch = (f"sentinel monitor main {primary.ip} 6379 1", "sentinel down-after-milliseconds main 2000")
    sentinel.start_server(26379, *watch, sentinel=True)
    sentinel.wait_for("redis-cli -p 26379 sentinel replicas main", "master-link-status\nok")
    return primary, replica, sentinel


def cluster_setup(site: Site) -> Machine:
    """The primaries 7000, 7001 and 7002, and 7003 as the replica of the first."""
    machine = site.machine()
    for port in range(7000, 7004):
        machine.start_server(port, "cluster-enabled yes", f"cluster-config-file {port}.nodes", "cluster-node-timeout 2000")
    machine.wait_for("redis-cli -p 7003 ping", "PONG")
    machine.run(f"redis-cli --cluster create {machine.ip}:7000 {machine.ip}:7001 {machine.ip}:7002 --cluster-yes")
    first = machine.run("redis-cli -p 7000 cluster myid")
    machine.run(f"redis-cli --cluster add-node {machine.ip}:7003 {machine.ip}:7000 --cluster-slave --cluster-master-id {first}")
    machine.wait_for("redis-cli -p 7000 info replication", "state=online")
    for port in range(7000, 7004):
        machine.wait_for(f"redis-cli -p {port} cluster info", "cluster_state:ok")
        machine.wait_for(f"redis-cli -p {port} cluster nodes", "slave")
    return machine


def proxy_to(site: Site, server: Machine, port: int) -> Machine:
    """HAProxy on port 6379."""
    proxy = site.machine(PROXY_IMAGE)
    timeouts = "  timeout connect 1s\n  timeout client 1m\n  timeout server 1m\n"
    proxy.write("haproxy.cfg", f"listen redis\n  mode tcp\n  bind :6379\n{timeouts}  server one {server.ip}:{port}\n")
    proxy.run("PATH=$PATH:/usr/sbin haproxy -D -f /tmp/haproxy.cfg")
    return proxy
