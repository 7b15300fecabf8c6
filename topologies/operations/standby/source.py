"""The other site as a standby sees it: addresses, a CA, and the login of its user `backup`. That needs none of its state."""

import hashlib
import shlex
import ssl
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass, field
from pathlib import Path

import redis

from topologies.errors import InvalidInput, ToolkitError, Unreachable
from topologies.remedies import Remedy
from topologies.servers.connect import new_connection
from topologies.servers.node_connections import endpoint
from topologies.servers.replies import Reply, ServerInfo, info_fields, server_info
from topologies.servers.server_connection import Refused, ServerConnection
from topologies.servers.timeouts import DEFAULT_TIMEOUTS
from topologies.spec.fields.standby import StandbyOf
from topologies.stack.inventory import Access, Inventory
from topologies.stack.program_project import SavedOutputs
from topologies.util.addresses import split_address
from topologies.util.user_files import read_pem, read_user_text


@dataclass(frozen=True)
class Source:
    """`addresses` are HOST:PORT of its data nodes. It has no `inventory` if the spec gives only those."""

    name: str
    addresses: tuple[str, ...]
    ca: str
    password: str = field(repr=False)
    inventory: Inventory | None = None

    @classmethod
    def of(cls, access: Access) -> "Source":
        inventory = access.inventory
        addresses = tuple("{}:{}".format(*endpoint(node)) for node in inventory.data_nodes)
        return cls(inventory.stack, addresses, inventory.ca, access.credentials.password("backup"), inventory)

    @property
    def link_file(self) -> str:
        """The settings of topologies/node/standby.sh."""
        return f"SOURCE_NODES={shlex.quote(' '.join(self.addresses))}\nSOURCE_PASSWORD={shlex.quote(self.password)}"

    @property
    def digest(self) -> str:
        return hashlib.sha256((self.link_file + self.ca).encode()).hexdigest()[:16]

    def ask(self, address: str, *command: str | int) -> str:
        """Raises InvalidInput for a wrong password or CA, and Unreachable."""
        with _SiteConnection(self, address) as connection:
            try:
                return str(connection.ask(*command))
            except Refused as error:
                raise Unreachable(f"{address} of the source {self.name} refuses {command[0]}: {error}") from None

    def info(self, address: str) -> ServerInfo:
        answer = self.ask(address, "INFO")
        if info_fields(answer).get("cluster_enabled") == "1":
            raise InvalidInput(f"the source {self.name} is a cluster, which cannot have a standby; use backup.point_in_time")
        return server_info(answer)

    def primaries(self, needs_all_nodes: bool = False) -> dict[str, ServerInfo]:
        """Each primary's INFO by address. Raises Unreachable when there is none, and InvalidInput for a wrong password or CA."""
        with ThreadPoolExecutor() as pool:
            jobs = {address: pool.submit(self.info, address) for address in self.addresses}
        silent = {address: error for address, job in jobs.items() if isinstance(error := job.exception(), Unreachable)}
        nodes = {address: job.result() for address, job in jobs.items() if needs_all_nodes or address not in silent}
        if found := {address: node for address, node in nodes.items() if node.replication.role == "primary"}:
            return found
        if any(node.replication.is_standby for node in nodes.values()):
            raise Unreachable(
                f"the source {self.name} is a standby itself",
                Remedy.PROMOTE_WITH_LOSS(self.name, when="to go on with its data", gives_up="the writes that it lacks"),
            )
        reason = next(map(str, silent.values()), "all its addresses lead to replicas")
        raise Unreachable(f"the source {self.name} has no primary that answers: {reason}")


class _SiteConnection(ServerConnection[Reply]):
    def __init__(self, source: Source, address: str) -> None:
        connection = new_connection(
            split_address(address), "backup", source.password, DEFAULT_TIMEOUTS, decode=True, ca=source.ca
        )
        super().__init__(f"{address} of the source {source.name}", connection)

    def _explain(self, error: Exception) -> ToolkitError:
        if isinstance(error, redis.AuthenticationError):
            return InvalidInput(f"{self._name} refuses user backup: the password is wrong, or it is no data node")
        if "CERTIFICATE_VERIFY_FAILED" in str(error):
            return InvalidInput(f"{self._name} has no valid certificate: the CA or the address is wrong. {error}")
        return Unreachable(f"{self._name} does not answer over TLS: {error}")


def read_source(declared: StandbyOf, folder: Path) -> Source:
    """A source that is managed elsewhere, from the files that the spec names. Raises InvalidInput."""
    declared = declared.relative_to(folder)
    if declared.outputs:
        saved = SavedOutputs(Path(declared.outputs))
        if declared.stack not in saved.outputs():
            raise InvalidInput(f"standby_of.stack is {declared.stack}, but {declared.outputs} has {', '.join(saved.outputs())}")
        return Source.of(saved.by_full_name(declared.stack).access())
    ca = _read(declared, "ca_file", read_pem)
    try:
        ssl.create_default_context(cadata=ca)
    except ssl.SSLError:
        raise InvalidInput(f"standby_of.ca_file is {declared.ca_file}, which has no certificate in PEM form") from None
    return Source(declared.stack, tuple(declared.addresses or ()), ca, _read(declared, "password_file", read_user_text))


def _read(declared: StandbyOf, name: str, reader: Callable[[Path], str]) -> str:
    file = Path(getattr(declared, name))
    try:
        content = reader(file).strip()
    except OSError as error:
        raise InvalidInput(f"standby_of.{name} is {file}, which cannot be read: {error.strerror}") from None
    if not content:
        raise InvalidInput(f"standby_of.{name} is {file}, which is empty")
    return content
