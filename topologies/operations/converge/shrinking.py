"""Makes servers fit a lower container limit, after they have got a lower maxmemory.

A server evicts a few keys at a time beside its clients. It does not give the gaps back to the kernel, and its files would load
the evicted keys again. So it writes its files anew, and restarts if it still takes too much.
"""

from collections.abc import Mapping
from typing import Any

from topologies.docker.containers.node_containers import Containers
from topologies.errors import CheckFailed
from topologies.operations.converge.restart import restart_in_place
from topologies.operations.saving import await_idle, save_snapshot
from topologies.plan.memory import container_limit
from topologies.servers.capacity import TOLERANCE
from topologies.servers.node_connections import Fleet, Link
from topologies.servers.replies import data_memory_bytes, info_fields, text
from topologies.spec.fields.stack import Spec
from topologies.stack.inventory import Access
from topologies.util.byte_sizes import MIB, format_bytes
from topologies.util.progress import Report
from topologies.util.waiting import Deadline

STALL_SECONDS = 60.0
RESTART_REASON = "a lower memory limit"


def shrink_servers(access: Access, report: Report) -> None:
    """Call it before the containers get their declared limit. Raises CheckFailed."""
    inventory, spec = access.inventory, access.inventory.declared
    containers, limit = Containers(inventory), container_limit(spec)
    too_large = {}
    with Fleet(access) as fleet:
        for node in inventory.data_nodes:
            found, link = containers.inspect(node), fleet.links[node.name]
            if found is None or not has_to_shrink(link, found, spec):
                continue
            report(f"{node.name} shrinks to {format_bytes(spec.memory.maxmemory)}, and writes its files anew")
            if inventory.is_cache:
                _await_eviction(link, spec.memory.maxmemory)
            if (spec.uses_aof and not _rewrite(link)) or (spec.uses_rdb and not save_snapshot(link)):
                raise CheckFailed(f"{node.name} cannot write its files (is its disk full?), so it keeps its memory limit")
            link.try_all([("MEMORY", "PURGE")])  # only jemalloc can
            if int(_memory(link)["used_memory_rss"]) * (1 + spec.memory.copy_on_write_headroom) > limit:
                too_large[node.name] = (RESTART_REASON,)
        if too_large:
            restart_in_place(access, fleet, too_large, report)


def has_to_shrink(link: Link, inspection: Mapping[str, Any], spec: Spec) -> bool:
    """Whether a node's container gets a lower limit, and its server has held more than the declared maxmemory."""
    if 0 < inspection["HostConfig"]["Memory"] < container_limit(spec) + MIB:
        return False
    return int(_memory(link)["used_memory_peak"]) > spec.memory.maxmemory * TOLERANCE


def _memory(link: Link) -> dict[str, str]:
    return info_fields(text(link.ask("INFO", "memory")))


def _await_eviction(link: Link, maxmemory: int) -> None:
    deadline, least = Deadline(f"{link.node.name} to evict keys", STALL_SECONDS), None
    while (used := data_memory_bytes(_memory(link))) > maxmemory * TOLERANCE:
        if least is None or used < least:
            least = used
            deadline.restart()
        if not deadline.pause(f"its data takes {format_bytes(used)}"):
            raise CheckFailed(deadline.timeout_message)


def _rewrite(link: Link) -> bool:
    await_idle(link)
    link.try_all([("BGREWRITEAOF",)])  # refused if the server has just begun one, which is as good
    return await_idle(link).rewrite_ok
