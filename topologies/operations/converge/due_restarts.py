"""Which running nodes have to restart for the declared parameters. Read-only: `up` and its dry run both ask here."""

import re
from collections.abc import Mapping
from functools import partial

from topologies.docker.containers.node_containers import Containers
from topologies.errors import CheckFailed, ToolkitError
from topologies.health.observing.parameters import differing, expected_parameters, live_values, shown
from topologies.plan.redis_conf_parameters import data_node_parameters
from topologies.remedies import Remedy
from topologies.servers.node_connections import Fleet, Link
from topologies.servers.server_connection import Refused
from topologies.stack.inventory import Inventory

NEEDS_RESTART = re.compile("immutable|cannot be enabled at runtime")
"""Occurs in the error that CONFIG SET returns for a value that needs a restart."""
HISTOGRAMS, SLOT_STATISTICS = "key-memory-histograms", "cluster-slot-stats-enabled"
TRACKING_MEMORY = {HISTOGRAMS: ("yes",), SLOT_STATISTICS: ("yes", "mem")}
"""Values for which a server with HISTOGRAMS tracks the memory of each key. It can stop that at any time, but not begin it."""
STARTED_WITH = "/tmp/node/started-with"  # noqa: S108 - inside the container
"""Written by topologies/node/role.sh."""


def due_restarts(fleet: Fleet, inventory: Inventory) -> dict[str, tuple[str, ...] | ToolkitError]:
    """For each data node that has to restart, the parameters that wait for it. For one that cannot be asked, the error.

    Raises CheckFailed if a node has already started with the declared value of such a parameter. Then no restart would help.
    """
    names = [node.name for node in inventory.data_nodes]
    answers = fleet.each(partial(_waiting_parameters, expected_parameters(inventory)), nodes=names, seconds=30)
    due = {name: answer for name, answer in answers.items() if answer != ()}
    declared = data_node_parameters(inventory.declared) if due else {}
    for name, waiting in due.items():
        if isinstance(waiting, ToolkitError):
            continue
        started_with = _lines_at_start(inventory, name)
        if started_with is None:
            continue
        for parameter in waiting:
            if started_with.get(parameter) == declared.get(parameter):
                raise _useless_restart(fleet.links[name], inventory, parameter)
    return due


def require_restart_helped(fleet: Fleet, inventory: Inventory, name: str) -> None:
    """Raises CheckFailed if a node that has just restarted still waits for a restart."""
    link = fleet.links[name]
    if waiting := _waiting_parameters(expected_parameters(inventory), link):
        raise _useless_restart(link, inventory, waiting[0])


def _lines_at_start(inventory: Inventory, name: str) -> dict[str, str] | None:
    """The declared parameters with which a node has started. None if release 0.9.0 or an earlier one has started it."""
    text = Containers(inventory).run(inventory.node(name), f"[ ! -e {STARTED_WITH} ] || cat {STARTED_WITH}")
    lines = (line.partition(" ") for line in text.splitlines())
    return {parameter: value.strip('"') for parameter, _, value in lines} or None


def _useless_restart(link: Link, inventory: Inventory, parameter: str) -> CheckFailed:
    expected = shown(parameter, expected_parameters(inventory)[parameter])
    live = shown(parameter, live_values(link, [parameter])[parameter])
    return CheckFailed(
        f"{link.node.name} has started with the declared parameters, and has {parameter} {live} instead of {expected}. Its "
        "image or its volume sets that value, so no further node is restarted for it",
        Remedy.UP(inventory.stack, first=f"set parameters.{parameter} to {live}, or use another engine.image"),
    )


def _waiting_parameters(expected: Mapping[str, str], link: Link) -> tuple[str, ...]:
    link.ensure_ours()
    live = live_values(link, expected)
    waiting = []
    for name, value in differing(expected, live).items():
        if begins_tracking(name, value, live) or _is_read_at_start(link, name, live[name]):
            waiting.append(name)
    return tuple(waiting)


def begins_tracking(name: str, value: str, live: Mapping[str, str]) -> bool:
    """Whether a value would make a server begin to track memory. No question tells that without a change. Pure."""
    if HISTOGRAMS not in live or value not in TRACKING_MEMORY.get(name, ()):
        return False
    tracks_slots = live.get("cluster-enabled") == "yes" and live[SLOT_STATISTICS] in TRACKING_MEMORY[SLOT_STATISTICS]
    return not tracks_slots and live[HISTOGRAMS] == "no"


def _is_read_at_start(link: Link, name: str, value: str) -> bool:
    """Ask without a change: a server refuses a parameter that is named twice, but first checks whether it can be set at all."""
    try:
        link.ask("CONFIG", "SET", name, value, name, value)
    except Refused as error:
        return bool(NEEDS_RESTART.search(str(error)))
    return False
