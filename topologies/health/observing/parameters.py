"""Which parameters a running server has to have, and when two texts mean the same value."""

import re
from collections.abc import Iterable, Mapping

from topologies.node.engine_defaults import undeclared
from topologies.servers.replies import pairs
from topologies.servers.server_connection import Server
from topologies.stack.inventory import Access, Inventory, NodeEntry

_SIZE = re.compile(r"(\d+)([kmg]b?)")
_UNITS = {"k": 1000, "kb": 1024, "m": 1000**2, "mb": 1024**2, "g": 1000**3, "gb": 1024**3}

_SECRET = re.compile(r"pass|auth$")

NO_LIMIT = str(1 << 40)
REQUEST_LIMITS = {"maxmemory-clients": "0", "client-query-buffer-limit": NO_LIMIT, "proto-max-bulk-len": NO_LIMIT}
"""What limits a single request, with values that allow every size. A key that is copied as a whole is one request."""
MEMORY_LIMITS = {"maxmemory": "0", **REQUEST_LIMITS}

SYNC_DELAY, NEVER_SECONDS = "repl-diskless-sync-delay", "1000000"
WITHHOLDING = (SYNC_DELAY, "repl-diskless-sync", "repl-diskless-sync-max-replicas")
"""A blank cluster node delays every full sync with these parameters until it has a place (topologies/node/blank_member.sh)."""

DEFAULT_PRIORITY = 100

EVENTS = "notify-keyspace-events"
ALL_EVENTS = "g$lshzxetd"


def expected_parameters(inventory: Inventory) -> dict[str, str]:
    """Every parameter of data nodes whose value is known beforehand: those declared, and the engine's defaults for the rest."""
    defaults = dict(undeclared(inventory.engine.name, inventory.declared.engine.version))
    if inventory.topology == "cluster":
        defaults.pop("databases", None)  # a node of a cluster replaces this value at its start
    return {**defaults, **inventory.parameters.get("data", {})}


def declared_priority(inventory: Inventory) -> int:
    """The `replica-priority` of a node that is in sync. Nodes change it for a while, so it is not among the expected ones."""
    return int(inventory.parameters.get("data", {}).get("replica-priority", DEFAULT_PRIORITY))


def declared_limits(inventory: Inventory) -> dict[str, str]:
    """The declared values of MEMORY_LIMITS, as far as they are known."""
    expected = expected_parameters(inventory)
    return {name: expected[name] for name in MEMORY_LIMITS if name in expected}


def connection_parameters(access: Access, node: NodeEntry) -> dict[str, str]:
    """How a data node logs in to its primary, and the address that it announces to the others.

    A node of a cluster announces both ports; 0 stands for the port that it listens on, if any.
    """
    if node.is_sentinel:
        return {}
    login = {"masteruser": "replication", "masterauth": access.credentials.password("replication")}
    if access.inventory.topology != "cluster":
        return {**login, "replica-announce-ip": node.address, "replica-announce-port": str(node.port)}
    return {
        **login,
        "cluster-announce-ip": node.address,
        **({"cluster-announce-hostname": node.host} if access.inventory.announces_hosts else {}),
        "cluster-announce-port": str(node.plain_port if node.tls_port else node.port),
        "cluster-announce-bus-port": str(node.bus_port),
        **({"cluster-announce-tls-port": str(node.tls_port)} if node.tls_port else {}),
    }


def declared_parameters(access: Access, node: NodeEntry) -> dict[str, str]:
    """Every parameter of a node whose value is known beforehand."""
    return {} if node.is_sentinel else {**expected_parameters(access.inventory), **connection_parameters(access, node)}


def live_values(link: Server, names: Iterable[str]) -> dict[str, str]:
    """Live values; parameters that this server does not have are left out."""
    asked = list(names)
    return {name: str(value) for name, value in pairs(link.ask("CONFIG", "GET", *asked)).items()} if asked else {}


def differing(declared: Mapping[str, str], live: Mapping[str, str]) -> dict[str, str]:
    """Declared parameters whose live value is another one.

    Those that the server does not know are left out, and so are those with which a blank node withholds its empty data set.
    """
    spared = WITHHOLDING if live.get(SYNC_DELAY) == NEVER_SECONDS else ()
    return {
        name: value
        for name, value in declared.items()
        if name in live and name not in spared and not (_same_events if name == EVENTS else same)(value, live[name])
    }


def _same_events(declared: str, live: str) -> bool:
    """Letters of `notify-keyspace-events`: the server puts them into an order of its own, and A stands for all kinds."""
    return set(declared.replace("A", ALL_EVENTS)) == set(live.replace("A", ALL_EVENTS))


def same(declared: str, live: str) -> bool:
    """Whether two texts of CONFIG mean one value: case of words and spacing do not count."""
    return declared == live or _normal(declared) == _normal(live)


def _normal(value: str) -> str:
    return " ".join(_bytes(word) for word in value.strip().strip('"').lower().replace("replica ", "slave ").split())


def _bytes(word: str) -> str:
    """A size as the server shows it: 1mb -> 1048576."""
    match = _SIZE.fullmatch(word)
    return str(int(match[1]) * _UNITS[match[2]]) if match else word


def shown(name: str, value: str) -> str:
    """A value for people; nothing of what may be a secret."""
    return "(hidden)" if _SECRET.search(name) else value or '""'
