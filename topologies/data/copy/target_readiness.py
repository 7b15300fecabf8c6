"""Whether a stack can take a copy right now: its primaries accept writes, and its disks have room for the append-only files."""

from collections import defaultdict
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import partial

from topologies.data.copy.target_shards import TargetShards
from topologies.docker.containers.node_containers import DATA, Containers
from topologies.errors import CheckFailed
from topologies.health.observing.observation import observe_stack
from topologies.remedies import Remedy
from topologies.servers.node_connections import Fleet, Link
from topologies.servers.replies import info_fields
from topologies.servers.server_connection import Refused
from topologies.stack.inventory import Access
from topologies.util.byte_sizes import format_bytes
from topologies.util.waiting import Deadline

WRITE_PROBE = ("FUNCTION", "DELETE", "no-such-library")
"""A write that changes nothing, because no library can have a hyphen in its name."""
PROBE_ACCEPTED = "Library not found"
PATIENCE_SECONDS, POLL_SECONDS = 20.0, 0.5
"""A primary may refuse writes until replicas that were just started are in sync."""


@dataclass(frozen=True)
class Disk:
    """The file system with the data of a node."""

    docker_host: str
    device: str
    free_bytes: int


def require_writable(access: Access, shards: TargetShards) -> None:
    """Raises CheckFailed when a primary refuses writes: without enough replicas, with a full disk, or in a split cluster."""
    deadline = Deadline("primaries to accept writes", PATIENCE_SECONDS, POLL_SECONDS)
    with Fleet(access, [access.inventory.node(name) for name in shards.primaries]) as fleet:
        while True:
            answers = fleet.each(partial(refusal_of, is_cluster=access.inventory.topology == "cluster"))
            refusals = [f"{name} refuses writes: {answer!s}" for name, answer in answers.items() if answer]
            if not refusals:
                return
            if not deadline.pause(refusals[0]):
                raise CheckFailed(f"{refusals[0].rstrip('.')}. Nothing was changed", Remedy.STATUS(access.inventory.stack))


def refusal_of(link: Link, is_cluster: bool) -> str:
    """Why a primary would refuse a key, or nothing. A cluster that is down still accepts the probe, which has no key."""
    if is_cluster and info_fields(str(link.ask("CLUSTER", "INFO")))["cluster_state"] != "ok":
        return "it reports cluster_state:fail"
    (reply,) = link.try_all([WRITE_PROBE])
    return str(reply) if isinstance(reply, Refused) and PROBE_ACCEPTED not in str(reply) else ""


def require_disk(access: Access, data_bytes: Mapping[str, float]) -> None:
    """Raises CheckFailed when append-only files would fill a disk; `data_bytes` is what each primary gets."""
    inventory = access.inventory
    if inventory.parameters["data"].get("appendonly") != "yes":
        return
    by_address = {inventory.node(name).address: size for name, size in data_bytes.items()}
    needed = dict(data_bytes)
    for node in observe_stack(access).answering:
        if node.replication and node.replication.primary_address in by_address:
            needed[node.name] = by_address[node.replication.primary_address]
    with ThreadPoolExecutor() as pool:
        disks = dict(zip(needed, pool.map(partial(_read_disk, Containers(inventory)), needed), strict=True))
    if problem := disk_problem(needed, disks):
        raise CheckFailed(f"{problem}. Nothing was changed; free disk space there")


def _read_disk(containers: Containers, name: str) -> Disk:
    node = containers.inventory.node(name)
    device, free_blocks, block_bytes = containers.run(node, f"stat -c %d {DATA} && stat -f -c '%a %S' {DATA}").split()
    return Disk(node.docker_host, device, int(free_blocks) * int(block_bytes))


def disk_problem(needed: Mapping[str, float], disks: Mapping[str, Disk]) -> str | None:
    """Why a disk is too small for the bytes that its nodes need together; None when all fit. Pure."""
    sharing = defaultdict(list)
    for name, disk in disks.items():
        sharing[disk.docker_host, disk.device].append(name)
    for names in sharing.values():
        size, free = sum(needed[name] for name in names), disks[names[0]].free_bytes
        if size > free:
            return f"the disk of {', '.join(names)} has {format_bytes(free)} free, and the data needs about {format_bytes(size)}"
    return None
