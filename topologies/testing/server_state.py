"""What a test can leave in the servers besides data: changed settings, waiting clients and a pause."""

from topologies.errors import ToolkitError
from topologies.servers.node_connections import Fleet, Link
from topologies.servers.replies import items, pairs, text

Settings = dict[str, object]

OF_THE_ROLE = ("replicaof", "slaveof")
WAITING = frozenset("bPO")
"""Flags in CLIENT LIST: blocked, subscribed, in MONITOR."""


def settings_of(fleet: Fleet) -> Settings:
    """Users and parameters by node, to be compared with an earlier result. That is much faster than comparing with the spec."""
    return dict(fleet.each(_settings))


def _settings(link: Link) -> object:
    parameters = {} if link.node.is_sentinel else pairs(link.ask("CONFIG", "GET", "*"))
    return items(link.ask("ACL", "LIST")), {name: value for name, value in parameters.items() if name not in OF_THE_ROLE}


def release_clients(fleet: Fleet) -> None:
    """Disconnect clients that wait for data, because they would take that of the next test, and end a pause of writes."""
    for answer in fleet.each(_release, [node.name for node in fleet.nodes if not node.is_sentinel]).values():
        if isinstance(answer, ToolkitError):
            raise answer


def _release(link: Link) -> None:
    link.ensure_ours()
    for line in text(link.ask("CLIENT", "LIST")).splitlines():
        client = {name: value for name, _, value in (word.partition("=") for word in line.split())}
        if WAITING.intersection(client["flags"]) and client["user"] != "sentinel":
            link.ask("CLIENT", "KILL", "ID", client["id"])
    link.ask("CLIENT", "UNPAUSE")
