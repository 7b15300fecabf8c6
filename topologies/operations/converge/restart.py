"""Restarts nodes in place, one at a time, to apply parameters that servers read only at startup.

Each run queries the servers for outdated values, so an interrupted run can simply be repeated.
"""

import time
from collections.abc import Callable, Mapping

from topologies.docker.containers.node_containers import Containers
from topologies.errors import CheckFailed
from topologies.health.diagnosing.node_summary import node_health
from topologies.health.observing.observation import Observation
from topologies.health.observing.shards import live_shard_of
from topologies.operations.converge.data_files import save_changes
from topologies.operations.converge.hand_back import hand_back
from topologies.operations.converge.restart_order import data_loss, next_to_stop, unsafe_to_stop
from topologies.operations.converge.wait_until_settled import await_agreement, await_settled
from topologies.operations.switchover import switchover
from topologies.servers.node_connections import Fleet
from topologies.stack.inventory import Access, NodeEntry
from topologies.util.progress import Report


def restart_in_place(
    access: Access,
    fleet: Fleet,
    waiting: Mapping[str, tuple[str, ...]],
    report: Report,
    restart: Callable[[NodeEntry], None] | None = None,
    check_restarted: Callable[[str], None] = lambda _name: None,
) -> list[str]:
    """Restart the nodes of `waiting` (node -> parameters that wait for it); returns one line for each.

    Replicas first, then each primary after a switchover, never before all others are in sync. The primary of a plain
    replication gets its role back. `restart` stands in for `docker restart`. `check_restarted` raises if a node's restart has
    not helped, before the next node is touched.

    Raises CheckFailed when anything goes wrong; nodes that were not restarted yet keep running.
    """
    inventory = access.inventory
    containers = Containers(inventory)
    left, done, switched = dict(waiting), list[str](), list[str]()
    while left:
        name, observation = _await_next(fleet, containers, left, report)
        state = observation.of(name)
        if state.is_primary and inventory.replicas and (state.cluster is None or state.cluster.slots):
            if name in switched:
                raise CheckFailed(f"{name} is primary again after a switchover; {_left_running(left)}")
            switched.append(name)
            _switch_from(access, observation, name, report)
            continue
        entry = inventory.node(name)
        if not inventory.replicas:
            observation = save_changes(fleet, inventory, observation, [name])
        loss = data_loss(observation, inventory, name)
        if loss:
            raise CheckFailed(loss, f"; {_left_running(left)}")
        alone = "" if inventory.replicas else "; it has no replica, so its keys are not served meanwhile"
        report(f"{name} restarts for {', '.join(left[name])}{alone} ({len(waiting) - len(left) + 1} of {len(waiting)})")
        began = time.monotonic()
        (restart or containers.restart)(entry)
        parameters = left.pop(name)
        _await_back(fleet, containers, name, left, report)
        done.append(
            f"{name} has restarted for {', '.join(parameters)}, in sync again {time.monotonic() - began:.1f} s after its stop"
        )
        report(done[-1])
        check_restarted(name)
    if problem := await_agreement(fleet, containers, report):
        raise CheckFailed("all nodes were restarted, but the stack is not as declared: ", problem)
    if inventory.topology == "replication" and switched:
        hand_back(access, switched[0], report)
    return done


def _await_next(
    fleet: Fleet, containers: Containers, left: Mapping[str, tuple[str, ...]], report: Report
) -> tuple[str, Observation]:
    """Wait until the next node is safe to stop. Returns its name and the observation that shows it."""
    inventory = containers.inventory

    def look_for(observation: Observation) -> str | None:
        return unsafe_to_stop(observation, inventory, next_to_stop(observation, inventory, left))

    observation, problem = await_settled(fleet, containers, report, look_for)
    name = next_to_stop(observation, inventory, left)
    if problem:
        raise CheckFailed(f"{name} cannot be restarted now, because ", problem, f"; {_left_running(left)}")
    return name, observation


def _switch_from(access: Access, observation: Observation, name: str, report: Report) -> None:
    inventory = access.inventory
    shard = live_shard_of(observation, inventory, name).number
    done = switchover(access, shard)
    report(f"{done.new} took over shard {shard} from {name} in {done.took_seconds:.2f} s, so that {name} can restart")


def _await_back(fleet: Fleet, containers: Containers, name: str, left: Mapping[str, tuple[str, ...]], report: Report) -> None:
    """Wait until the restarted node is in sync again; the others are checked before the next restart."""
    inventory = containers.inventory

    def problem_of(observation: Observation) -> str | None:
        health = node_health(observation, inventory, name)
        return None if health == "ok" else observation.of(name).problem or f"it is {health}"

    _, problem = await_settled(fleet, containers, report, problem_of)
    if problem is None:
        return
    raise CheckFailed(f"{name} did not come back in sync after its restart: ", problem, f"; {_left_running(left)}")


def _left_running(left: Mapping[str, tuple[str, ...]]) -> str:
    if not left:
        return "no other node was waiting"
    return f"not restarted, and serving as before: {', '.join(left)}. Run `up` again when the cause is gone: it goes on from here"
