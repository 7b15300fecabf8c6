"""Undoes whatever drills left in a stack, without knowing what they did: after Ctrl-C, after kill -9, from another machine."""

from topologies.docker.containers import owned_objects
from topologies.drills import lock, twin
from topologies.drills.faults.containers import PURPOSE, StackContainers
from topologies.drills.faults.endpoints import endpoints_as_nodes
from topologies.drills.faults.fault_failed import FaultFailed
from topologies.drills.faults.network import remove_rules
from topologies.drills.faults.node_loss import create_missing_nodes
from topologies.drills.faults.process import ensure_all_running, ensure_running, restart_hung_server, resume_server
from topologies.drills.steady_state import find_problem, is_worth_waiting
from topologies.health.observing import drill_marks
from topologies.health.observing.data_work import DataWork
from topologies.health.observing.observation import Observation, observe_stack
from topologies.stack.inventory import Access, Inventory, NodeEntry
from topologies.stack.lock import DRILL
from topologies.stack.stack import locks_of
from topologies.util.waiting import Deadline

POLL_SECONDS = 0.5
SAY_IF_STAYING = "grep -qsx finished /tmp/node/watcher || echo staying"
"""A stop begins with `stop_watcher` of topologies/node/watcher.sh."""


def replaced_by_hand(node: NodeEntry, observation: Observation, inventory: Inventory) -> bool:
    """Whether a silent node would go on as a second primary, because nobody but the drill was to tell it that it is replaced."""
    others = [other for other in observation.nodes if other.name != node.name]
    is_silent = not observation.of(node.name).reachable
    return inventory.topology == "replication" and is_silent and any(other.is_primary for other in others)


def heal_stack(access: Access) -> list[str]:
    """Remove what drills created, create missing nodes again, resume and start every node, clean every node's network.

    Returns what was done, in sentences. Raises Busy while a drill runs or what it excludes, such as a restore that has stopped
    nodes on purpose; FaultFailed if something cannot be undone.
    """
    containers = StackContainers(access.inventory)
    lock.require_no_living_drill(containers)
    with locks_of(access).hold(DRILL):
        return _heal(access, containers, observe_stack(access))


def _heal(access: Access, containers: StackContainers, observation: Observation) -> list[str]:
    inventory = containers.inventory
    done = _remove_objects(containers, PURPOSE)
    done += [f"{name}: removed" for name in twin.remove_abandoned_twins(inventory.stack)]
    if created := create_missing_nodes(access, containers, inventory.nodes):
        done.append(created)

    def heal_node(node: NodeEntry) -> list[str]:
        sentences = []
        if ensure_running(containers, node):
            sentences.append(f"{node.name} was down or frozen: started")
        if node in inventory.nodes and replaced_by_hand(node, observation, inventory) and restart_hung_server(containers, node):
            sentences.append(f"{node.name} was stopped by a signal, and another node is primary: killed and started")
        elif resume_server(containers, node):
            sentences.append(f"{node.name} was stopped by a signal: resumed")
        if remove_rules(containers, node):
            sentences.append(f"rules in the network of {node.name}: removed")
        return sentences

    for sentences in containers.each([*inventory.nodes, *endpoints_as_nodes(containers)], heal_node):
        done += sentences
    # The marks go last, so that `status` goes on reporting a heal that did not reach its end.
    return done + _remove_objects(containers, drill_marks.PURPOSE)


def _remove_objects(containers: StackContainers, purpose: str) -> list[str]:
    removed = []
    for engine in containers.engines:
        removed += owned_objects.remove_all(engine, purpose, containers.inventory.stack)
    return [f"{found.kind} {found.name}: removed" for found in removed]


def nodes_that_stop(containers: StackContainers) -> str | None:
    """Data nodes that may still serve, although Docker is stopping them. A server that hung at that moment does not know it."""

    def doubt(node: NodeEntry) -> str | None:
        try:
            return None if containers.run(node, SAY_IF_STAYING, may_die=True) == "staying" else f"{node.name} is still stopping"
        except FaultFailed as error:  # it has ended meanwhile
            return str(error)

    return "; ".join(filter(None, containers.each(containers.inventory.data_nodes, doubt))) or None


def wait_until_healed(access: Access, seconds: float) -> str | None:
    """Wait until the stack is healthy, and start nodes that end meanwhile: what a killed drill stopped may take a while to end.

    Returns what is still wrong after `seconds`, None if nothing is.
    """
    containers, deadline = StackContainers(access.inventory), Deadline("a healthy stack", seconds, POLL_SECONDS)
    work = DataWork()
    while (problem := find_problem(access) or nodes_that_stop(containers)) and is_worth_waiting(access, deadline, work, problem):
        ensure_all_running(containers, access.inventory.nodes)
    return problem
