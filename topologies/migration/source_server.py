"""One server of a source: its address, the login, and connections to it."""

import atexit
from contextlib import ExitStack, closing
from dataclasses import dataclass, field
from functools import cache

import redis
from docker.errors import NotFound

from topologies.docker.engine.docker_client import docker_client
from topologies.docker.network.remote_engine import tunnel
from topologies.errors import ToolkitError, Unreachable
from topologies.plan.nodes import FORWARDER_LABEL
from topologies.remedies import Remedy
from topologies.servers.connect import ANY_NAME, ForeignTls, new_connection, open_client
from topologies.servers.foreign_server import is_wrong_name, tls_problem
from topologies.servers.replies import Reply, Slots, info_fields, text
from topologies.servers.server_connection import BinaryConnection, Refused, ServerConnection
from topologies.servers.timeouts import Timeouts
from topologies.spec.fields.stack import LOOPBACK
from topologies.spec.host_names import LOCAL_HOST

TIMEOUTS = Timeouts(connect_seconds=5.0, command_seconds=10.0)
"""Generous, because the source may be remote."""


class SourceLoginRefused(Unreachable):
    """The source wants another user or password."""


class WrongCertificateName(Unreachable):
    """The certificate of a server is trusted, but valid for other names than the expected one."""


@dataclass(frozen=True)
class Login:
    """How to log in to the servers of the source. Empty without authentication.

    For TLS, `ca` holds the trusted certificates, and `certificate` the client certificate with its key. `is_private_ca`: the user
    supplied a CA that is not public, so a discovered server may have any of its certificates. Without `checks_hostname`, so may
    the server that the user has named.
    """

    user: str = ""
    password: str = field(default="", repr=False)
    ca: str = field(default="", repr=False)
    certificate: str = field(default="", repr=False)
    is_private_ca: bool = False
    checks_hostname: bool = True


@dataclass(frozen=True)
class SourceServer:
    """One server of the source.

    `announce_as` is an existing replica's address, which a relay announces so that Sentinel does not discover it. `tls_name` is
    as in ForeignTls. `run_id` identifies the process last verified to belong to the source; empty if none was.
    `is_container`: `host` is the name of a container, which need not publish its port. `idle_timeout_seconds` is its parameter
    `timeout`, as far as that is known.
    """

    host: str
    port: int
    is_primary: bool = True
    slots: Slots = ()
    databases: int = 16
    announce_as: str = ""
    tls_name: str = field(default="", compare=False)
    run_id: str = field(default="", compare=False)
    is_container: bool = False
    idle_timeout_seconds: int = field(default=0, compare=False)

    @property
    def address(self) -> tuple[str, int]:
        """Where this process reaches the server."""
        return (LOOPBACK, _tunnel_port(self.host, self.port)) if self.is_container else (self.host, self.port)

    def __str__(self) -> str:
        return f"{self.host}:{self.port}"

    def tls(self, login: Login) -> ForeignTls:
        return ForeignTls(login.certificate, self.tls_name if login.checks_hostname else ANY_NAME)


_tunnels = ExitStack()
atexit.register(_tunnels.close)  # later, they would wait forever for threads that have already ended


@cache
def _tunnel_port(container: str, port: int) -> int:
    try:
        with closing(docker_client(LOCAL_HOST)) as client:
            found = client.api.inspect_container(container)
    except NotFound:
        raise Unreachable(f"the source's container {container} does not exist; start it with `docker compose up`") from None
    if FORWARDER_LABEL in (found["Config"]["Labels"] or {}):  # a return would empty the stack itself
        raise Unreachable(
            f"{container} leads to a stack, and is no server of its own",
            Remedy.UNDO_COMPOSE(found["Config"]["Labels"][FORWARDER_LABEL], then="start the former service"),
        )
    if not found["State"]["Running"]:
        raise Unreachable(f"the source's container {container} does not run", Remedy.DOCKER(None, "start", container))
    return _tunnels.enter_context(tunnel(container, port))


class SourceConnection(ServerConnection[Reply]):
    """An open connection to a server of the source. Its replies are text if `decode`."""

    def __init__(self, server: SourceServer, login: Login, decode: bool = True) -> None:
        address = server.address
        connection = new_connection(address, login.user, login.password, TIMEOUTS, decode, login.ca, server.tls(login))
        super().__init__(str(server), connection, idle_timeout_seconds=server.idle_timeout_seconds)
        self._login = login
        self.open()

    def info(self, *sections: str) -> dict[str, str]:
        return info_fields(text(self.ask("INFO", *sections)))

    def _explain(self, error: Exception) -> ToolkitError:
        if isinstance(error, redis.AuthenticationError):
            return SourceLoginRefused(f"{self._name} wants another user or password: {error}")
        if isinstance(error, redis.ResponseError) and not isinstance(error, redis.ConnectionError):
            return Refused(str(error))
        login = self._login
        problem = tls_problem(error, is_private_ca=login.is_private_ca, has_certificate=bool(login.certificate))
        if login.ca and problem:
            kind = WrongCertificateName if is_wrong_name(error) else Unreachable
            return kind(f"{self._name} {problem}: {error}")
        return super()._explain(error)


def binary_client(server: SourceServer, login: Login) -> redis.Redis:
    """A client whose replies are bytes, because keys need not be text."""
    address = server.address
    return open_client(address, login.user or None, login.password, TIMEOUTS, login.ca, server.tls(login), protocol=2)


def binary_connection(server: SourceServer, login: Login) -> BinaryConnection:
    return SourceConnection(server, login, decode=False)
