"""`backup create` and `restore` as users run them, next to BGSAVE, restic and the time that a server takes to load.

Rows named "floor" measure what no implementation with the same guarantees can leave out. Those of a backup run on one CPU, as its
job does for the sake of the clients. The job also yields to them, so times are taken without a client, like those of the peers.
"""

import json
import os
import re
import subprocess
import sys
import time
from collections import defaultdict
from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from functools import cache
from pathlib import Path
from typing import Any

from bench.client_latency import with_p99
from bench.comparison import NEAR_FLOOR, Comparison
from bench.pulumi_stack import ROOT, PulumiStack, pulumi_stack
from bench.usage import Usage, measured, resources, seconds
from topologies.backup.docker_objects import HOME, LOCAL, home_volume, repository_volume
from topologies.backup.repository.restic import HOST
from topologies.backup.restore.by_files import OPEN
from topologies.backup.stack_backups import StackBackups
from topologies.docker.engine.docker_client import docker_client
from topologies.errors import CheckFailed
from topologies.health.observing.observation import observe_stack
from topologies.plan.nodes import CLIENT_IMAGE
from topologies.servers.application_client import application_client
from topologies.servers.node_connections import Fleet
from topologies.servers.replies import info_fields, text
from topologies.spec.fields.backup import BackupSettings
from topologies.spec.host_names import LOCAL_HOST
from topologies.stack.inventory import Access, NodeEntry
from topologies.util.waiting import wait_until

KEYS = 300_000
VALUE_BYTES = 1000
BATCH = 1000
QUIET_SECONDS = 5.0
LONGEST_SECONDS = 600
COMMAND = Path(sys.executable).with_name("redis-topologies")
RESTIC = f"restic --repo {LOCAL} --password-file {HOME}/password --cache-dir {HOME}/cache --quiet"
STORED = "reading the backup from the repository"
"""What `backup create` says when its snapshots are stored."""


@dataclass(frozen=True)
class Run:
    """A command that has ended: its JSON, the seconds until it said what was watched for, and those until each line."""

    result: dict[str, Any]
    until_seconds: float
    lines: dict[str, float]


@dataclass(frozen=True)
class Measured:
    """A stack with data."""

    stack: PulumiStack
    primary: NodeEntry
    replica: NodeEntry

    def command(self, until: str, *words: str, then: Callable[[], object] = lambda: None) -> Run:
        """Run `redis-topologies`. When it says `until`, call `then` and note the time."""
        command, began = [str(COMMAND), *words, "--stack", self.stack.name, "--json"], time.monotonic()
        lines: dict[str, float] = {}
        pipe, said, reached = subprocess.PIPE, "", 0.0
        with subprocess.Popen(command, cwd=ROOT, env=dict(self.stack.environment), stdout=pipe, stderr=pipe, text=True) as run:
            for line in run.stderr or ():
                said += line
                lines[line] = time.monotonic() - began
                if until in line and not reached:
                    then()
                    reached = time.monotonic() - began
            output, _ = run.communicate()
        if run.returncode or not reached:
            raise CheckFailed(f"`{' '.join(command)}` ended with {run.returncode}: {said[-2000:]}")
        return Run(json.loads(output), reached, lines)

    def timed(self, script: str, one_cpu: bool = False) -> float:
        """Seconds of a shell script, without its container's start. It has the repository, the replica's /data and /out."""
        name = self.stack.name
        volumes = (f"{name}-peer:/out", f"{home_volume(name)}:{HOME}", f"{repository_volume(name)}:{LOCAL}")
        mounts = [word for volume in (*volumes, f"{self.replica.volume}:/data:ro") for word in ("--volume", volume)]
        options = [*mounts, *(("--cpuset-cpus", "0") if one_cpu else ())]
        return _timed(CLIENT_IMAGE, options, script, then="rm -rf /out/*")

    def empty_repository(self) -> None:
        """restic stores nothing twice, so each measurement needs this first."""
        self.timed(f"{RESTIC} forget --host plain --host {HOST} --unsafe-allow-remove-all --prune")

    def native_digest_seconds(self) -> float:
        """How long DEBUG DIGEST takes on a plain server that has loaded the replica's snapshot."""
        start = "redis-server --dir /data --save '' --enable-debug-command local --daemonize yes"
        loaded = f"timeout {LONGEST_SECONDS} sh -c 'until redis-cli ping | grep -q PONG; do sleep 0.1; done'"
        image, digest = self.stack.access.inventory.engine.image, "redis-cli -e debug digest"
        return _timed(image, ["--volume", f"{self.replica.volume}:/data:ro"], digest, first=f"{start}; {loaded}")


def _timed(image: str, options: Sequence[str], script: str, first: str = "true", then: str = "true") -> float:
    timing = f"({first}) >&2; began=$(date +%s%N); ({script}) >/dev/null; echo $(($(date +%s%N) - began)); ({then}) >&2"
    command = ["docker", "run", "--rm", "--user", "0:0", "--network", "none", "--entrypoint", "sh", *options, image]
    return int(subprocess.run([*command, "-ec", timing], check=True, capture_output=True, text=True).stdout) / 1e9


@contextmanager
def backups_of(access: Access) -> Iterator[StackBackups]:
    """Backups of a stack, in volumes that are removed at the end."""
    name = access.inventory.stack
    try:
        yield StackBackups(name, BackupSettings(), access)
    finally:
        for volume in (f"{name}-peer", home_volume(name), repository_volume(name)):
            subprocess.run(["docker", "volume", "rm", "--force", volume], check=False, capture_output=True)


@contextmanager
def _stack_with_data(scale: float) -> Iterator[Measured]:
    """Its repository is there already, as for every backup but the first."""
    spec = {
        "topology": "replication",
        "replicas": 1,
        "memory": {"maxmemory": f"{round(768 * max(scale, 1))}mb"},
        "replication": {"backlog": "16mb"},
        "persistence": {"policy": "aof"},
        "parameters": {"rdbcompression": "no"},
    }
    with pulumi_stack("backup", spec) as stack, backups_of(stack.access):
        observation = observe_stack(stack.access)
        replica, primary = sorted(stack.access.inventory.data_nodes, key=lambda node: observation.of(node.name).is_primary)
        made = Measured(stack, primary, replica)
        made.command("shard 1", "backup", "create", "--no-digest")
        _fill(stack.access, round(KEYS * scale))
        yield made


def _fill(access: Access, keys: int) -> None:
    client: Any = application_client(access, user="admin")
    for first in range(0, keys, BATCH):
        values = os.urandom(BATCH * VALUE_BYTES)
        client.mset({f"key:{first + n:08}": values[n * VALUE_BYTES : (n + 1) * VALUE_BYTES] for n in range(BATCH)})
        if first % (10 * BATCH) == 0:
            client.wait(1, 1000)  # a replica that falls behind would begin again
    client.close()


def _settle(access: Access) -> None:
    """Wait until no node copies, saves or rewrites, and the disk has nothing left to write."""
    busy = ("loading", "rdb_bgsave_in_progress", "aof_rewrite_in_progress", "aof_rewrite_scheduled", "master_sync_in_progress")
    with Fleet(access, access.inventory.data_nodes) as fleet:

        def at_work() -> str:
            infos = {name: info_fields(text(link.ask("INFO"))) for name, link in fleet.links.items()}
            return ", ".join(f"{name}: {field}" for name, info in infos.items() for field in busy if info.get(field) == "1")

        wait_until("idle nodes", at_work, LONGEST_SECONDS, 0.05)
    os.sync()


def compare_backup(rounds: int, scale: float) -> list[Comparison]:
    figures, usages = _measure(rounds, scale)
    loaded, quiet = figures["loaded within"], figures["quiet p99"]

    def rate(name: str) -> tuple[float, ...]:
        return tuple(size / took for size, took in zip(figures["megabytes"], figures[name], strict=True))

    stored, copied = rate("stored"), rate("save and copy")
    return [
        Comparison("`backup create`, verified, next to a restore until loaded", "s", seconds(usages["backup"]), loaded, 2.5),
        Comparison("part: storing, next to restic with a file", "s", figures["stored"], figures["restic backup"], NEAR_FLOOR),
        Comparison(
            "part: storing beside a client, next to that alone", "s", figures["stored beside a client"], figures["stored"]
        ),
        Comparison("part: the rest, next to fetching, loading and DEBUG DIGEST", "s", figures["checked"], figures["plain check"]),
        Comparison("floor: restic stores and fetches, a server loads; no digest", "s", figures["backup floor"], loaded),
        Comparison("the same with the server's own DEBUG DIGEST", "s", figures["backup by hand"], loaded),
        Comparison("`backup create` until stored, next to BGSAVE and a copy", "MB/s", stored, copied),
        Comparison("floor: restic stores a file", "MB/s", rate("restic backup"), copied),
        *resources("`backup create`, next to BGSAVE alone", usages["backup"], usages["save"]),
        Comparison("p99 of clients during `backup create`, next to the time without", "ms", figures["backup p99"], quiet, 1.5),
        Comparison("floor: p99 of clients during BGSAVE on the replica", "ms", figures["save p99"], quiet),
    ]


def compare_restore(rounds: int, scale: float) -> list[Comparison]:
    figures, usages = _measure(rounds, scale)
    plain = figures["restic and loading"]
    return [
        Comparison(
            "`restore` until writes, next to restic plus loading", "s", figures["open"], plain, 1.8 if scale <= 1 else 1.3
        ),
        Comparison("floor: these, finding the backup, and restarting a container", "s", figures["restore floor"], plain),
        Comparison(
            "`restore` until open, next to its time until loaded", "s", figures["open within"], figures["loaded within"], 1.3
        ),
        Comparison("`restore` until the replica has its copy", "s", seconds(usages["restore"])),
        *resources("`restore` with the replica's copy, next to restic alone", usages["restore"], usages["restic restore"]),
    ]


@cache
def _measure(rounds: int, scale: float) -> tuple[dict[str, tuple[float, ...]], dict[str, list[Usage]]]:
    """Each round stores all data anew, verifies it, and restores it. Both comparisons share the rounds."""
    figures: dict[str, list[float]] = defaultdict(list)
    usages: dict[str, list[Usage]] = defaultdict(list)
    with _stack_with_data(scale) as stack:
        for _ in range(rounds):
            _save_with_plain_tools(stack, figures, usages)
            _back_up_beside_a_client(stack, figures)
            _back_up_and_restore(stack, figures, usages)
    return {name: tuple(values) for name, values in figures.items()}, usages


def _save_with_plain_tools(stack: Measured, figures: dict[str, list[float]], usages: dict[str, list[Usage]]) -> None:
    access = stack.stack.access
    _settle(access)
    with with_p99(access, figures["quiet p99"]):
        time.sleep(QUIET_SECONDS)
    with with_p99(access, figures["save p99"]), measured(usages["save"]) as save:
        _save(stack)
    copied = stack.timed("cp /data/dump.rdb /out/copy && sync /out/copy")
    figures["save and copy"].append(save.seconds + copied)
    stack.empty_repository()
    store = f"{RESTIC} backup --host plain --compression off /data/dump.rdb"
    figures["restic backup"].append(stack.timed(store, one_cpu=True))
    figures["native digest"].append(stack.native_digest_seconds())


def _save(stack: Measured) -> None:
    with Fleet(stack.stack.access, [stack.replica]) as fleet:
        link = fleet.links[stack.replica.name]
        link.ask("BGSAVE")

        def saving() -> str:
            return "saving" if info_fields(text(link.ask("INFO", "persistence")))["rdb_bgsave_in_progress"] == "1" else ""

        wait_until("the end of BGSAVE", saving, LONGEST_SECONDS, 0.02)


def _back_up_beside_a_client(stack: Measured, figures: dict[str, list[float]]) -> None:
    access = stack.stack.access
    stack.empty_repository()
    _settle(access)
    with with_p99(access, figures["backup p99"]):
        backup = stack.command(STORED, "backup", "create")
    figures["stored beside a client"].append(backup.until_seconds)


def _back_up_and_restore(stack: Measured, figures: dict[str, list[float]], usages: dict[str, list[Usage]]) -> None:
    access = stack.stack.access
    stack.empty_repository()
    _settle(access)
    with measured(usages["backup"]):
        backup = stack.command(STORED, "backup", "create")
    (shard,) = backup.result["shards"]
    figures["megabytes"].append(shard["bytes"] / 1e6)
    figures["stored"].append(backup.until_seconds)
    figures["checked"].append(usages["backup"][-1].seconds - backup.until_seconds)
    _settle(access)
    fetch = f"{RESTIC} restore --no-lock {shard['snapshot']} --target /out"
    with measured(usages["restic restore"]):
        fetched = stack.timed(fetch)
    fetched_on_one_cpu = stack.timed(fetch, one_cpu=True)
    listed = stack.timed(f"{RESTIC} snapshots --no-lock")
    _settle(access)
    with measured(usages["restore"]):
        restore = stack.command(OPEN.partition(";")[0], "restore", "--accept-loss", then=lambda: _write(access))
    steps, loaded = restore.result["seconds"], _load_seconds(stack.primary)
    figures["open"].append(restore.until_seconds)
    figures["open within"].append(steps["open"])
    figures["loaded within"].append(steps["loaded"])
    figures["restic and loading"].append(fetched + loaded)
    figures["restore floor"].append(listed + fetched + _restart_seconds(stack) + loaded)
    figures["plain check"].append(fetched_on_one_cpu + loaded + figures["native digest"][-1])
    figures["backup floor"].append(figures["restic backup"][-1] + fetched_on_one_cpu + loaded)
    figures["backup by hand"].append(figures["backup floor"][-1] + figures["native digest"][-1])


def _write(access: Access) -> None:
    with application_client(access) as client:
        client.set("written", "after the restore")


def _load_seconds(node: NodeEntry) -> float:
    """How long the server says that it loaded its files at its last start."""
    log = docker_client(LOCAL_HOST).containers.get(node.container).logs(tail=400).decode(errors="replace")
    return float(re.findall(r"DB loaded from .*?: ([0-9.]+) seconds", log)[-1])


def _restart_seconds(stack: Measured) -> float:
    """How long Docker takes to kill and start a container that holds nothing."""
    image = stack.stack.access.inventory.engine.image
    container = docker_client(LOCAL_HOST).containers.run(image, ["60"], entrypoint="sleep", init=True, detach=True)
    try:
        began = time.monotonic()
        container.kill()
        container.wait()
        container.start()
        return time.monotonic() - began
    finally:
        container.remove(force=True, v=True)
