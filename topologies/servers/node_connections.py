"""Connections to the nodes of a stack.

A `Link` is one connection to one node; it never repeats a command. A `Fleet` has a link to each node, asks all of them at once
and returns failures as values. Call `ensure_ours` before writing: another server may listen on a published port, or at an
address that was used before.
"""

__lazy_modules__ = ["redis", "topologies.servers.connect", "topologies.servers.tls_handshake"]

import re
from collections.abc import Callable, Iterable, Sequence
from concurrent.futures import Future, ThreadPoolExecutor, wait
from types import TracebackType
from typing import Any, Self

import redis

from topologies.errors import NotOurs, ToolkitError, Unreachable
from topologies.remedies import Message, Remedy, advised
from topologies.servers.connect import new_connection, open_client
from topologies.servers.replies import Reply, pairs, text
from topologies.servers.server_connection import Dropped, ServerConnection, TimedOut, is_drop
from topologies.servers.timeouts import DEFAULT_TIMEOUTS, Timeouts
from topologies.servers.tls_handshake import ServedCertificate, certificate_on
from topologies.spec.ports_and_subnets import DATA_PORT, SENTINEL_PORT, port_shift
from topologies.stack.inventory import Access, Inventory, NodeEntry

Command = Sequence[str | int]

IDENTITY_PREFIX = "redis-topologies:"
IDENTITY_PARAMETER = "proc-title-template"
MOST_THREADS = 64
"""Number of nodes that are asked at the same time."""


class LoginRefused(NotOurs):
    """A server does not accept the stack's password: it belongs to another stack, or its users were changed."""


def endpoint(node: NodeEntry) -> tuple[str, int]:
    """Return the host and port at which this machine reaches a node, preferring TLS.

    That is its published port, or its own address if the stack publishes none.
    """
    if node.tls_port:
        return node.host, _published(node, node.tls_port)
    return (node.host, node.host_port) if node.host_port else inside_endpoint(node)


def plain_endpoint(node: NodeEntry) -> tuple[str, int]:
    """Return the host and port of a node's plaintext listener, even if the node has turned that listener off."""
    _, port = min(node.published, default=(0, SENTINEL_PORT if node.is_sentinel else DATA_PORT))
    return node.host, port


def helper_endpoint(node: NodeEntry, octet: int) -> tuple[str, int]:
    """Return the published address of a helper container on the Docker host of `node`. Its port is `port_base` + `octet`."""
    host, port = plain_endpoint(node)
    port_base = port - int(node.address.rpartition(".")[2]) - port_shift(node.shard, bool(node.tls_port))
    return host, port_base + octet


def _published(node: NodeEntry, port: int) -> int:
    return dict(node.published).get(port, port)


def inside_endpoint(node: NodeEntry) -> tuple[str, int]:
    """Return the address and port at which containers in the stack's network reach a node, preferring TLS."""
    return node.address, node.tls_port or node.port


def address_remap(inventory: Inventory, in_network: bool) -> dict[str, tuple[str, int]]:
    """Map each `address:port` that a node announces to where clients must connect instead. Equal pairs are left out."""
    reach = inside_endpoint if in_network else endpoint
    ports = [(node, port) for node in inventory.nodes for port in dict.fromkeys((node.port, node.tls_port)) if port]
    announced = {(inventory.announced_host(node), port): reach(node) for node, port in ports}
    return {f"{host}:{port}": where for (host, port), where in announced.items() if where != (host, port)}


def idle_timeout_of(inventory: Inventory, node: NodeEntry) -> int:
    """Return after how many seconds a node closes an idle connection; 0 for never."""
    return int(inventory.parameters.get(node.kind, {}).get("timeout", 0))


def identity(stack: str, node: str) -> str:
    """Return the word in a server's process title that names its stack and its node."""
    return f"{IDENTITY_PREFIX}{stack}/{node}"


WRITE_NOTHING = ("EVAL", "#!lua flags=allow-oom\nreturn 1", 0)
"""A server accepts this script only when it would accept a write. Full memory does not count."""
FREE_PORT = "stop what listens there, or give the stack another network.port_base"
"""What a person must do about a server that is not of the stack."""


def identity_problem(stack: str, node: NodeEntry, title: str) -> Message | None:
    """Return an error message if this process title does not belong to `node` of `stack`, and otherwise None."""
    if identity(stack, node.name) in title.split():
        return None
    found = next((word for word in title.split() if word.startswith(IDENTITY_PREFIX)), None)
    reason = f"it calls itself {found.removeprefix(IDENTITY_PREFIX)}" if found else "it is not marked as a node of this toolkit"
    host, port = endpoint(node)
    return advised(
        f"the server at {host}:{port} is not {node.name} of stack {stack}: {reason}; nothing was written to it",
        Remedy.UP(stack, first=FREE_PORT),
    )


class Link(ServerConnection[Reply]):
    """One connection to one node. It raises NotOurs when another server answers there."""

    def __init__(self, access: Access, node: NodeEntry, user: str = "admin", timeouts: Timeouts = DEFAULT_TIMEOUTS) -> None:
        self.node = node
        self._stack = access.inventory.stack
        self._user = user
        self._timeouts = timeouts
        self._verified = False
        idle_timeout_seconds = idle_timeout_of(access.inventory, node)
        super().__init__(node.name, *self._new_connections(access), idle_timeout_seconds=idle_timeout_seconds)

    def _new_connections(self, access: Access, decode: bool = True) -> list[Any]:
        """Return the connections to try, in order: TLS if the node supports it, then plaintext if the node accepts that.

        The second one is needed while an update is switching TLS on.
        """
        node, password, ca = self.node, access.credentials.password(self._user), access.inventory.ca
        connections = [new_connection(self._endpoint(), self._user, password, self._timeouts, decode, ca)]
        if node.tls_port and node.plain_port:
            connections.append(new_connection(plain_endpoint(node), self._user, password, self._timeouts, decode))
        return connections

    def _endpoint(self) -> tuple[str, int]:
        return endpoint(self.node)

    def ensure_ours(self) -> None:
        """Check that this is the right server, once per connection; raises NotOurs.

        A sentinel has no process title: it proves its identity by accepting the stack's password.
        """
        if self._verified or self.node.is_sentinel:
            return
        problem = identity_problem(self._stack, self.node, title_of(self))
        if problem:
            raise NotOurs(problem)
        self._verified = True

    @property
    def certificate(self) -> ServedCertificate | None:
        """The certificate that the server presented on this connection; None without TLS."""
        return certificate_on(getattr(self._connection, "_sock", None))

    def close(self) -> None:
        """Close the connection; the next command opens a new one, whose server is checked again."""
        self._verified = False
        super().close()

    def _explain(self, error: Exception) -> ToolkitError:
        host, port = endpoint(self.node)
        where = f"{self.node.name} at {host}:{port}"
        if isinstance(error, redis.TimeoutError):
            seconds = max(self._timeouts.connect_seconds, self._timeouts.command_seconds)
            return TimedOut(f"{where} did not answer within {seconds:g} s")
        if isinstance(error, redis.InvalidResponse):
            return NotOurs(f"{where} is no Redis server: {error}; stop what listens there")
        if isinstance(error, redis.AuthenticationError | redis.ResponseError) and "max number of clients" not in str(error):
            return LoginRefused(
                f"{where} refuses user {self._user} with this stack's password ({error}): another server answers there, or its "
                "users were changed",
                Remedy.UP(self._stack, first="compare with `docker ps`"),
            )
        return _connection_problem(where, self.node.container, error)


def link_age(replica: Link) -> int | None:
    """For how many seconds a replica has had its link to its primary; None if it has none."""
    age = re.search(r" age=(\d+)", text(replica.ask("CLIENT", "LIST", "TYPE", "master")))
    return int(age[1]) if age else None


def title_of(link: Link) -> str:
    """Return a data node's process title template. It names the node, and any restore that has locked applications out."""
    return str(pairs(link.ask("CONFIG", "GET", IDENTITY_PARAMETER)).get(IDENTITY_PARAMETER, ""))


def _connection_problem(where: str, container: str, failure: Exception) -> ToolkitError:
    error = str(failure)
    if "CERTIFICATE_VERIFY_FAILED" in error:
        reason = error.partition("certificate verify failed: ")[2].partition(" (_ssl")[0]
        return NotOurs(f"{where} has no valid certificate: {reason or error}; another server answers there, or it has expired")
    if "refused" in error:
        return Unreachable(f"nothing listens for {where}; container {container} runs no server")
    if "closed" in error or "reset" in error:
        return Dropped(f"{where} closed the connection; the server in {container} is not running")
    kind = Dropped if is_drop(failure) else Unreachable
    return kind(f"{where} is not reachable: {error}")


class Fleet:
    """A link to each node of a stack, and threads to use them at the same time."""

    def __init__(
        self,
        access: Access,
        nodes: Iterable[NodeEntry] | None = None,
        user: str = "admin",
        timeouts: Timeouts = DEFAULT_TIMEOUTS,
    ) -> None:
        self.access = access
        self.nodes = tuple(access.inventory.nodes if nodes is None else nodes)
        self.links = {node.name: Link(access, node, user, timeouts) for node in self.nodes}
        self._pool = ThreadPoolExecutor(min(MOST_THREADS, max(1, len(self.nodes))), thread_name_prefix="node")

    def each[T](
        self, question: Callable[[Link], T], nodes: Iterable[str] | None = None, seconds: float = 5.0
    ) -> dict[str, T | ToolkitError]:
        """Ask all nodes, or those named, at the same time; returns the answer or the error of each."""
        names = list(self.links) if nodes is None else list(nodes)
        jobs: dict[str, Future[T]] = {name: self._pool.submit(question, self.links[name]) for name in names}
        wait(jobs.values(), timeout=seconds)
        outcomes: dict[str, T | ToolkitError] = {}
        for name, job in jobs.items():
            if not job.done():
                job.cancel()
                outcomes[name] = TimedOut(f"{name} did not answer within {seconds:g} s")
                continue
            try:
                outcomes[name] = job.result()
            except ToolkitError as error:
                outcomes[name] = error
        return outcomes

    def close(self) -> None:
        """Close all connections. A thread that still waits for a reply ends at its timeout."""
        self._pool.shutdown(wait=False, cancel_futures=True)
        for link in self.links.values():
            link.close()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None) -> None:
        self.close()


def node_client(
    access: Access, node: NodeEntry, user: str = "admin", timeouts: Timeouts = DEFAULT_TIMEOUTS, **options: Any
) -> redis.Redis:
    """A redis-py client of one node, without retries; `options` go to redis-py, for example `decode_responses=True`."""
    return open_client(endpoint(node), user, access.credentials.password(user), timeouts, access.inventory.ca, **options)
