"""Finds and saves the changes that servers have only in memory."""

import shlex
import threading
from collections.abc import Collection, Mapping
from typing import Any

from topologies.docker.containers.node_containers import Containers, run_script
from topologies.errors import ToolkitError
from topologies.health.observing.missing_files import with_missing_files
from topologies.health.observing.observation import Observation, observe_fleet
from topologies.operations.saving import save_anew, save_snapshot
from topologies.servers.node_connections import Fleet, Link
from topologies.stack.inventory import Inventory, NodeEntry

_KEYS_IN_MEMORY_ALONE = """(
[ "$(sed -n 's/^appendonly //p' /data/server.conf 2>/dev/null | tail -n 1)" != yes ] || exit 0
cat /proc/[0-9]*/comm 2>/dev/null | grep -q 'server$' || exit 0
. "$config/node.env"; shared=${config%/*}/$KIND; . "$scripts/common.sh"
case $(me INFO keyspace) in
    *db[0-9]*) [ "$(me CONFIG GET save)" != save ] || echo 'has keys in memory alone' ;;
    '# Keyspace'*) ;;
    *) echo 'does not answer, and writes no append-only file' ;;
esac
)"""
"""Runs in the container of a node, with its own passwords. A server that has save points writes a snapshot when it stops."""


def save_changes(fleet: Fleet, inventory: Inventory, observation: Observation, names: Collection[str]) -> Observation:
    """Let those of the nodes `names` write a snapshot that have changes in memory alone; returns how the stack is after that.

    They also save when they stop; but on a full disk that fails, and Docker kills them after the stop timeout. A
    server whose append-only file was switched off by hand also notes that: its next start would load the outdated file. A
    server whose files are gone writes them again, because it would not start without them.
    """
    for node in with_missing_files(observation, inventory, names).nodes:
        if node.missing_files:
            fleet.links[node.name].ensure_ours()
            save_anew(fleet.links[node.name])
    due = [name for name in names if _has_unsaved_changes(observation, name) or _has_left_its_log(observation, inventory, name)]
    if not due:
        return observation

    def save(link: Link) -> None:
        link.ensure_ours()
        if save_snapshot(link) and _has_left_its_log(observation, inventory, link.node.name):
            link.ask("CONFIG", "REWRITE")

    for answer in fleet.each(save, due, seconds=threading.TIMEOUT_MAX / 2).values():  # each fails when it stands still
        if isinstance(answer, ToolkitError):
            raise answer
    return observe_fleet(fleet, inventory)


def _has_left_its_log(observation: Observation, inventory: Inventory, name: str) -> bool:
    state = observation.of(name)
    is_off = state.info is not None and not state.info.persistence.aof_enabled and not state.forgets_at_stop
    return is_off and inventory.parameters["data"]["appendonly"] == "yes"


def _has_unsaved_changes(observation: Observation, name: str) -> bool:
    state = observation.of(name)
    own = state.info.persistence if state.info else None
    return bool(own and own.changes_since_save and not own.aof_enabled and not state.forgets_at_stop)


def may_hide_changes(containers: Containers, node: NodeEntry) -> bool:
    """Whether a data node that answers nobody here may have changes in memory alone: it runs, and no file will have them."""
    found = containers.inspect(node)
    return found is not None and containers.has_run_for_long(node) and bool(containers.run(node, _loss_script(found)))


def loss_without_state(container: Any) -> str | None:
    """What would be lost with a data node of which only Docker's `container` is known; None when its files have everything.

    Raises docker's APIError.
    """
    code, found = run_script(container, _loss_script(container.attrs))
    return found or (None if code == 0 else f"cannot be asked (code {code})")


def _loss_script(container: Mapping[str, Any]) -> str:
    """For the container of a node, by its inspection."""
    start, config, *tls = container["Config"]["Cmd"]
    variables = {"config": config, "scripts": start.rpartition("/")[0], "TLS": "".join(tls)}
    return " ".join(f"{name}={shlex.quote(text)}" for name, text in variables.items()) + f"\n{_KEYS_IN_MEMORY_ALONE}"
