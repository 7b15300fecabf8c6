"""redis-py clients as an application creates them: explicit time-outs, retries as declared, one client per thread."""

import socket
import ssl
from functools import partial
from typing import Any, ClassVar

import redis
from redis.cluster import ClusterNode
from redis.connection import SSLConnection
from redis.exceptions import RedisClusterException
from redis.sentinel import MasterNotFoundError, Sentinel
from redis.utils import str_if_bytes

from topologies.drills.external.address import Address
from topologies.drills.load.process_settings import ClientSettings, DataNode
from topologies.servers.cluster_client import MappedCluster, as_connection_error
from topologies.servers.connect import ANY_NAME, client_options, foreign_encryption, open_client
from topologies.servers.timeouts import Timeouts

Client = Any
"""redis.Redis or redis.cluster.RedisCluster; neither has useful type hints for raw commands."""

_ClusterNode: Any = ClusterNode


def _options(settings: ClientSettings) -> dict[str, Any]:
    timeouts = Timeouts(settings.connect_timeout, settings.request_timeout)
    options = client_options(settings.username, settings.password, timeouts, settings.retries, settings.ca)
    if settings.external:
        options["protocol"] = 2  # many proxies and older servers do not know HELLO
    return options


def _sentinel_options(settings: ClientSettings) -> dict[str, Any]:
    options = {**_options(settings), "decode_responses": True}
    if settings.external:
        options["username"] = settings.external.sentinel_user
        options["password"] = settings.external.address.sentinel_password
    return options


def encrypt_for(address: Address) -> None:
    """Make all later TLS connections of this process suit an external Redis, also those of cluster and Sentinel clients."""

    def wrap(connection: Any, sock: socket.socket) -> ssl.SSLSocket:
        tls = address.tls_for(connection.host)
        name = connection.host if tls.name == ANY_NAME else tls.name
        return foreign_encryption(address.ca, tls).wrap_socket(sock, server_hostname=name)

    kind: Any = SSLConnection
    kind._wrap_socket_with_ssl = wrap


def open_node(settings: ClientSettings, node: DataNode) -> Client:
    """A client of a single node."""
    return open_client((node.host, node.port), **_options(settings))


def _is_primary(client: Client) -> bool:
    return client.execute_command("ROLE")[0] in (b"master", "master")


def reachable_address(settings: ClientSettings, host: str, port: int) -> tuple[str, int]:
    """Where this process reaches what is announced as `host:port`."""
    return settings.remap.get(f"{host}:{port}", (host, port))


class _MappedSentinel(Sentinel):
    settings: ClientSettings

    def discover_master(self, service_name: str) -> tuple[str, int]:
        host, port = super().discover_master(service_name)
        return reachable_address(self.settings, host, port)


class _LoadCluster(MappedCluster):
    """Asks for the table of commands once per process. redis-py asks for each new client.

    All clients share one interpreter. Parsing those tables and collecting their garbage stops it for as long as an outage.
    """

    _commands: ClassVar[dict[str, Any]] = {}

    def command(self, **options: Any) -> Any:
        if not self._commands:
            self._commands.update(super().command(**options))
        return dict(self._commands)


def connect(settings: ClientSettings, **options: Any) -> Client:
    """A client that can run single commands. `options` go to redis-py. Raises redis.RedisError if nobody answers."""
    options = {**_options(settings), **options}
    if settings.discovery == "cluster":
        try:
            return _LoadCluster(
                startup_nodes=[_ClusterNode(node.host, node.port) for node in settings.nodes],
                require_full_coverage=False,
                dynamic_startup_nodes=settings.external is None,  # else the addresses of nodes would replace the name
                address_remap=(lambda address: reachable_address(settings, *address)) if settings.remap else None,
                **options,
            )
        except RedisClusterException as error:
            raise as_connection_error(error) or error from None
    if settings.discovery == "sentinel":
        sentinel: Any = _MappedSentinel(
            list(settings.sentinels), sentinel_kwargs=_sentinel_options(settings), **_options(settings)
        )
        sentinel.settings = settings
        return sentinel.master_for(settings.service, **options)
    if settings.discovery == "endpoint":
        return open_client(settings.endpoint, redis_connect_func=partial(_log_in_and_note_node, settings), **options)
    if settings.discovery == "address":
        return AddressClient(settings, options)
    return DirectClient(settings)


class AddressClient:
    """A client of one address. After any error it connects again, which resolves the name again.

    Managed services fail over by DNS, and their former primary answers READONLY on a connection that stays open.
    """

    def __init__(self, settings: ClientSettings, options: dict[str, Any]) -> None:
        host, port = settings.endpoint
        database = settings.external.database if settings.external else 0
        self._client: Client = redis.Redis(host=host, port=port, db=database, **options)

    def execute_command(self, *args: Any, **_options: Any) -> Any:
        try:
            return self._client.execute_command(*args)
        except redis.RedisError:
            self._client.connection_pool.disconnect()
            raise

    def close(self) -> None:
        self._client.close()


def _log_in_and_note_node(settings: ClientSettings, connection: Any) -> None:
    """The history names the node that answered. Behind an endpoint, only the node can tell; the client makes no use of it."""
    connection.on_connect()
    connection.send_command("CLIENT", "INFO")
    fields = dict(word.split("=", 1) for word in str_if_bytes(connection.read_response()).split())
    host, _, port = fields["laddr"].rpartition(":")
    connection.node_address = reachable_address(settings, host, int(port))


class _PrimaryByRole(Sentinel):
    """Without sentinels, the nodes themselves are asked who is primary whenever a connection is opened."""

    settings: ClientSettings

    def discover_master(self, _service_name: str) -> tuple[str, int]:
        for node in self.settings.nodes:
            client = open_node(self.settings, node)
            try:
                if _is_primary(client):
                    return node.host, node.port
            except (
                redis.ConnectionError,
                redis.TimeoutError,
            ):  # a node that hangs raises the second, which is no ConnectionError
                continue
            finally:
                client.close()
        raise MasterNotFoundError("no primary answers")


def connect_application(settings: ClientSettings, **options: Any) -> Client:
    """A client with the whole interface of redis-py, which finds the primary again after an error.

    `options` go to redis-py. Raises redis.RedisError if nobody answers.
    """
    if settings.discovery != "direct":
        return connect(settings, **options)
    nodes: Any = _PrimaryByRole([])
    nodes.settings = settings
    return nodes.master_for("primary", **{**_options(settings), **options})


class DirectClient:
    """A client of plain replication: it stays with the primary, and after an error looks for another node that says it is one.

    An application on plain replication must do that itself.
    """

    def __init__(self, settings: ClientSettings) -> None:
        self._clients = [open_node(settings, node) for node in settings.nodes]
        self._current = 0
        self._find_primary()

    def _find_primary(self) -> None:
        for number, client in enumerate(self._clients):
            try:
                if _is_primary(client):
                    self._current = number
                    return
            except redis.RedisError:
                continue

    def execute_command(self, *args: Any, **_options: Any) -> Any:
        try:
            return self._clients[self._current].execute_command(*args)
        except (redis.ConnectionError, redis.TimeoutError, redis.ReadOnlyError):
            if len(self._clients) > 1:
                self._find_primary()
            raise

    def close(self) -> None:
        for client in self._clients:
            client.close()
