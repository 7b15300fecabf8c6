"""`status` and an unchanged `up` of a Sentinel stack on three hosts: over SSH, next to TCP with TLS. Needs root."""

import sys
import tempfile
from contextlib import ExitStack, nullcontext
from pathlib import Path

from bench.comparison import Comparison
from tests.live.docker_hosts import HOSTS, three_hosts
from tests.live.harness import Stack, fresh_name, run
from tests.live.ssh_servers import SSH_HOSTS, SshServers

SPEC = {"topology": "sentinel", "tls": "required", "endpoint": {}, "memory": {"maxmemory": "64mb"}}
ROUND_TRIPS = (0, 40)
"""Milliseconds between this machine and each host. The hosts are twice as far from each other."""
TARGET = 1.3


def compare(rounds: int) -> list[Comparison]:
    """Two equal stacks run on the same hosts, and differ only in how their specs reach them."""
    with ExitStack() as held:
        folder = Path(held.enter_context(tempfile.TemporaryDirectory()))
        machines = held.enter_context(three_hosts())
        environment = machines.environment | SshServers(machines, folder / "ssh").environment()
        stacks = []
        for hosts in (SSH_HOSTS, HOSTS):
            name = fresh_name("bench")
            stack = Stack(name, folder, folder / f"{name}.yaml", extra_env=environment)
            stack.write_spec({**SPEC, "hosts": hosts})
            held.callback(stack.stack_file.unlink, missing_ok=True)
            stack.prepare()
            stack.script("hosts", "join").ok()
            stack.script("up").ok()
            stacks.append(stack)
        found = []
        for milliseconds in ROUND_TRIPS:
            with machines.far_away("abc", milliseconds) if milliseconds else nullcontext():
                for command, title, count in (("status", "status", 3 * rounds), ("up", "unchanged up", rounds)):
                    ours, peer = zip(*([_seconds(stack, command) for stack in stacks] for _ in range(count)), strict=True)
                    found.append(Comparison(f"{title} over SSH with {milliseconds} ms, next to TCP", "s", ours, peer, TARGET))
        return found


def _seconds(stack: Stack, command: str) -> float:
    return run([sys.executable, "-m", "topologies.commands", command, "--stack", stack.name], stack.env).ok().seconds
