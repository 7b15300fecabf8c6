"""Who still uses an old password, as far as servers can tell.

A server does not remember with which of two valid passwords a connection logged in. But a connection that is older than the new
password must have used the old one. And once that is not valid any more, servers log every refused login.
"""

from collections import Counter
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime

from topologies.errors import ToolkitError
from topologies.servers.node_connections import Fleet, Link
from topologies.servers.probe_login import PROBE
from topologies.servers.replies import Reply, items, pairs, text
from topologies.spec.durations import words_of
from topologies.spec.user_names import APPLICATION_USER, DEFAULT_USER
from topologies.stack.inventory import Inventory
from topologies.stack.old_passwords import as_of

RECENT_SECONDS = 3600
"""Refused logins that are older are not worth a word."""


@dataclass
class OldPasswordUse:
    """One user. `older` and `refused` count by client address; `newer` connections may have used either password."""

    user: str
    issued: datetime
    is_valid: bool
    """Whether the old password is still valid."""
    older: Counter[str] = field(default_factory=Counter)
    newer: int = 0
    refused: Counter[str] = field(default_factory=Counter)
    last_refused: float = float("inf")
    """Seconds since the last refused login."""

    def describe(self, now: datetime) -> str:
        begins = f"{self.user} got a new password {words_of((now - self.issued).total_seconds())} ago"
        if not self.is_valid:
            last = words_of(self.last_refused)
            return f"{begins}, and some clients still try a wrong one ({_listed(self.refused)}; the last time {last} ago)"
        listed = f" ({_listed(self.older)})" if self.older else ""
        return (
            f"{begins}; connections that still use the old one: {self.older.total()}{listed}; that may use either: {self.newer}"
        )


def old_password_use(fleet: Fleet, inventory: Inventory) -> list[OldPasswordUse]:
    """What is known of users of applications while their old password is valid, or when somebody still tries it."""
    now = datetime.now(UTC)
    rotated = {
        user: as_of(login, now)
        for user, login in inventory.logins.items()
        if (login.also_valid or login.retired) and login.issued and user in (APPLICATION_USER, *inventory.declared.users)
    }
    if not rotated:
        return []
    found = {
        user: OldPasswordUse(user, datetime.fromisoformat(login.issued), bool(login.also_valid))
        for user, login in rotated.items()
    }
    shared = {DEFAULT_USER: found[APPLICATION_USER]} if inventory.has_password_only_login and APPLICATION_USER in found else {}
    for answer in fleet.each(_ask, [node.name for node in inventory.data_nodes]).values():
        if not isinstance(answer, ToolkitError):
            count(found | shared, *answer, now)
    return [use for use in found.values() if use.is_valid or use.last_refused < RECENT_SECONDS]


def _ask(link: Link) -> tuple[list[dict[str, str]], list[dict[str, Reply]]]:
    connections = [client_fields(line) for line in text(link.ask("CLIENT", "LIST")).splitlines()]
    return connections, [pairs(entry) for entry in items(link.ask("ACL", "LOG", 128))]


def count(
    found: Mapping[str, OldPasswordUse],
    connections: Iterable[Mapping[str, str]],
    log: Iterable[Mapping[str, object]],
    now: datetime,
) -> None:
    """Add what one server says."""
    for connection in connections:
        if use := found.get(connection.get("user", "")):
            if int(connection["age"]) > (now - use.issued).total_seconds():
                use.older[_host(connection["addr"])] += 1
            else:
                use.newer += 1
    for entry in log:
        use = found.get(str(entry.get("username")))
        age = float(str(entry.get("age-seconds", "inf")))
        is_refused_client = entry.get("reason") == "auth" and entry.get("object") != PROBE
        if use and is_refused_client and age < (now - use.issued).total_seconds():
            use.refused[_host(client_fields(str(entry["client-info"]))["addr"])] += int(str(entry["count"]))
            use.last_refused = min(use.last_refused, age)


def client_fields(line: str) -> dict[str, str]:
    """The fields of a line of CLIENT LIST: `id=3 addr=10.0.0.1:5000 age=12 …`."""
    return dict(word.split("=", 1) for word in line.split(" ") if "=" in word)


def _host(address: str) -> str:
    return address.rpartition(":")[0]


def _listed(counts: Counter[str]) -> str:
    listed = [f"{host}: {count}" for host, count in counts.most_common(5)]
    return ", ".join(listed) + (", …" if len(counts) > 5 else "")
