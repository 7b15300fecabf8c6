"""A stack and its standby in one Pulumi backend, each on a Docker engine in a network namespace of its own."""

import json
import subprocess
import sys
import tempfile
from collections.abc import Iterator, Mapping
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass
from pathlib import Path

import redis

from tests.live.docker_hosts import ADDRESSES, ENVIRONMENT, FOUR_HOSTS, Machines, three_hosts
from tests.live.harness import Result, Stack, build_image, fresh_name, run
from tests.live.ledger import fill, missing_in
from tests.live.receivers import bridge_address
from tests.waiting import wait_until
from topologies.health.observing.observation import observe_stack
from topologies.servers.node_connections import node_client
from topologies.spec.engine_candidates import BUILD_IMAGES

COMMON = {"tls": "required", "engine": {"version": "8.8"}, "users": {"reader": "~* +@read +@connection"}}
SOURCE = {
    **COMMON,
    "topology": "sentinel",
    "sentinel": {"down_after_seconds": 3, "failover_timeout_seconds": 6},
    "network": {"address": ADDRESSES["a"]},
}
STANDBY = {**COMMON, "topology": "standalone", "network": {"address": ADDRESSES["b"]}}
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
        host = stack.access().inventory.node(node).host
        (name,) = (name for name, address in ADDRESSES.items() if address == host)
        return self.machines.docker(name, verb, f"redis-{stack.name}-{node}", *words)

    def crash(self, stack: Stack, node: str, signal: str = "KILL") -> None:
        """Send a signal to the server's process, and wait until a new one answers."""
        access = stack.access()
        before = ask(access, node, "INFO")
        kill = f"(sleep 0.2; kill -{signal} {before['process_id']}) >/dev/null 2>&1 &"  # `exec` must end before its container
        self.docker(stack, "exec", node, "sh", "-c", kill)

        def missing():
            info = observe_stack(access).of(node).info
            if not info and self.docker(stack, "inspect", node, "--format={{.State.Status}}").strip() == "exited":
                self.docker(stack, "start", node)  # Docker does not restart the nodes of every topology
            return "" if info and info.run_id != before["run_id"] else "no new server"

        wait_until(f"the restart of {node}", missing, HANG_SECONDS, 0.5)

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
            return [node.replication for access in accesses for node in observe_stack(access).nodes if node.replication]

        (goal,) = [link for link in links() if link.role == "primary"]

        def behind():
            return ", ".join(str(one) for one in links() if one.replication_id != goal.replication_id or one.offset < goal.offset)

        wait_until("both sites in sync", behind, HANG_SECONDS)

    def kept_files_with(self, stack: Stack, word: str) -> list[str]:
        """The kept snapshots of a stack's first node that contain `word`."""
        return self.docker(stack, "exec", "node-1", "sh", "-c", f"grep -ls {word} /data/kept/*/dump.rdb || :").split()

    def forget_kept_files(self) -> None:
        for stack in (self.source, self.standby):
            for node in stack.access().inventory.data_nodes:
                self.docker(stack, "exec", node.name, "rm", "-rf", "/data/kept")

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


class LocalSites(Sites):
    """Both are on this machine's Docker engine, so there are no `machines`, and the link cannot be cut."""

    def __init__(self, source: Stack, standby: Stack) -> None:
        self.source, self.standby = source, standby

    def docker(self, stack: Stack, verb: str, node: str, *words: str) -> str:
        return run(["docker", verb, f"redis-{stack.name}-{node}", *words], stack.env).ok().output


def _on_standby_host(*command: str) -> None:
    subprocess.run(["ip", "netns", "exec", f"rt{ENVIRONMENT}-h2", *command], check=True)


def ask(access, node: str, *command, user: str = "admin"):
    with node_client(access, access.inventory.node(node), user, decode_responses=True) as client:
        return client.execute_command(*command)


def promote(stack: Stack, *options: str) -> dict:
    return json.loads(stack.script("promote", "--json", *options).ok().output)


def missing_at(stack: Stack, ledger) -> list[str]:
    access = stack.access()
    with node_client(access, access.inventory.node("node-1"), "reader", decode_responses=True) as client:
        return missing_in(client, ledger)


def wait_for_status(stack: Stack, sentence: str) -> None:
    def missing():
        said = " ".join(stack.script("status").text.split())
        return "" if sentence in said else said

    wait_until(f"`status` to say {sentence!r}", missing, HANG_SECONDS)


def assert_follows(sites: Sites, prefix: str) -> None:
    sites.wait_in_sync()
    ledger = fill(sites.source.access(), prefix, 100)
    sites.wait_in_sync()
    assert missing_at(sites.standby, ledger) == []


def is_paused(access, node: str) -> bool:
    """Whether a write hangs there. Replicas accept PUBLISH too, and a pause holds it back."""
    try:
        ask(access, node, "PUBLISH", "probe", "")
    except redis.TimeoutError:
        return True
    return False


def load_images(machines: Machines, host: str, spec: Mapping, *others: str) -> None:
    """Copy the images of a spec, and `others` such as `client`, from this machine's engine."""
    server = f"{spec['engine'].get('name', 'redis')}-{spec['engine']['version']}"
    tags = {server: f"node:{server}"} | {name: f"{name}:1" for name in {*others, *spec.keys() & {"endpoint", "monitoring"}}}
    for name in tags:
        build_image(name)
    with tempfile.TemporaryDirectory() as folder:
        archive = f"{folder}/images.tar"
        subprocess.run(["docker", "save", "-o", archive, *(f"redis-topologies/{tag}" for tag in tags.values())], check=True)
        machines.docker(host, "load", "-i", archive)


@contextmanager
def declared_sites(folder: Path, source: Mapping, standby: Mapping, *images: str) -> Iterator[Sites]:
    """Neither is up yet. They are removed with their hosts."""
    specs = dict.fromkeys(source.get("hosts", "a"), source) | {"b": standby}
    with three_hosts(len(specs)) as machines:

        def stack(name: str, host: str) -> Stack:
            env = {**machines.environment, "DOCKER_HOST": FOUR_HOSTS[host]["docker"], "XDG_STATE_HOME": str(folder / "user")}
            env[BUILD_IMAGES] = "1"  # the hosts reach no registry, and an attempt to pull takes a minute
            return Stack(name, folder, folder / f"{name}.yaml", extra_env=env)

        name = fresh_name("site")
        sites = Sites(machines, stack(name, "a"), stack(f"{name}-dr", "b"))
        try:
            for host, spec in specs.items():
                load_images(machines, host, spec, *images, *(["client"] if "hosts" in spec else []))
            sites.source.write_spec(source)
            sites.declare_standby(**standby)
            sites.source.prepare()
            sites.standby.prepare()
            yield sites
        finally:
            for made in (sites.source, sites.standby):
                made.stack_file.unlink(missing_ok=True)


@contextmanager
def two_sites(folder: Path, source: Mapping, standby: Mapping, *images: str) -> Iterator[Sites]:
    """Both are up."""
    with declared_sites(folder, source, standby, *images) as sites:
        if "hosts" in source:
            sites.source.script("hosts", "join").ok()
        sites.source.script("up").ok()
        sites.standby.script("up").ok()
        yield sites


@contextmanager
def sites_on_one_engine(folder: Path, source: Mapping, standby: Mapping) -> Iterator[Sites]:
    """Both are up on this machine's Docker engine, and reach each other at the address of its default bridge."""
    network = {"address": bridge_address()}
    name = fresh_name("site", lambda name: [name, f"{name}-dr"])
    sites = LocalSites(*(Stack(one, folder, folder / f"{one}.yaml") for one in (name, f"{name}-dr")))
    with ExitStack() as cleanup:
        for stack, spec in ((sites.source, source), (sites.standby, {**standby, "standby_of": {"stack": name}})):
            stack.write_spec({**spec, "network": network, "data": {"on_destroy": "delete"}})
            stack.note()
            cleanup.callback(stack.note_file.unlink)
            cleanup.callback(stack.remove)
            stack.prepare()
            stack.build_image()
            stack.script("up").ok()
        yield sites
