"""Hands records to the nodes of a stack on several hosts, for agents that cannot reach its volumes.

The records travel as the name of a connection. The node appends them to its files, and then closes that connection
(topologies/node/relayed_events.sh).
"""

import logging
from collections.abc import Sequence
from contextlib import suppress
from threading import Event, Thread
from typing import Literal

from topologies.errors import ToolkitError, Unreachable
from topologies.servers.node_connections import Link
from topologies.servers.replies import info_fields, text
from topologies.servers.server_connection import Dropped
from topologies.stack.inventory import Access, NodeEntry
from topologies.util.event_record import Record
from topologies.util.waiting import Deadline

TAKE_SECONDS = 75
"""A node looks for records every 30 s."""
POLL_SECONDS = 1.0
_ESCAPES = str.maketrans({" ": r"\u0020", "=": r"\u003d", "|": r"\u007c"})
"""A name may have no space, clients split CLIENT LIST at `=`, and `|` separates the records. JSON has them only in strings."""

Subject = Literal["alerts", "backups"]

log = logging.getLogger(__name__)


def relay(access: Access, user: str, subject: Subject, records: Sequence[Record]) -> None:
    """Hand the records to one data node of each Docker host. Raises Unreachable if none has taken them."""
    name = connection_name(subject, records)
    is_taken = Event()

    def hand_to_host(host: str) -> None:
        for node in access.inventory.data_nodes:
            if node.docker_host != host:
                continue
            try:
                _hand_to_node(access, node, user, name)
            except ToolkitError as error:
                log.info("%s has not taken the %s: %s", node.name, subject, error)
                continue
            is_taken.set()
            return

    # An agent that stops would wait for the threads of a pool.
    threads = [Thread(target=hand_to_host, args=(host,), daemon=True) for host in access.inventory.docker_hosts]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()
    if not is_taken.is_set():
        raise Unreachable(f"no node of stack {access.inventory.stack} has taken the {subject}")


def connection_name(subject: Subject, records: Sequence[Record]) -> str:
    lines = (record.line.translate(_ESCAPES) for record in records)
    return f"events:{subject}:{'|'.join(lines)}"


def _hand_to_node(access: Access, node: NodeEntry, user: str, name: str) -> None:
    with Link(access, node, user) as link:
        run_id = _run_id(link)
        link.ask("CLIENT", "SETNAME", name)
        deadline = Deadline(f"{node.name} to close the connection", TAKE_SECONDS, POLL_SECONDS)
        with suppress(Dropped):
            while deadline.pause():
                link.ask("CLIENT", "TRACKINGINFO")  # INFO counts it, and only then the node lists its clients
            raise Unreachable(deadline.timeout_message)
        if _run_id(link) != run_id:
            raise Unreachable("it has restarted")


def _run_id(link: Link) -> str:
    return info_fields(text(link.ask("INFO", "server")))["run_id"]
