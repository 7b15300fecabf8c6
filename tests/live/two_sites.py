"""A stack and its standby in one Pulumi backend, each on a Docker engine in a network namespace of its own."""

import json
import subprocess
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from tests.live.docker_hosts import ADDRESSES, ENVIRONMENT, HOSTS, Machines, three_hosts
from tests.live.harness import Result, Stack, build_image, fresh_name, run
from tests.waiting import wait_until
from topologies.health.observation import observe
from topologies.servers.node_connections import node_client

COMMON = {"tls": "required", "engine": {"version": "8.8"}, "users": {"reader": "~* +@read +@connection"}}
SOURCE = {
    **COMMON,
    "topology": "sentinel",
    "sentinel": {"down_after_seconds": 3, "failover_timeout_seconds": 6},
    "endpoint": {},
    "network": {"address": ADDRESSES["a"]},
}
STANDBY = {**COMMON, "topology": "standalone", "network": {"address": ADDRESSES["b"]}}
IMAGES = {"redis-8.8": "node:redis-8.8", "endpoint": "endpoint:1", "client": "client:1"}
HANG_SECONDS = 90


@dataclass
class Sites:
    """`source` is on host a, number 1; `standby` on host b, number 2."""

    machines: Machines
    source: Stack
    standby: Stack

    def declare_standby(self, **fields) -> None:
        self.standby.write_spec({**STANDBY, "standby_of": {"stack": self.source.name}, **fields})

    def docker(self, stack: Stack, verb: str, node: str, *words: str) -> str:
        return self.machines.docker("a" if stack is self.source else "b", verb, f"redis-{stack.name}-{node}", *words)

    def script_at_standby(self, name: str, *arguments: str) -> Result:
        """Run a command on the standby's own host."""
        command = [sys.executable, f"scripts/{name}.py", "--stack", self.standby.name, *arguments]
        return run(["nsenter", f"--net=/run/netns/rt{ENVIRONMENT}-h2", *command], self.standby.env)

    def wait_in_sync(self) -> None:
        """Until both are healthy, and every node has what the primary has at that moment."""
        accesses = [stack.access() for stack in (self.source, self.standby)]
        for stack, access in zip((self.source, self.standby), accesses, strict=True):
            stack.wait_healthy(access, HANG_SECONDS)

        def links():
            return [node.replication for access in accesses for node in observe(access).nodes if node.replication]

        (goal,) = [link for link in links() if link.role == "primary"]

        def behind():
            return ", ".join(str(one) for one in links() if one.replication_id != goal.replication_id or one.offset < goal.offset)

        wait_until("both sites in sync", behind, HANG_SECONDS)

    def full_copies(self) -> int:
        """How many the nodes of both sites have sent since their start."""
        accesses = [stack.access() for stack in (self.source, self.standby)]
        return sum(ask(access, node.name, "INFO")["sync_full"] for access in accesses for node in access.inventory.data_nodes)

    @contextmanager
    def cut_link(self) -> Iterator[None]:
        """The sites do not reach each other; this machine reaches both."""
        rules = [("FORWARD", direction, ADDRESSES["a"], "-j", "DROP") for direction in ("-s", "-d")]
        for rule in rules:
            _on_standby_host("iptables", "-I", *rule)
        try:
            yield
        finally:
            for rule in rules:
                _on_standby_host("iptables", "-D", *rule)

    @contextmanager
    def slow_link(self, kilobits: int) -> Iterator[None]:
        """Limits what the standby's host receives."""
        device = ("dev", f"rt{ENVIRONMENT}-vh2", "root")
        limit = ("tbf", "rate", f"{kilobits}kbit", "burst", "32kbit", "latency", "50ms")
        subprocess.run(["tc", "qdisc", "add", *device, *limit], check=True)
        try:
            yield
        finally:
            subprocess.run(["tc", "qdisc", "del", *device], check=True)


def _on_standby_host(*command: str) -> None:
    subprocess.run(["ip", "netns", "exec", f"rt{ENVIRONMENT}-h2", *command], check=True)


def ask(access, node: str, *command, user: str = "admin"):
    with node_client(access, access.inventory.node(node), user, decode_responses=True) as client:
        return client.execute_command(*command)


def promote(stack: Stack, *options: str) -> dict:
    return json.loads(stack.script("promote", "--json", *options).ok().output)


def declare_sites(machines: Machines, folder: Path, name: str) -> Sites:
    def stack(name: str, host: str) -> Stack:
        env = {**machines.environment, "DOCKER_HOST": HOSTS[host]["docker"], "XDG_STATE_HOME": str(folder / "user")}
        return Stack(name, folder, folder / f"{name}.yaml", extra_env=env)

    return Sites(machines, stack(name, "a"), stack(f"{name}-dr", "b"))


def prepare_sites(sites: Sites) -> None:
    archive = sites.source.folder / "images.tar"
    for name in IMAGES:
        build_image(name)
    subprocess.run(["docker", "save", "-o", archive, *(f"redis-topologies/{image}" for image in IMAGES.values())], check=True)
    for host in "ab":
        sites.machines.docker(host, "load", "-i", str(archive))
    archive.unlink()
    sites.source.write_spec(SOURCE)
    sites.declare_standby()
    sites.source.prepare()
    sites.standby.prepare()


@contextmanager
def two_sites(folder: Path) -> Iterator[Sites]:
    """Both are up. They are removed with their hosts."""
    with three_hosts(folder / "hosts", 2) as machines:
        sites = declare_sites(machines, folder, fresh_name("site"))
        try:
            prepare_sites(sites)
            sites.source.script("up").ok()
            sites.standby.script("up").ok()
            yield sites
        finally:
            for stack in (sites.source, sites.standby):
                stack.stack_file.unlink(missing_ok=True)
