"""One server of a source: its address, the login, and connections to it."""

from collections.abc import Sequence
from dataclasses import dataclass, field
from typing import Self

import redis

from topologies.data.scratch_server import ScratchConnection
from topologies.errors import Unreachable
from topologies.servers.connect import ForeignTls, new_connection, open_client
from topologies.servers.node_connections import Refused
from topologies.servers.replies import Reply, Slots, info_fields, text
from topologies.servers.timeouts import Timeouts

TIMEOUTS = Timeouts(connect_seconds=5.0, command_seconds=10.0)
"""Generous, because the source may be remote."""
WITHOUT_CERTIFICATE = ("certificate required", "handshake failure", "reset by peer", "closed by server", "eof", "broken pipe")
"""Errors that suggest a missing client certificate. They vary with the TLS version and timing."""


class SourceLoginRefused(Unreachable):
    """The source wants another user or password."""


class WrongCertificateName(Unreachable):
    """The certificate of a server is trusted, but valid for other names than the expected one."""


@dataclass(frozen=True)
class Login:
    """How to log in to the servers of the source. Empty without authentication.

    For TLS, `ca` holds the trusted certificates, and `certificate` the client certificate with its key. `is_private_ca`: the user
    supplied the CA, so any certificate that it has signed is trusted.
    """

    user: str = ""
    password: str = field(default="", repr=False)
    ca: str = field(default="", repr=False)
    certificate: str = field(default="", repr=False)
    is_private_ca: bool = False


@dataclass(frozen=True)
class SourceServer:
    """One server of the source.

    `announce_as` is an existing replica's address, which a relay announces so that Sentinel does not discover it. `tls_name` is
    as in ForeignTls. `run_id` identifies the process last verified to belong to the source; empty if none was.
    """

    host: str
    port: int
    is_primary: bool = True
    slots: Slots = ()
    databases: int = 16
    announce_as: str = ""
    tls_name: str = field(default="", compare=False)
    run_id: str = field(default="", compare=False)

    def __str__(self) -> str:
        return f"{self.host}:{self.port}"

    def tls(self, login: Login) -> ForeignTls:
        return ForeignTls(login.certificate, self.tls_name)


class SourceConnection:
    """One connection to a server of the source, whose replies are text. Its errors are ToolkitErrors."""

    def __init__(self, server: SourceServer, login: Login) -> None:
        self._server, self._login = server, login
        address = (server.host, server.port)
        self._connection = new_connection(address, login.user, login.password, TIMEOUTS, True, login.ca, server.tls(login))
        try:
            self._connection.connect()
        except redis.RedisError as error:
            self.close()
            raise self._explained(error) from None

    def ask(self, *command: str | int) -> Reply:
        """The reply; raises Refused with the server's own error, Unreachable when it does not answer."""
        return self.ask_all([command])[0]

    def ask_all(self, commands: Sequence[Sequence[str | int]]) -> list[Reply]:
        """Pipeline commands and return their replies. Raises the first error after all have run."""
        replies: list[Reply] = []
        refusal: redis.ResponseError | None = None
        try:
            self._connection.send_packed_command(self._connection.pack_commands(commands))
            for _ in commands:
                try:
                    replies.append(self._connection.read_response())
                except redis.ResponseError as error:
                    refusal = refusal or error
        except redis.RedisError as error:
            raise self._explained(error) from None
        if refusal:
            raise self._explained(refusal)
        return replies

    def info(self, *sections: str) -> dict[str, str]:
        return info_fields(text(self.ask("INFO", *sections)))

    def close(self) -> None:
        self._connection.disconnect()

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def _explained(self, error: redis.RedisError) -> Refused | Unreachable:
        if isinstance(error, redis.AuthenticationError):
            return SourceLoginRefused(f"{self._server} wants another user or password: {error}")
        if isinstance(error, redis.ResponseError) and not isinstance(error, redis.ConnectionError):
            return Refused(str(error))
        if "mismatch, certificate is not valid" in str(error):
            return WrongCertificateName(f"{self._server} has a certificate for another name; use that in the address: {error}")
        if self._login.ca and not self._login.certificate and any(part in str(error).lower() for part in WITHOUT_CERTIFICATE):
            return Unreachable(f"{self._server} probably wants a client certificate; name it with --cert and --key: {error}")
        return Unreachable(f"{self._server} does not answer: {error}")


def binary_client(server: SourceServer, login: Login) -> redis.Redis:
    """A client whose replies are bytes, because keys need not be text."""
    address = (server.host, server.port)
    return open_client(address, login.user or None, login.password, TIMEOUTS, login.ca, server.tls(login), protocol=2)


def binary_connection(server: SourceServer, login: Login) -> ScratchConnection:
    """One connection of `binary_client`; close it."""
    return ScratchConnection(binary_client(server, login), str(server), 0)
