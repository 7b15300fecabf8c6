"""Faults of the disk: no power, or no room. They happen to the test disks of a twin, never to the disk of the user's stack."""

import json
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Any

import redis
from docker.errors import DockerException

from topologies.docker.containers.container import ContainerFailed, Mount, run_container
from topologies.drills.faults import disk_agent
from topologies.drills.faults.containers import StackContainers
from topologies.drills.faults.fault import Declaration, Fault, Traits
from topologies.drills.faults.fault_failed import FaultFailed
from topologies.drills.faults.process import ensure_all_running, ensure_running
from topologies.servers.node_connections import node_client
from topologies.stack.inventory import NodeEntry
from topologies.util.byte_sizes import format_bytes

AGENT = Path(disk_agent.__file__)
NOTICE_SECONDS = 10.0
"""A server notices a full disk with its next write; with `everysec` that may be a second later."""


def run_on_disk(containers: StackContainers, node: NodeEntry, command: str) -> Any:
    """The JSON that a command of the disk agent prints on the disk of a node; None if it prints nothing."""
    helper = containers.helper(
        "disk",
        ["python3", "-c", AGENT.read_text(encoding="utf-8"), command],
        capabilities=["DAC_OVERRIDE", *(["SYS_ADMIN"] if command == "cut" else [])],  # the latter stops a file system
        mounts=[Mount(node.volume, str(disk_agent.DATA), writable=True)],
        memory_mib=None,  # the disk's page cache counts against it
    )
    try:
        output = run_container(containers.engines.of(node), helper)
    except ContainerFailed as error:
        raise FaultFailed(f"`{command}` on the disk of {node.name} failed: {str(error)[-300:]}") from None
    except DockerException as error:
        raise FaultFailed(f"no helper can be started on the disk of {node.name}: {error}") from None
    return json.loads(output) if output.strip() else None


class _DiskFault(Fault):
    traits = Traits(needs_test_disks=True)

    def aim(self, chosen: Sequence[NodeEntry]) -> Sequence[NodeEntry]:
        return [node for node in chosen if not node.is_sentinel]


class PowerLoss(_DiskFault):
    """The power of some nodes is cut: the kernel's memory never reaches their disks. It comes back with `heal`."""

    declaration = Declaration("power-loss", kind="power-loss")

    _sizes: Mapping[str, Mapping[str, int]] = {}

    def inject(self) -> str:
        """Freeze the servers first, so that none acknowledges a write after its disk has stopped."""
        self.containers.each(self.targets, lambda node: self.containers.order(node, "pause"))
        sizes = self.containers.each(self.targets, lambda node: run_on_disk(self.containers, node, "cut"))
        self._sizes = dict(zip(self.names, sizes, strict=True))
        self.containers.each(self.targets, lambda node: self.containers.order(node, "kill", "SIGKILL"))
        return f"{', '.join(self.names)} frozen, their disks stopped without a sync, then SIGKILL"

    def evidence(self) -> str:
        def describe(node: NodeEntry) -> str:
            """Mounting the disk replays its journal, as after a power cut."""
            lost = lost_bytes(self._sizes[node.name], run_on_disk(self.containers, node, "sizes"))
            files = ", ".join(f"{size:,} bytes of {name.rpartition('/')[2]}" for name, size in lost.items())
            return f"{node.name} is down, and its disk lost {files or 'no byte, because all had been synced'}"

        self.for_each_target("the end", lambda node: None if self.containers.state(node)["Running"] else "down")
        return "; ".join(self.containers.each(self.targets, describe))

    def heal(self) -> str:
        return ensure_all_running(self.containers, self.targets)


def lost_bytes(before: Mapping[str, int], after: Mapping[str, int]) -> dict[str, int]:
    """By how much each file is shorter than before; a file that is gone lost all."""
    return {name: size - after.get(name, 0) for name, size in sorted(before.items()) if after.get(name, 0) < size}


class FillDisk(_DiskFault):
    """Every free block of the disk is taken."""

    declaration = Declaration("fill-disk", kind="disk")

    _started: Mapping[str, str] = {}

    def inject(self) -> str:
        self._started = {node.name: self.containers.state(node)["StartedAt"] for node in self.targets}
        taken = self.containers.each(self.targets, lambda node: run_on_disk(self.containers, node, "fill"))
        return "; ".join(
            f"the last {format_bytes(size)} of {name}'s disk taken" for name, size in zip(self.names, taken, strict=True)
        )

    def evidence(self) -> str:
        return self.for_each_target("a write error", self._write_error, NOTICE_SECONDS)

    def _write_error(self, node: NodeEntry) -> str | None:
        """With `fsync: always` a server ends itself on a write error; otherwise it refuses writes and says so."""
        state = self.containers.state(node)
        if not state["Running"] or state["Restarting"] or state["StartedAt"] != self._started[node.name]:
            return f"{node.name} ended itself"
        client = node_client(self.access, node, decode_responses=True)
        try:
            info: Any = client.info("persistence")
        except redis.RedisError as error:
            return f"{node.name} answers {error}" if "MISCONF" in str(error) else None
        finally:
            client.close()
        fields = ("aof_last_write_status", "rdb_last_bgsave_status")
        return next((f"{node.name} reports {field}:err" for field in fields if info.get(field) == "err"), None)

    def heal(self) -> str:
        def free(node: NodeEntry) -> None:
            run_on_disk(self.containers, node, "free")
            if self.containers.state(node)["Restarting"]:
                self.containers.order(node, "restart")  # otherwise Docker waits longer and longer before it tries again
            ensure_running(self.containers, node)

        self.containers.each(self.targets, free)
        return f"the disk of {', '.join(self.names)} has room again"
