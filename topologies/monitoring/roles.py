"""Polls the roles of all servers in parallel, over persistent connections. A reply costs a server microseconds.

A scrape of redis_exporter costs some hundred times as much. With this module it can be rare, while a failover is still noticed
within a second.
"""

from collections.abc import Iterable, Iterator, Mapping
from concurrent.futures import Future, ThreadPoolExecutor, wait
from threading import Lock
from time import monotonic
from typing import Any

from topologies.errors import ToolkitError
from topologies.health.observing.obstacles import Obstacle
from topologies.monitoring.exposition import label_text
from topologies.monitoring.lasting_connection import LastingConnection, Server
from topologies.security.certificate_lifetimes import alarm_time
from topologies.servers.offset_history import OffsetHistory
from topologies.servers.replies import Replication, role, server_info
from topologies.servers.tls_handshake import ServedCertificate
from topologies.spec.ports_and_subnets import DATA_PORT

ANSWER_SECONDS = 0.6
"""Timeout for one poll of all servers; Prometheus scrapes every second."""
MOST_THREADS = 384
"""A server that hangs keeps one thread waiting."""


class Roles:
    """The servers of all stacks."""

    def __init__(self) -> None:
        self._pool = ThreadPoolExecutor(MOST_THREADS)
        self._connections: dict[Server, LastingConnection] = {}
        self._questions: dict[Server, Future[Any]] = {}
        self._histories: dict[Server, OffsetHistory] = {}
        self._asking = Lock()

    def watch(self, servers: Iterable[Server]) -> None:
        """Set the servers to poll. Those that stay keep their connections."""
        with self._asking:
            before = self._connections
            self._connections = {server: before.get(server) or LastingConnection(server) for server in servers}
            for server in before.keys() - self._connections.keys():
                self._close_when_idle(before[server])
                self._histories.pop(server, None)

    def _close_when_idle(self, connection: LastingConnection) -> None:
        if question := self._questions.pop(connection.server, None):
            question.add_done_callback(lambda _: connection.close())

    def connection_to(self, url: str) -> LastingConnection | None:
        return next((connection for server, connection in self._connections.items() if server.url == url), None)

    def ask(self) -> str:
        """Poll all servers, and return Prometheus metrics. A server with a pending request gets no second one."""
        with self._asking:
            for server, connection in self._connections.items():
                if server not in self._questions or self._questions[server].done():
                    self._questions[server] = self._pool.submit(_role_reply, connection)
            answered, _ = wait(self._questions.values(), ANSWER_SECONDS)
            replies = {server: question.result() for server, question in self._questions.items() if question in answered}
            lines: list[str] = []
            for server, connection in self._connections.items():
                reply = replies.get(server)
                lines += metrics(server.labels, reply, connection.certificate, connection.obstacle, connection.started_at)
                if connection.has_crashed:
                    lines.append(f"redis_node_started_after_crash{{{label_text(server.labels)}}} 1\n")
                if server.labels["kind"] == "data" and reply is not None:
                    lines += self._lags(server, reply)
            return "".join(lines)

    def _lags(self, server: Server, reply: Any) -> Iterator[str]:
        if isinstance(reply, Replication) or reply[0] != "master":
            self._histories.pop(server, None)  # a full sync may give it other offsets
            return
        yield from lag_metrics(server, role(reply), self._histories.setdefault(server, OffsetHistory()), monotonic())


def lag_metrics(server: Server, primary: Replication, history: OffsetHistory, now: float) -> Iterator[str]:
    """Note a primary's offset, and format the lag of each node that follows it."""
    history.note(primary.offset, now)
    # A backup may announce the address of a replica. Like a replica that loads its copy, it has acknowledged nothing.
    offsets = {replica.address: replica.offset for replica in primary.replicas if replica.offset}
    for address in offsets.keys() & server.peers:
        labels = label_text({**server.labels, "slave_ip": address})
        yield f"redis_replica_lag_seconds{{{labels}}} {history.lag_seconds(offsets[address], now):.0f}\n"


def _role_reply(connection: LastingConnection) -> Any:
    connection.renew_if_due()
    reply = connection.ask("ROLE")
    # Only INFO identifies a standby. It is not needed for a replica of its own stack's primary.
    if reply and reply[0] == "slave" and reply[2] not in (DATA_PORT, DATA_PORT + 1):
        info = connection.ask("INFO", "server", "replication")
        if info and (link := server_info(info).replication).is_standby:
            return link
    return reply


def metrics(
    labels: Mapping[str, str], reply: Any, certificate: ServedCertificate | None = None, obstacle: Obstacle | None = None,
    started_at: int | None = None,
) -> Iterator[str]:  # fmt: skip
    """Format a server's reply to ROLE, one line per series; `reply` is None without an answer, and parsed for a standby."""
    own = label_text(labels)
    if labels["kind"] == "endpoint":
        yield f"redis_endpoint_up{{{own}}} {int(reply is not None and reply[0] == 'master')}\n"
        return
    yield f"redis_node_up{{{own}}} {int(reply is not None)}\n"
    if started_at:
        yield f"redis_node_start_seconds{{{own}}} {started_at}\n"
    if obstacle:
        yield f'redis_node_obstacle{{{own},cause="{obstacle}"}} 1\n'
    if certificate:
        yield f"redis_certificate_expires_seconds{{{own}}} {certificate.expires:.0f}\n"
        yield f"redis_certificate_alarm_seconds{{{own}}} {alarm_time(certificate.begins, certificate.expires):.0f}\n"
    if reply is None or labels["kind"] == "sentinel":
        return
    try:
        found = reply if isinstance(reply, Replication) else role(reply)
    except ToolkitError:
        return
    yield f'redis_node_role{{{own},role="{found.role}"}} 1\n'
    yield f"redis_node_offset_bytes{{{own}}} {found.offset}\n"
    if found.role == "replica":
        yield f"redis_node_link_up{{{own}}} {int(found.link_up)}\n"
    if found.is_standby:
        lag = found.standby_lag_seconds
        yield f"redis_node_standby_lag_seconds{{{own}}} {'+Inf' if lag is None else lag}\n"
