"""`restore` of a cluster on three Docker hosts, next to the same cluster on one, and next to its rehearsal. Needs root.

The hosts are network namespaces, so they share this machine's CPUs and disk, and their network has no speed limit.
"""

import json
import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator, Mapping
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from bench.comparison import Comparison
from bench.pulumi_stack import ROOT
from tests.live.docker_hosts import HOSTS, three_hosts
from tests.live.harness import Stack, throw_away_stack
from tests.live.ledger import wait_until_durable
from topologies.backup.restore.by_files import OPEN
from topologies.errors import CheckFailed
from topologies.servers.application_client import application_client

KEYS = 1_000_000
VALUE_BYTES = 1000
BATCH = 1000
LONGEST_SECONDS = 600
TIME_TARGET = 1.5
MEMORY_TARGET = 1.2


@dataclass(frozen=True)
class Restore:
    """One run of the command: the seconds until applications may write, and the peak memory of its process."""

    seconds: float
    megabytes: float


def compare(rounds: int, scale: float) -> list[Comparison]:
    """The two stacks run one after the other, because each holds the data twice."""
    keys = round(KEYS * scale)
    spec = {
        "topology": "cluster",
        "tls": "required",
        "memory": {"maxmemory": f"{round(768 * max(scale, 1))}mb"},
        "replication": {"backlog": "16mb"},
        "parameters": {"rdbcompression": "no"},
    }
    with _stack(spec, {}) as stack:
        _back_up(stack, keys)
        on_one = [_restore(stack) for _ in range(rounds)]
    with three_hosts() as machines, _stack({**spec, "hosts": HOSTS}, machines.environment) as stack:
        _back_up(stack, BATCH)
        small = _restore(stack)
        _back_up(stack, keys)
        on_three = [_restore(stack) for _ in range(rounds)]
        rehearsed = [json.loads(stack.script("backup", "rehearse", "--json").ok().output) for _ in range(rounds)]
    seconds = tuple(restore.seconds for restore in on_three)
    promised = tuple(outcome["rto_seconds"] for outcome in rehearsed)
    return [
        Comparison(
            "`restore` until writes on three hosts, next to one host",
            "s",
            seconds,
            tuple(restore.seconds for restore in on_one),
            TIME_TARGET,
        ),
        Comparison(
            f"memory of that command, next to a restore of {BATCH:,} keys",
            "MB",
            tuple(restore.megabytes for restore in on_three),
            (small.megabytes,) * rounds,
            MEMORY_TARGET,
        ),
        Comparison("that restore, next to the time of its rehearsal", "s", seconds, promised, TIME_TARGET),
        Comparison("the rehearsal, next to that restore", "s", promised, seconds, TIME_TARGET),
    ]


@contextmanager
def _stack(spec: Mapping[str, Any], environment: Mapping[str, str]) -> Iterator[Stack]:
    with tempfile.TemporaryDirectory() as folder, throw_away_stack("bench", spec, Path(folder)) as stack:
        stack.extra_env |= environment
        if "hosts" in spec:
            stack.script("hosts", "join").ok()
        stack.script("up").ok()
        yield stack


def _back_up(stack: Stack, keys: int) -> None:
    """Fill the stack with values that cannot be compressed, and make a backup."""
    access = stack.access()
    client: Any = application_client(access, user="admin")
    for first in range(0, keys, BATCH):
        values = os.urandom(BATCH * VALUE_BYTES)
        client.mset({f"{{{first}}}:{n}": values[n * VALUE_BYTES : (n + 1) * VALUE_BYTES] for n in range(BATCH)})
    client.close()
    wait_until_durable(access, LONGEST_SECONDS)
    stack.script("backup", "create", seconds=LONGEST_SECONDS).ok()


def _restore(stack: Stack) -> Restore:
    os.sync()
    command = [sys.executable, "-m", "topologies.commands", "restore", "--accept-loss", "--stack", stack.name]
    began = time.monotonic()
    found = None
    said = ""
    with subprocess.Popen(command, cwd=ROOT, env=stack.env, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as run:
        for line in run.stdout or ():
            said += line
            if line.startswith(OPEN.partition(";")[0]):
                found = Restore(time.monotonic() - began, _peak_megabytes(run.pid))
    if run.returncode or found is None:
        raise CheckFailed(f"`{' '.join(command)}` ended with {run.returncode}: {said[-2000:]}")
    return found


def _peak_megabytes(pid: int) -> float:
    fields = dict(line.split(":", 1) for line in Path(f"/proc/{pid}/status").read_text().splitlines())
    return int(fields["VmHWM"].split()[0]) * 1024 / 1e6
