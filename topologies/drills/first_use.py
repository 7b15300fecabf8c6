"""Detects when a user's command starts to use a stack. An earlier fault proves nothing about the command.

The servers see every client, also a short-lived one or one in a container, but cannot tell two applications apart. So a sign of
use counts only if it was absent before the command started. On Linux, the command's own sockets count on a busy stack too.
"""

import os
from collections.abc import Callable, Collection, Iterator
from contextlib import suppress
from dataclasses import dataclass
from pathlib import Path

from topologies.errors import ToolkitError
from topologies.operations.rotation.old_password_use import client_fields
from topologies.servers.node_connections import Fleet, Link
from topologies.servers.replies import info_fields, text
from topologies.spec.user_names import DEFAULT_USER, SERVICE_USERS
from topologies.stack.inventory import Access
from topologies.util.tcp_sockets import local_sockets
from topologies.util.waiting import Deadline

FIRST_USE_SECONDS = 30.0
KEY_COUNTERS = ("keyspace_hits", "keyspace_misses", "rdb_changes_since_last_save")
LOGIN_COMMANDS = ("NULL", "auth", "hello")
PROC = Path("/proc")


@dataclass(frozen=True)
class Usage:
    """What one server has seen of applications. Both numbers rise with use."""

    newest_client: int
    key_accesses: int


def usage_of(info: str, client_list: str) -> Usage:
    """Read the replies to INFO and CLIENT LIST. Pure."""
    clients = [client_fields(line) for line in client_list.splitlines()]
    counters = info_fields(info)
    return Usage(
        newest_client=max((int(client["id"]) for client in clients if _is_application(client)), default=0),
        key_accesses=sum(int(counters[name]) for name in KEY_COUNTERS),
    )


def _is_application(client: dict[str, str]) -> bool:
    """Whether a row of CLIENT LIST belongs to an application.

    `default` is the user of a login by password alone, but also of every connection that has not logged in yet.
    """
    if client["user"] == DEFAULT_USER and client["cmd"] in LOGIN_COMMANDS:
        return False
    return client["user"] not in SERVICE_USERS and "M" not in client["flags"]  # M: a replica's link to its primary


def signs_of_use(before: dict[str, Usage], after: dict[str, Usage]) -> set[str]:
    """The fields of `Usage` that have risen on any node that answered both times. Pure."""
    pairs = [(vars(before[node]), vars(after[node])) for node in before.keys() & after.keys()]
    return {name for old, new in pairs for name in new if new[name] > old[name]}


class FirstUse:
    """Detects a command's first use of a stack.

    Create it before the command starts: it first records the activity of other applications for `control_seconds`.
    """

    def __init__(self, access: Access, control_seconds: float = 0.0) -> None:
        self._access = access
        self._usage: dict[str, Usage] = {}
        self._signs_of_others = {sign for signs in self._watch("other applications", control_seconds) for sign in signs}

    def wait(self, is_running: Callable[[], bool], seconds: float = FIRST_USE_SECONDS, session: int | None = None) -> bool:
        """Return whether the command used the stack before its exit or the timeout. `session` is its POSIX session id."""
        inventory = self._access.inventory
        ports = {node.host_port for node in inventory.data_nodes}
        ports |= {listener.host_port for entry in inventory.endpoints for listener in entry.listeners}
        for signs in self._watch("the command to use Redis", seconds):
            if signs - self._signs_of_others or (session and is_connected(session, ports)):
                return True
            if not is_running():
                break
        return False

    def _watch(self, what: str, seconds: float) -> Iterator[set[str]]:
        """Poll the servers, and yield the signs of use since the poll before."""
        with Fleet(self._access, self._access.inventory.data_nodes) as fleet:
            deadline = Deadline(what, seconds)
            while True:
                usage = {node: found for node, found in fleet.each(_ask).items() if not isinstance(found, ToolkitError)}
                yield signs_of_use(self._usage, usage)
                self._usage |= usage
                if not deadline.pause():
                    return


def _ask(link: Link) -> Usage:
    return usage_of(text(link.ask("INFO", "stats", "persistence")), text(link.ask("CLIENT", "LIST")))


def is_connected(session: int, ports: Collection[int]) -> bool:
    """Whether a process of the session has a TCP connection to one of the ports. False where there is no /proc."""
    sockets = {f"socket:[{entry.inode}]" for entry in local_sockets() if entry.remote_port in ports}
    for process in PROC.glob("[0-9]*"):
        with suppress(OSError):  # it has just ended or closed a file, or belongs to another user
            if os.getsid(int(process.name)) == session and any(str(fd.readlink()) in sockets for fd in process.glob("fd/*")):
                return True
    return False
