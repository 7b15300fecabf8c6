"""Backups next to BGSAVE and a copy, and restores next to the parts that nobody can avoid."""

import os
import re
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from typing import Any

from bench.client_latency import observed
from bench.comparison import Comparison
from topologies.backup.docker_objects import HOME, LOCAL, home_volume, repository_volume
from topologies.backup.job.protocol import Create, Show
from topologies.backup.job.run_job import run_job
from topologies.backup.repository.manifest import Manifest
from topologies.backup.restore.by_files import restore_by_files
from topologies.backup.restore.digest_check import verify_digest
from topologies.backup.stack_backups import StackBackups
from topologies.errors import CheckFailed
from topologies.health.observation import observe
from topologies.hosts.docker_client import docker_client
from topologies.plan.nodes import CLIENT_IMAGE
from topologies.servers.application_client import application_client
from topologies.servers.node_connections import Fleet
from topologies.servers.replies import info_fields, text
from topologies.spec.fields.backup import BackupSettings
from topologies.spec.host_names import LOCAL_HOST
from topologies.stack.inventory import Access, NodeEntry
from topologies.throwaway.stack import throwaway_stack

KEYS = 300_000
VALUE_BYTES = 1000
BATCH = 500
QUIET_SECONDS = 5.0
SAVE_SECONDS = 600
SPEC: dict[str, Any] = {
    "topology": "replication",
    "replicas": 1,
    "memory": {"maxmemory": "768mb"},
    "replication": {"backlog": "16mb"},
    "persistence": {"policy": "aof"},
    "parameters": {"rdbcompression": "no"},
}


@dataclass(frozen=True)
class Measured:
    """A stack with data, and where its backups are."""

    backups: StackBackups
    access: Access
    primary: NodeEntry
    replica: NodeEntry

    def run_beside(self, script: str, *volumes: str) -> str:
        """Run a shell script in a container in the stack's network; a volume of its own is at /out."""
        network = self.access.inventory.network
        mounts = [word for volume in (f"{self.backups.stack}-peer:/out", *volumes) for word in ("--volume", volume)]
        command = [
            "docker", "run", "--rm", "--user", "0:0", "--env", "REDISCLI_AUTH", "--network", network.name,
            "--ip", f"{network.subnet.rpartition('.')[0]}.249", *mounts, CLIENT_IMAGE, "sh", "-c", script,
        ]  # fmt: skip
        environment = {**os.environ, "REDISCLI_AUTH": self.access.credentials.password("backup")}
        return subprocess.run(command, env=environment, check=True, capture_output=True, text=True).stdout.strip()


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
def _stack_with_data() -> Iterator[Measured]:
    with throwaway_stack(SPEC, "bench", "backup") as stack:
        access = stack.access
        client: Any = application_client(access)
        for first in range(0, KEYS, BATCH):
            pipeline = client.pipeline(transaction=False)
            for number in range(first, first + BATCH):
                pipeline.set(f"key:{number:08}", os.urandom(VALUE_BYTES))
            pipeline.execute()
        client.close()
        first_node, second_node = access.inventory.data_nodes
        is_first_primary = observe(access).of(first_node.name).is_primary
        primary, replica = (first_node, second_node) if is_first_primary else (second_node, first_node)
        with backups_of(access) as backups:
            yield Measured(backups, access, primary, replica)


def compare_backup(rounds: int, scale: float) -> list[Comparison]:
    """MB/s of data, and the p99 of clients during a backup next to the time without one."""
    ours, peer, during, without = [], [], [], []
    with _stack_with_data() as stack:
        for _ in range(rounds):
            peer.append(_save_and_copy(stack))
            figures: dict[str, float] = {}
            with observed(stack.access, figures):
                time.sleep(QUIET_SECONDS)
            without.append(figures["p99_ms"])
            with observed(stack.access, figures):
                began = time.monotonic()
                manifest = run_job(stack.backups, Create())
                ours.append(manifest.bytes / 1e6 / (time.monotonic() - began))
            during.append(figures["p99_ms"])
    return [
        Comparison("backup, next to BGSAVE and a copy", "MB/s", tuple(ours), tuple(peer), target=0.5, more_is_better=True),
        Comparison("p99 of clients during a backup, next to the time without", "ms", tuple(during), tuple(without), target=1.5),
    ]


def _save_and_copy(stack: Measured) -> float:
    with Fleet(stack.access, [stack.replica]) as fleet:
        link = fleet.links[stack.replica.name]
        began = time.monotonic()
        link.ask("BGSAVE")
        while info_fields(text(link.ask("INFO", "persistence")))["rdb_bgsave_in_progress"] != "0":
            if time.monotonic() - began > SAVE_SECONDS:
                raise CheckFailed(f"BGSAVE took longer than {SAVE_SECONDS} s")
            time.sleep(0.02)
    copy = "cp /data/dump.rdb /out/copy.rdb && sync /out/copy.rdb && stat -c %s /out/copy.rdb && rm /out/copy.rdb"
    size = int(stack.run_beside(copy, f"{stack.replica.volume}:/data:ro"))
    return size / 1e6 / (time.monotonic() - began)


def compare_restore(rounds: int, scale: float) -> list[Comparison]:
    """Seconds until writes are accepted, next to `restic restore` plus the server's own loading time."""
    ours, peer = [], []
    with _stack_with_data() as stack:
        run_job(stack.backups, Create())
        verify_digest(stack.backups, stack.access.inventory, _newest(stack), lambda _line: None)
        manifest = _newest(stack)
        for _ in range(rounds):
            restic = f"restic --repo {LOCAL} --password-file {HOME}/password --cache-dir {HOME}/cache"
            extract = (
                f"began=$(date +%s%N); {restic} restore --no-lock {manifest.shards[0].snapshot} --target /out/alone >/dev/null "
                "&& echo $(($(date +%s%N) - began)); rm -rf /out/alone"
            )
            volumes = (f"{home_volume(stack.backups.stack)}:{HOME}", f"{repository_volume(stack.backups.stack)}:{LOCAL}:ro")
            extracted_seconds = int(stack.run_beside(extract, *volumes)) / 1e9
            done = restore_by_files(stack.backups, stack.access, manifest, replace=True, open_early=True)
            ours.append(done.open_seconds)
            peer.append(extracted_seconds + _load_seconds(stack.primary))
    return [Comparison("restore until writes, next to restic plus loading", "s", tuple(ours), tuple(peer), target=1.3)]


def _newest(stack: Measured) -> Manifest:
    return run_job(stack.backups, Show("latest"))


def _load_seconds(node: NodeEntry) -> float:
    """How long the server says that it loaded its files at its last start."""
    log = docker_client(LOCAL_HOST).containers.get(node.container).logs(tail=400).decode(errors="replace")
    return float(re.findall(r"DB loaded from .*?: ([0-9.]+) seconds", log)[-1])
