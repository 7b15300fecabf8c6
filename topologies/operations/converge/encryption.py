"""Switches TLS of running servers, so that clients, replication, cluster bus and sentinels change without an interruption.

New ports are opened first. Then all nodes change the protocol among themselves at the same moment: open connections go on, and
each new one is made the new way. Ports that are not declared any more are closed last, with the other parameters
(`parameters.py`). A cluster without `tls` has TLS on its bus alone: see `cluster_bus.py`.
"""

import time
from collections.abc import Callable, Iterable, Mapping

from topologies.docker.containers.node_containers import Containers
from topologies.errors import CheckFailed, ToolkitError, Unreachable
from topologies.health.observing.parameters import live_values
from topologies.operations.converge.cluster_bus import ClusterBus
from topologies.plan.config_files import CERTIFICATE_FILE, CONFIG, trusted_certificates
from topologies.servers.connect import is_redis_at
from topologies.servers.node_connections import Fleet, Link, endpoint, plain_endpoint
from topologies.servers.replies import Replication, Reply, role
from topologies.servers.tls_handshake import fingerprint_at
from topologies.spec.ports_and_subnets import MIGRATE_PORT
from topologies.stack.inventory import Access, Inventory, NodeEntry
from topologies.util.progress import Report
from topologies.util.waiting import Deadline

LINK_PARAMETERS = ("tls-replication", "tls-cluster")
"""With which protocol a node opens connections to the others."""
WATCHED = ("port", "tls-port", *LINK_PARAMETERS)
PROBE_SECONDS = 1.0
RESTART_SECONDS = 15.0
BETWEEN_RESTARTS_SECONDS = 2.0
"""A client asks one sentinel after the other. Without a pause, each could be down just when the one before has timed out."""
BUSY_SECONDS = 30.0
"""Nodes of a large cluster that have just started are busy with handshakes."""


def certificate_files(node: NodeEntry) -> dict[str, str]:
    """Where a node finds its certificate, its key and the trusted certificates."""
    own = f"{CONFIG}/{node.name}/{CERTIFICATE_FILE}"
    return {"tls-cert-file": own, "tls-key-file": own, "tls-ca-cert-file": trusted_certificates(node.kind)}


def switch_encryption(access: Access, fleet: Fleet, report: Report, is_other_trust: bool = False) -> bool:
    """Open the declared ports, and let the nodes use the declared protocol among themselves; returns whether anything changed.

    Servers that do not answer are left out: they start with the declared settings. `is_other_trust`: the trusted certificates may
    have changed since the sentinels started.
    """
    inventory = access.inventory
    if inventory.topology == "cluster" and not inventory.tls:
        return ClusterBus(fleet, inventory, report).protect()
    declared = {name: inventory.parameters["data"].get(name, "no") for name in LINK_PARAMETERS}
    names = [node.name for node in inventory.data_nodes if node.name in fleet.links]
    live = {
        name: values
        for name, values in fleet.each(lambda link: live_values(link, WATCHED), names).items()
        if not isinstance(values, ToolkitError)
    }
    closed = {name: ports for name, values in live.items() if (ports := _ports_to_open(fleet.links[name].node, values))}
    if closed:
        _all(fleet, closed, lambda link: _open(link, closed[link.node.name]))
        report(f"{', '.join(closed)} listen{'s' if len(closed) == 1 else ''} on {_words(closed)}")
    changing = [name for name, values in live.items() if any(values.get(key, "no") != wanted for key, wanted in declared.items())]
    if changing:
        wanted = [word for pair in declared.items() if pair[0] in live[changing[0]] for word in pair]
        _all(fleet, changing, lambda link: link.ask("CONFIG", "SET", *wanted, *_announced_port(inventory, link.node)))
        protocol = "TLS" if declared["tls-replication"] == "yes" else "plaintext"
        report(f"nodes use {protocol} among themselves")
    if inventory.tls:
        _all(fleet, live, _read_certificate_again)
    followers = _reconnect(fleet, inventory, live) if inventory.tls and inventory.topology != "cluster" else []
    restarted = _restart_sentinels(inventory, report, is_other_trust)
    return bool(closed or changing or followers or restarted)


def _ports_to_open(node: NodeEntry, live: Mapping[str, str]) -> dict[str, str]:
    """Declared ports that a server does not listen on. The port for MIGRATE gives way to the one for all clients."""
    declared = {"port": node.plain_port, "tls-port": node.tls_port}
    return {name: str(port) for name, port in declared.items() if port and live.get(name) in ("0", str(MIGRATE_PORT))}


def _words(closed: Mapping[str, Mapping[str, str]]) -> str:
    names = {name for ports in closed.values() for name in ports}
    return " and ".join({"port": "the port for plaintext", "tls-port": "the port for TLS"}[name] for name in sorted(names))


def _open(link: Link, ports: Mapping[str, str]) -> Reply:
    files = certificate_files(link.node) if "tls-port" in ports else {}
    values = {**files, **({"tls-auth-clients": "no"} if files else {}), **ports}
    return link.ask("CONFIG", "SET", *(word for pair in values.items() for word in pair))


def _read_certificate_again(link: Link) -> None:
    """Setting the same files again is how a server learns of a renewed certificate. Open connections go on."""
    link.ask("CONFIG", "SET", *(word for pair in certificate_files(link.node).items() for word in pair))
    if link.certificate and link.certificate.fingerprint != link.node.certificate:
        link.close()  # only a new connection shows the new certificate


def _announced_port(inventory: Inventory, node: NodeEntry) -> tuple[str, int]:
    """The parameter with the port at which the others reach a node with the declared protocol, and its value."""
    return "cluster-announce-tls-port" if inventory.topology == "cluster" else "replica-announce-port", node.port


def _all(fleet: Fleet, names: Iterable[str], do: Callable[[Link], object]) -> None:
    """Do it on all nodes at the same time, and again on those that answer too late; raises the first error that is left."""

    def checked(link: Link) -> object:
        link.ensure_ours()
        return do(link)

    deadline = Deadline("busy nodes to answer", BUSY_SECONDS)
    while errors := {name: one for name, one in fleet.each(checked, names).items() if isinstance(one, ToolkitError)}:
        error = min(errors.values(), key=lambda error: isinstance(error, Unreachable))
        if not (isinstance(error, Unreachable) and deadline.pause(error)):
            raise error
        names = list(errors)


def _reconnect(fleet: Fleet, inventory: Inventory, names: Iterable[str]) -> list[str]:
    """Let replicas connect to the port of their primary that is declared now; they miss nothing."""

    def reconnect(link: Link) -> str | None:
        known: Replication = role(link.ask("ROLE"))
        primary = inventory.at(known.primary_address or "")
        if primary is None or known.primary_port == primary.port:
            return None
        link.ensure_ours()
        link.ask("REPLICAOF", primary.address, primary.port)
        link.ask("CONFIG", "REWRITE")
        return link.node.name

    answers = fleet.each(reconnect, names).values()
    return [answer for answer in answers if isinstance(answer, str)]


def _restart_sentinels(inventory: Inventory, report: Report, is_other_trust: bool) -> list[str]:
    """Restart sentinels that read their ports or certificates before these changed: they read them only when they start.

    One after the other, so that most of them watch the primary all the time.
    """
    outdated = [node for node in inventory.sentinels if inventory.tls and is_outdated(node, is_other_trust)]
    containers = Containers(inventory) if outdated else None
    for node in outdated:
        assert containers is not None  # noqa: S101 - narrows the type
        if node is not outdated[0]:
            time.sleep(BETWEEN_RESTARTS_SECONDS)
        report(f"{node.name} restarts to read its ports and certificates")
        containers.restart(node)
        deadline = Deadline(f"{node.name} to answer", RESTART_SECONDS)
        while not is_redis_at(endpoint(node), PROBE_SECONDS, inventory.ca):
            if not deadline.pause():
                raise CheckFailed(f"{node.name} does not answer after its restart: ", containers.last_words(node))
    return [node.name for node in outdated]


def is_outdated(node: NodeEntry, is_other_trust: bool) -> bool:
    """Whether a sentinel runs with other ports or certificates than declared. It shows its own, but not those that it trusts.

    One that does not answer is not: it reads them when it starts.
    """
    try:
        shown = fingerprint_at(endpoint(node))
    except OSError:
        return False
    return (
        is_other_trust or shown != node.certificate or is_redis_at(plain_endpoint(node), PROBE_SECONDS) != bool(node.plain_port)
    )
