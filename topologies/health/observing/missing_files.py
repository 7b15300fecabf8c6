"""Finds running servers whose data files are gone. They notice nothing, and report success until they restart."""

import logging
from collections.abc import Collection
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace

from topologies.docker.containers.node_containers import DATA, Containers
from topologies.errors import ToolkitError
from topologies.health.observing.observation import NodeState, Observation
from topologies.stack.inventory import Inventory, NodeEntry

LOG_FOLDER = "appendonlydir"
MANIFEST = f"{LOG_FOLDER}/appendonly.aof.manifest"
SNAPSHOT = "dump.rdb"
_AT_ONCE = 8
_LIST_MISSING_PARTS = f"""\
list_missing() {{
    [ -s {MANIFEST} ] || {{ echo {MANIFEST}; return; }}
    while read -r _ name _ _ _ type _; do
        [ "$type" = h ] || [ -e "{LOG_FOLDER}/$name" ] || echo "{LOG_FOLDER}/$name"
    done < {MANIFEST}
}}
cd {DATA} && if [ -n "$(list_missing)" ]; then sleep 0.2; list_missing; fi"""
"""It looks twice, because the end of a rewrite replaces the manifest and deletes the former parts. Type h is such a part."""

log = logging.getLogger(__name__)


def with_missing_files(observation: Observation, inventory: Inventory, names: Collection[str]) -> Observation:
    """Set `missing_files` of these nodes. A node whose Docker engine does not answer is left as it is."""
    containers = Containers(inventory)

    def examine(node: NodeState) -> NodeState:
        if node.name not in names:
            return node
        try:
            return replace(node, missing_files=_missing_files(containers, node))
        except (ToolkitError, OSError) as error:
            log.info("whether %s has its data files is unknown: %s", node.name, error)
            return node

    with ThreadPoolExecutor(_AT_ONCE) as pool:
        return replace(observation, nodes=tuple(pool.map(examine, observation.nodes)))


def _missing_files(containers: Containers, node: NodeState) -> tuple[str, ...]:
    if node.info is None or node.loading or node.closed_for:  # a restore replaces the files
        return ()
    entry = containers.inventory.node(node.name)
    persistence = node.info.persistence
    if not persistence.aof_enabled:
        is_missing = needs_snapshot(node) and containers.lacks(entry, f"{DATA}/{SNAPSHOT}")
        return (SNAPSHOT,) if is_missing and containers.inspect(entry) else ()
    if _is_log_pinned(containers, entry):
        return ()
    missing = tuple(containers.run(entry, _LIST_MISSING_PARTS).split())
    is_first_rewrite = missing == (MANIFEST,) and persistence.rewrite_in_progress
    return () if is_first_rewrite else missing


def needs_snapshot(node: NodeState) -> bool:
    """Whether a server without an append-only file relies on a snapshot that it has written or loaded. Pure."""
    if node.info is None or node.forgets_at_stop or not node.keys:
        return False
    persistence = node.info.persistence
    written = persistence.saves - persistence.save_in_progress - (not persistence.last_save_ok)
    return written > 0 or (node.is_primary and persistence.loaded_keys > 0)  # a replica may load without a file


def _is_log_pinned(containers: Containers, node: NodeEntry) -> bool:
    """Whether the node has linked every part since the folder last changed (topologies/node/pinned_files.sh).

    That proves that they exist, and saves starting a process in the container.
    """
    pinned_at = containers.modified_at(node, f"{DATA}/pinned/{LOG_FOLDER}")
    changed_at = containers.modified_at(node, f"{DATA}/{LOG_FOLDER}")
    return pinned_at is not None and changed_at is not None and pinned_at > changed_at
