"""Switch the append-only file on or off in running servers, so that nothing is lost at any moment of it.

A server that starts with `appendonly yes` and no append-only file starts empty, and one that starts with `no` and an old
snapshot starts with old data. So the switch happens in the running server, which writes the new form of its data from memory, and
only then CONFIG REWRITE notes the new value in the server's own file: until this has been done, topologies/node/role.sh starts a
node with the value noted there (docs/decisions/changes.md).
"""

import time

from topologies.errors import CheckFailed
from topologies.health.observing.parameters import live_values
from topologies.operations.saving import APPEND_ONLY, await_rewritten, switch_log_off, switch_log_on
from topologies.servers.node_connections import Fleet, Link
from topologies.stack.inventory import Inventory
from topologies.util.progress import Report


def switch_append_only(fleet: Fleet, inventory: Inventory, report: Report) -> list[str]:
    """Bring `appendonly` of every data node to what is declared, one node after the other; returns one line for each.

    Raises CheckFailed when a server cannot write its data; then its old form is still whole and in use.
    """
    declared = inventory.parameters.get("data", {}).get(APPEND_ONLY)
    if declared is None:
        return []
    lines = []
    for node in inventory.data_nodes:
        link = fleet.links[node.name]
        link.ensure_ours()
        if live_values(link, [APPEND_ONLY]).get(APPEND_ONLY) == declared:
            _finish_switch(link, declared)
            continue
        began = time.monotonic()
        if declared == "yes":
            switch_log_on(link)
        else:
            switch_log_off(link, inventory)
        lines.append(f"{APPEND_ONLY} {declared} on {node.name}, its data written anew in {time.monotonic() - began:.1f} s")
        report(lines[-1])
    return lines


def _finish_switch(link: Link, declared: str) -> None:
    """An interrupted run may have switched the server, and not noted it: the next start would load what was valid before."""
    if declared == "yes" and not await_rewritten(link).rewrite_ok:
        link.ask("BGREWRITEAOF")
        if not await_rewritten(link).rewrite_ok:
            raise CheckFailed(f"{link.node.name} cannot rewrite its append-only file (is its disk full?)")
    link.ask("CONFIG", "REWRITE")
