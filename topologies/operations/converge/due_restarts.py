"""Which running nodes have to restart for the declared parameters. Read-only: `up` and its dry run both ask here."""

from collections.abc import Mapping
from functools import partial

from topologies.errors import ToolkitError
from topologies.health.observing.parameters import differing, expected_parameters, live_values
from topologies.servers.node_connections import Fleet, Link
from topologies.servers.server_connection import Refused
from topologies.stack.inventory import Inventory

IMMUTABLE = "immutable"
"""Occurs in the error that CONFIG SET returns for a parameter that needs a restart."""


def due_restarts(fleet: Fleet, inventory: Inventory) -> dict[str, tuple[str, ...] | ToolkitError]:
    """For each data node that has to restart, the parameters that wait for it. For one that cannot be asked, the error."""
    names = [node.name for node in inventory.data_nodes]
    answers = fleet.each(partial(_waiting_parameters, expected_parameters(inventory)), nodes=names, seconds=30)
    return {name: answer for name, answer in answers.items() if answer != ()}


def _waiting_parameters(expected: Mapping[str, str], link: Link) -> tuple[str, ...]:
    link.ensure_ours()
    live = live_values(link, expected)
    return tuple(name for name in differing(expected, live) if _is_read_at_start(link, name, live[name]))


def _is_read_at_start(link: Link, name: str, value: str) -> bool:
    """Ask without a change: a server refuses a parameter that is named twice, but first checks whether it can be set at all."""
    try:
        link.ask("CONFIG", "SET", name, value, name, value)
    except Refused as error:
        return IMMUTABLE in str(error)
    return False
