"""Where an external Redis is, and how to log in. It needs nothing but redis-py, because the client process uses it too."""

from dataclasses import dataclass, field

from topologies.servers.connect import ANY_NAME, ForeignTls
from topologies.util.addresses import is_ip_address

Server = tuple[str, int]


@dataclass(frozen=True, kw_only=True)
class Address:
    """What the user has named. `path` is the name of a sentinel's primary, or the number of a database.

    For TLS, `ca` holds the trusted certificates, and `certificate` the client certificate with its key.
    """

    host: str
    port: int
    path: str = ""
    user: str = ""
    password: str = field(default="", repr=False)
    sentinel_user: str = ""
    sentinel_password: str = field(default="", repr=False)
    ca: str = field(default="", repr=False)
    certificate: str = field(default="", repr=False)
    is_private_ca: bool = False
    checks_hostname: bool = True

    def __str__(self) -> str:
        return name_of((self.host, self.port))

    def tls_for(self, host: str) -> ForeignTls:
        """Servers report each other by IP address, but their certificates often have only DNS names.

        The host that the user has named must match its certificate, unless the user has turned that check off. For the others,
        any certificate of a private CA will do.
        """
        if host == self.host and self.checks_hostname:
            return ForeignTls(self.certificate, host)
        if self.is_private_ca:
            return ForeignTls(self.certificate, ANY_NAME)
        if is_ip_address(host) and not is_ip_address(self.host):
            return ForeignTls(self.certificate, self.host)
        return ForeignTls(self.certificate, host)

    @property
    def passwords(self) -> tuple[str, ...]:
        return self.password, self.sentinel_password


def name_of(server: Server) -> str:
    host, port = server
    return f"[{host}]:{port}" if ":" in host else f"{host}:{port}"
