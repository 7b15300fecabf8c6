"""Applies the steps of a control to a running stack and takes them back, node by node."""

from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import assert_never

from tests.drills.seeded import Command, Group, Setting, Shell, Step
from topologies.drills.faults.containers import StackContainers
from topologies.drills.steady_state import current_roles
from topologies.health.observing.observation import observe_stack
from topologies.servers.node_connections import Link
from topologies.stack.inventory import Access, NodeEntry

CONFIG = "/config/data/declared.conf"


@dataclass(frozen=True)
class Undo:
    """What puts one node back."""

    node: NodeEntry
    words: tuple[str, ...]


def nodes_of(group: Group, access: Access) -> tuple[NodeEntry, ...]:
    """The nodes that a group means now."""
    inventory = access.inventory
    if group == "sentinels":
        return inventory.sentinels
    if group == "data":
        return inventory.data_nodes
    return tuple(current_roles(observe_stack(access), inventory).group(group))


def seed(access: Access, steps: Iterable[Step]) -> list[Undo]:
    """Break the stack as the steps say; what takes it back, the last thing first."""
    done: list[Undo] = []
    engine = StackContainers(access.inventory)
    # Settled before anything is broken: a step may change who answers what.
    planned = [(step, nodes_of(step.group, access)) for step in steps]
    for step, nodes in planned:
        assert nodes, f"nobody to break: there are no {step.group}"
        for node in nodes:
            if isinstance(step, Setting):
                before = ask(access, node, ("CONFIG", "GET", step.parameter))[1]
                ask(access, node, ("CONFIG", "SET", step.parameter, step.value.replace("{before}", str(before))))
                done.insert(0, Undo(node, ("CONFIG", "SET", step.parameter, str(before))))
            elif isinstance(step, Command):
                ask(access, node, _filled(step.words, access))
                if step.undo:
                    done.insert(0, Undo(node, _filled(step.undo, access)))
            elif isinstance(step, Shell):
                engine.run(node, step.script)
            else:
                assert_never(step)
    return done


def take_back(access: Access, undo: Sequence[Undo]) -> None:
    """Put every node back."""
    for one in undo:
        ask(access, one.node, one.words)


def ask(access: Access, node: NodeEntry, words: Sequence[str]) -> list[object]:
    link = Link(access, node)
    try:
        link.ensure_ours()
        answer = link.ask(*words)
    finally:
        link.close()
    return list(answer) if isinstance(answer, list) else [answer]


def _filled(words: Sequence[str], access: Access) -> tuple[str, ...]:
    sentinel = access.inventory.sentinel
    return tuple(word.replace("{service}", sentinel.service if sentinel else "") for word in words)
