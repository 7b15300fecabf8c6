"""Finds the node for a client in the usual case, without redis-py, whose import takes a third of a short command's time.

Each function returns None for anything unusual. The caller then asks through a `Fleet`, which waits longer and explains failures.
"""

import logging
import socket
from contextlib import ExitStack
from typing import Any

import hiredis

from topologies.servers.node_connections import endpoint
from topologies.servers.resp import packed
from topologies.stack.inventory import Access, NodeEntry
lazy from topologies.util.tls import node_context

ANSWER_SECONDS = 0.5
USER = "admin"
READ_BYTES = 1 << 16

log = logging.getLogger(__name__)


def working_first_node(access: Access) -> str | None:
    """The first node of a cluster, if the cluster works for it."""
    first = access.inventory.data_nodes[0]
    info = _reply(access, first, "CLUSTER", "INFO")
    return first.name if isinstance(info, bytes) and b"cluster_state:ok" in info.split() else None


def only_primary(access: Access) -> str | None:
    """The primary of a stack without cluster, if all nodes answer and no other one is a primary."""
    primaries = []
    for node in access.inventory.data_nodes:
        match _reply(access, node, "ROLE"):
            case [b"master", *_]:
                primaries.append(node.name)
            case [b"slave", *_]:
                pass
            case _:
                return None
    return primaries[0] if len(primaries) == 1 else None


def _reply(access: Access, node: NodeEntry, *command: str) -> Any:
    host, port = endpoint(node)
    try:
        with ExitStack() as opened:
            server = opened.enter_context(socket.create_connection((host, port), ANSWER_SECONDS))
            if access.inventory.ca:
                server = opened.enter_context(node_context(access.inventory.ca).wrap_socket(server, server_hostname=host))
            if _ask(server, "AUTH", USER, access.credentials.password(USER)) != b"OK":
                return None
            return _ask(server, *command)
    except (OSError, hiredis.ProtocolError) as error:
        log.debug("%s gave no quick answer: %s", node.name, error)
        return None


def _ask(server: socket.socket, *command: str) -> Any:
    server.sendall(packed(*command))
    reader = hiredis.Reader()
    while (reply := reader.gets()) is False:
        received = server.recv(READ_BYTES)
        if not received:
            raise ConnectionError("it has closed the connection")
        reader.feed(received)
    return reply
