"""Prepares a stack for a restore: starts all data nodes, and closes them to applications."""

from collections.abc import Callable, Collection
from contextlib import ExitStack
from functools import partial

from topologies.backup.restore.compatibility import serving_primaries
from topologies.backup.restore.damaged_nodes import damaged_nodes, set_files_aside
from topologies.docker.containers.node_containers import Containers
from topologies.docker.engine.docker_client import clients_or_errors
from topologies.errors import HoldsData, Unreachable
from topologies.health.diagnosing.preconditions import require_loadable
from topologies.health.gather import with_volumes
from topologies.health.observing.observation import Observation, observe_stack
from topologies.operations.converge.closed_nodes import FOLDER, close_nodes, open_unchanged_nodes
from topologies.operations.converge.lost_data import refuse_lost_data
from topologies.operations.reshard.journal import no_moves
from topologies.remedies import Remedy
from topologies.servers.closed_for_restore import FILE
from topologies.stack.inventory import Access, NodeEntry
from topologies.util.progress import Report
from topologies.util.waiting import Deadline, wait_until

ANSWER_SECONDS = 30.0
POLL_SECONDS = 0.05


def require_ready(access: Access) -> Observation:
    """Refuse a stack that cannot take data because of its hosts, its disks or its role as a standby. Changes nothing."""
    inventory = access.inventory
    hosts = {name: host for name, host in inventory.declared.hosts.items() if name in inventory.docker_hosts}
    engines = clients_or_errors(hosts) if hosts else {}
    away = [name for name, engine in engines.items() if isinstance(engine, Unreachable)]
    observation = observe_stack(access)
    if inventory.declared.data.folder and not away:
        observation = with_volumes(observation, inventory, [node.name for node in observation.nodes if not node.reachable])
    require_loadable(observation, inventory, away)
    return observation


def start_nodes(access: Access, backup: str, report: Report, *, replace: bool, shard: int | None = None) -> Observation:
    """Start nodes that do not run, for example because an interrupted restore has stopped them, and look at the stack.

    A node that is down could not be closed. Raises Unreachable when one does not answer, or there is no primary.
    Damaged files that keep a shard from starting are moved aside with `replace`, and raise HoldsData without it.
    """
    inventory = access.inventory
    require_ready(access)
    containers = Containers(inventory)
    containers.start(inventory.data_nodes)
    deadline = Deadline("all data nodes", ANSWER_SECONDS, POLL_SECONDS)
    while True:
        observation = observe_stack(access)
        require_loadable(observation, inventory)  # a standby that was stopped shows its role only now
        refuse_lost_data(access, observation, inventory)
        states = [observation.of(node.name) for node in inventory.data_nodes]
        waiting = [f"{one.name}: {one.problem or 'loading'}" for one in states if not one.reachable or one.loading]
        if not waiting and serving_primaries(observation, inventory):
            open_unchanged_nodes(access, containers, observation)
            return observation
        if damaged := damaged_nodes(observation, inventory, shard):
            names = ", ".join(node.name for node in damaged)
            if not replace:
                raise HoldsData(
                    f"{names} cannot start, because data files are damaged; they may hold newer writes than the backup. Nothing "
                    "was changed. To move them aside and restore, add --accept-loss"
                )
            report(f"the damaged files of {names} are moved to /data/damaged-TIME, where you can delete them later")
            set_files_aside(containers, damaged, backup)
            wait_until(f"{names} to start", partial(_first_silent, access, damaged), ANSWER_SECONDS, error=Unreachable)
            deadline.restart()
        if not deadline.pause(reason := "; ".join(waiting) or "it has no primary"):
            raise Unreachable(
                f"stack {inventory.stack} cannot be restored now: ",
                reason,
                ". Nothing was changed",
                Remedy.UP(inventory.stack, then="this command again"),
            )


def start_stopped_nodes(access: Access, containers: Containers) -> None:
    """Start the nodes that an exchange of files may have left stopped. Raises Unreachable if one of them does not answer.

    Files are exchanged only in closed volumes. Nodes without a container are left to `up`.
    """
    inventory = access.inventory
    is_running = {node: found["State"]["Running"] for node in inventory.nodes if (found := containers.inspect(node))}
    if all(containers.lacks(node, f"{FOLDER}/{FILE}") for node in is_running):
        return
    stopped = [node for node in is_running if not is_running[node]]
    containers.start(stopped)
    wait_until(
        "the nodes that were stopped",
        partial(_first_silent, access, stopped),
        ANSWER_SECONDS,
        error=Unreachable,
        remedy=Remedy.STATUS(inventory.stack),
    )


def _first_silent(access: Access, nodes: Collection[NodeEntry]) -> str | None:
    observation = observe_stack(access)
    return next((problem for node in nodes if (problem := observation.of(node.name).problem)), None)


def close_for_restore(access: Access, nodes: Collection[NodeEntry], backup: str, last_look: Callable[[], None]) -> None:
    """Close nodes as `close_nodes` does; raises Busy while somebody moves slots. No move can begin afterwards."""
    with ExitStack() as lock:
        lock.enter_context(no_moves(access))

        def look() -> None:
            lock.close()  # its key would count as data
            last_look()

        close_nodes(access, Containers(access.inventory), nodes, backup, look)
