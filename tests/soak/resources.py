"""What a stack uses after each step, and whether that grows from step to step."""

import contextlib
from collections.abc import Sequence, Set
from pathlib import Path
from statistics import median
from typing import Any, NamedTuple

from docker.errors import NotFound

from tests.live.harness import Stack, engine
from tests.waiting import wait_until
from topologies.backup.docker_objects import agent_container, archive_volume, home_volume, repository_volume
from topologies.backup.point_in_time.follow_nodes import ARCHIVE
from topologies.docker.containers.node_containers import run_script
from topologies.servers.application_client import application_client
from topologies.stack.inventory import Access, Inventory

Usage = dict[str, float]
GROWTH = 1.5
FLOORS = {"memory_mb": 24.0, "agent_mb": 64.0, "files": 40.0, "disk_mb": 32.0, "archive_mb": 600.0, "state_mb": 0.2}
"""Growth below that is no growth: buffers, connections of the moment, files that are rewritten when they have doubled. The
archive keeps what all nodes wrote in the last hour on the agent's volume. Pulumi's state has 0.1 MB, and twice as much when the
steps have added all nodes that they can."""
LEAST_SAMPLES = 9
START_SECONDS = 60.0
TWO_DECIMALS_BELOW = 10
COUNT = "ls /proc/[0-9]*/fd 2>/dev/null | grep -c '^[0-9]'; du -sm {folder} 2>/dev/null | cut -f 1"
"""Processes end and files vanish while they are counted. A folder that cannot be read gives no size, and so fails."""


def usage_of(stack: Stack, access: Access) -> Usage:
    """The most that one node uses of each; what the backup agent and Pulumi's state use."""
    inventory = access.inventory
    nodes = [_use(stack.container(node.name), "/data") for node in inventory.nodes]
    agents = [_use(one, str(ARCHIVE)) for one in stack.containers() if one.name == agent_container(stack.name)]
    state = sum(path.stat().st_size for path in (stack.folder / "state").rglob(f"stacks/**/{stack.name}.json"))
    return {
        "memory_mb": max(use.memory for use in nodes),
        "agent_mb": max((use.memory for use in agents), default=0.0),
        "files": max(use.files for use in (*nodes, *agents)),
        "disk_mb": max(use.disk for use in nodes),
        "archive_mb": max((use.disk for use in agents), default=0.0),
        "state_mb": state / 1e6,
    }


class _Use(NamedTuple):
    """What one container uses: memory and disk in megabytes, and open files."""

    memory: float
    files: float
    disk: float


def _use(container: Any, folder: str) -> _Use:
    """Waits for a container that has just ended: the backup agent does when users or its own code have changed."""
    counted: dict[str, float] = {}

    def missing() -> str:
        counted.update(container.stats(stream=False, one_shot=True)["memory_stats"].get("stats", {}))
        return "" if counted else f"{container.name} does not run"

    wait_until(f"{container.name} to run", missing, START_SECONDS)
    memory = counted["anon" if "anon" in counted else "rss"]  # without files that the kernel caches; rss: with cgroups v1
    files, disk = run_script(container, COUNT.format(folder=folder))[1].split()
    return _Use(memory / 1e6, float(files), float(disk))


def growing(samples: Sequence[Usage]) -> list[str]:
    """What the last third of a run always used much more of than the first third."""
    third = len(samples) // 3
    if len(samples) < LEAST_SAMPLES:
        return []
    found = []
    for name, floor in FLOORS.items():
        first, last = ([one[name] for one in part] for part in (samples[:third], samples[-third:]))
        if min(last) > max(first) * GROWTH and min(last) > max(first) + floor:
            found.append(f"{name} grows: {_shown(median(first))} at the beginning, {_shown(median(last))} at the end")
    return found


def written(usage: Usage) -> str:
    """One line for people."""
    return ", ".join(f"{name} {_shown(value)}" for name, value in usage.items())


def _shown(value: float) -> str:
    return f"{value:,.0f}" if value >= TWO_DECIMALS_BELOW else f"{value:.2f}"


def left_behind(names: Sequence[str], inventory: Inventory, kept: Set[str]) -> list[str]:
    """Docker objects with the stack's name that nobody needs. `kept` outlive a change: backups, data volumes of former nodes."""
    return sorted(set(names) - kept - {node.container for node in inventory.nodes})


def other_keys(access: Access, own: str) -> list[str]:
    """Keys that do not begin with `own`."""
    client: Any = application_client(access, decode_responses=True)
    found = sorted(key for key in client.scan_iter(count=1000) if not key.startswith(own))
    client.close()
    return found


def unfinished(stack: Stack) -> list[str]:
    """Processes and temporary files that commands on the stack have left."""
    mark, found = f"PULUMI_BACKEND_URL={stack.backend}".encode(), []
    for entry in Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if mark in (entry / "environ").read_bytes().split(b"\0"):
                found.append(f"process {(entry / 'cmdline').read_bytes().replace(bytes(1), b' ').decode(errors='replace')[:200]}")
    return found + [str(path) for path in temporary_files(stack).iterdir()]


def temporary_files(stack: Stack) -> Path:
    """Where commands on the stack have their temporary files."""
    folder = stack.folder / "tmp"
    folder.mkdir(exist_ok=True)
    return folder


def outliving(inventory: Inventory) -> set[str]:
    """What may be there from now on."""
    stack = inventory.stack
    backups = {agent_container(stack), home_volume(stack), archive_volume(stack), repository_volume(stack)}
    return {node.volume for node in inventory.nodes} | backups


def container_logs(stack: str) -> dict[str, str]:
    """The last lines of all containers of a stack."""
    found = {}
    for one in engine().containers.list(all=True, filters={"name": f"redis-{stack}-"}, ignore_removed=True):
        with contextlib.suppress(NotFound):  # helpers of a drill remove themselves
            found[str(one.name)] = one.logs(tail=2000, timestamps=True).decode(errors="replace")
    return found
