"""Discovers the servers of a migration source: any Redis or Valkey reachable from this machine."""

from collections.abc import Callable, Iterable, Mapping
from contextlib import suppress
from dataclasses import asdict, dataclass, replace
from typing import Any, Literal, Self
from urllib.parse import unquote, urlsplit

from topologies.errors import CheckFailed, NotOurs, Unreachable, UsageError
from topologies.migration.probes import probe_settings
from topologies.migration.source_server import Login, SourceConnection, SourceLoginRefused, SourceServer, WrongCertificateName
from topologies.servers.closed_for_restore import MIGRATION
from topologies.servers.connect import ANY_NAME
from topologies.servers.foreign_server import entry_logins, is_unknown_command
from topologies.servers.replies import cluster_nodes, info_fields, items, keys_by_database, pairs, sentinel_entry, text
from topologies.servers.server_connection import Refused, is_drop
from topologies.spec.engine_versions import version_key
from topologies.spec.ports_and_subnets import DATA_PORT
from topologies.stack.inventory import DEFAULT_DATABASES, Topology

SCHEMES = {"redis": False, "rediss": True}
RELAY_NAME = "relay.redis-topologies"
"""The address that a relay announces, so that it is not mistaken for one of the source's replicas."""
OLDEST_FOR_RETURN = (7, 0)
EngineName = Literal["redis", "valkey"]
EXAMPLE = "redis://USER@HOST:PORT"


@dataclass(frozen=True)
class SourceAddress:
    """The source address given by the user. `service` selects the primary at sentinels that watch several."""

    host: str
    port: int
    user: str
    is_encrypted: bool
    service: str
    is_container: bool = False

    @classmethod
    def parse(cls, url: str) -> Self:
        """Read `redis://user@host:port`; raises UsageError, also for a password, which every user of this machine could read."""
        parts = urlsplit(url if "://" in url else f"redis://{url}")
        if parts.password is not None:
            raise UsageError(
                "the address holds a password, which every user of this machine can read in the list of processes: leave it out, "
                "and give it when asked, in REDIS_SOURCE_PASSWORD or with --password-file"
            )
        try:
            port = parts.port or DATA_PORT
        except ValueError:
            port = 0
        if parts.scheme not in SCHEMES or not parts.hostname or not port or parts.query:
            raise UsageError(f"{url} is no address of a Redis server; write {EXAMPLE}, or rediss:// for TLS")
        return cls(parts.hostname, port, unquote(parts.username or ""), SCHEMES[parts.scheme], parts.path.strip("/"))


@dataclass(frozen=True)
class Source:
    """A source's current servers and its login. `stack` is set if the source is itself a stack."""

    topology: Topology
    engine: EngineName
    version: str
    servers: tuple[SourceServer, ...]
    login: Login
    stack: str = ""

    @property
    def primaries(self) -> tuple[SourceServer, ...]:
        return tuple(server for server in self.servers if server.is_primary)

    @property
    def version_number(self) -> tuple[int, int]:
        return version_key(self.version)

    @property
    def name(self) -> str:
        """The name of the migration from this source."""
        return f"{MIGRATION}{self.primaries[0]}"

    def to_data(self) -> dict[str, Any]:
        """As JSON, with the password."""
        return asdict(self)

    @classmethod
    def of_data(cls, data: Mapping[str, Any]) -> Self:
        servers = tuple(
            SourceServer(**{**server, "slots": tuple((first, last) for first, last in server["slots"])})
            for server in data["servers"]
        )
        return cls(**{**data, "servers": servers, "login": Login(**data["login"])})


def find_source(address: SourceAddress, login: Login, sentinel_password: str = "", sentinel_user: str = "") -> Source:
    """Discover a source's topology, starting from one address.

    Raises SourceLoginRefused, Unreachable, CheckFailed, UsageError.
    """
    first = SourceServer(address.host, address.port, is_container=address.is_container)
    logins = entry_logins(login.user, login.password, sentinel_user=sentinel_user, sentinel_password=sentinel_password)
    for user, password in logins:
        candidate = replace(login, user=user, password=password)
        mode = _mode_for(first, candidate)
        if mode == "sentinel":
            with SourceConnection(first, candidate) as connection:
                return _behind_sentinel(connection, address, login)
        if mode:
            break
    source = find_again(first, login)
    _require_no_database(address, source)
    return source


def find_again(first: SourceServer, login: Login) -> Source:
    """The source to which a data server belongs now."""
    with SourceConnection(first, login) as connection:
        try:
            fields = connection.info()
        except Refused as error:
            raise Unreachable(f"{first} refuses INFO, which a migration needs; allow it: {error!s}") from None
        if _mode(fields) == "cluster":
            return _cluster(connection, fields, first, login)
    return _replicated(first, fields, login, "replication")


def _mode(fields: Mapping[str, str]) -> str:
    return fields.get("redis_mode") or fields.get("server_mode") or "standalone"


def _mode_for(server: SourceServer, login: Login) -> str:
    """The mode of a server; empty if it refuses this login. Raises CheckFailed for a proxy."""
    with suppress(SourceLoginRefused), SourceConnection(server, login) as connection:
        try:
            info = connection.ask("INFO", "server")
        except Refused as error:
            if is_unknown_command(error):
                raise _proxy_error(server, "does not know INFO") from None
            return str(pairs(connection.ask("HELLO", 2))["mode"])  # the user of a sentinel often lacks INFO
        except Unreachable as error:
            if is_drop(error) and connection.ask("PING"):
                raise _proxy_error(server, "answers PING, but closes the connection at INFO") from None
            raise
        if isinstance(info, list):
            raise _proxy_error(server, "answers INFO for several servers")
        return _mode(info_fields(text(info)))
    return ""


def _proxy_error(server: SourceServer, symptom: str) -> CheckFailed:
    return CheckFailed(f"{server} {symptom}. A migration cannot read through a proxy; name a server behind it")


def _require_no_database(address: SourceAddress, source: Source) -> None:
    """Raises UsageError for a path, with which clients choose a database; `/0` passes while no other one has keys."""
    if not address.service or (address.service == "0" and not _uses_other_databases(source)):
        return
    what = f"database {address.service}" if address.service.isdigit() else f"{address.service}, but there is no sentinel"
    raise UsageError(
        f"the address names {what}. A migration moves all databases of a server, and its cut-over stops the writes to all of "
        f"them. If you want that, leave /{address.service} out"
    )


def _uses_other_databases(source: Source) -> bool:
    for server in source.primaries:
        with SourceConnection(server, source.login) as connection:
            if any(keys_by_database(connection.info("keyspace"))):
                return True
    return False


def _with_tls_name(server: SourceServer, login: Login, names: Iterable[str]) -> SourceServer:
    """Set `tls_name` on a discovered server to a name that its certificate is valid for.

    Servers report IP addresses, but certificates often have only DNS names. This tries the address, then `names`, then any name
    if the CA is private.
    """
    if not login.ca:
        return server
    for name in dict.fromkeys(("", *names, *([ANY_NAME] if login.is_private_ca else []))):
        named = replace(server, tls_name=name)
        try:
            SourceConnection(named, login).close()
        except WrongCertificateName:
            continue
        except Unreachable:  # reported later, if this server is needed
            break
        return named
    return server


def _name_of(server: SourceServer) -> str:
    return server.tls_name or server.host


def _require_identity(server: SourceServer, login: Login, role: str, is_it: Callable[[SourceConnection], bool]) -> dict[str, str]:
    """Return the INFO fields of a discovered server. Raises NotOurs if a different server answers at its address.

    That can happen behind port forwarding or NAT.
    """
    with SourceConnection(server, login) as connection:
        if not is_it(connection):
            raise NotOurs(
                f"the source reports {server} as {role}, but from this machine another server answers there; nothing was "
                "written to it. Name the address at which this machine reaches the primary, or run the command in its network"
            )
        return connection.info()


def _behind_sentinel(connection: SourceConnection, address: SourceAddress, login: Login) -> Source:
    try:
        entries = map(sentinel_entry, items(connection.ask("SENTINEL", "MASTERS")))
    except Refused as error:
        raise Unreachable(
            f"the sentinel at {address.host}:{address.port} refuses SENTINEL MASTERS; allow it: {error!s}"
        ) from None
    services = {entry.fields["name"]: entry for entry in entries}
    if address.service not in services and (address.service or len(services) != 1):
        names = ", ".join(sorted(services)) or "none"
        raise UsageError(
            f"the sentinel at {address.host}:{address.port} watches {names}; write the name behind the address: /NAME"
        )
    entry = services[address.service] if address.service else next(iter(services.values()))
    if not (run_id := entry.fields.get("runid")):
        raise Unreachable(f"the sentinel at {address.host}:{address.port} has not reached its primary yet; try again")
    server = _with_tls_name(SourceServer(entry.address, entry.port), login, [address.host])
    fields = _require_identity(server, login, "its primary", lambda found: found.info("server").get("run_id") == run_id)
    return _replicated(server, fields, login, "sentinel")


def _replicated(server: SourceServer, fields: Mapping[str, str], login: Login, topology: Topology) -> Source:
    """A source with one primary. When the server is a replica, its primary counts."""
    if fields.get("role") == "slave":
        return _replicated(*_primary_of(server, fields, login), login, topology)
    lines = [value for name, value in fields.items() if name.startswith("slave") and name[5:].isdigit()]
    known = [dict(part.split("=", 1) for part in line.split(",") if "=" in part) for line in lines]
    reported = dict.fromkeys(SourceServer(one["ip"], int(one["port"]), False) for one in known if one["ip"] != RELAY_NAME)
    replicas = tuple(_with_tls_name(replica, login, [_name_of(server)]) for replica in reported)
    borrowed = str(replicas[0]) if replicas and topology == "sentinel" else ""
    primary = replace(server, databases=_databases(server, fields, login), announce_as=borrowed, run_id=fields.get("run_id", ""))
    servers = _with_idle_timeout((primary, *replicas), server, login)
    return Source(topology if replicas or topology == "sentinel" else "standalone", *engine_in(fields), servers, login)


def _primary_of(replica: SourceServer, fields: Mapping[str, str], login: Login) -> tuple[SourceServer, dict[str, str]]:
    """The primary of a replica, with the fields of its INFO."""
    if fields.get("master_link_status") != "up":
        raise CheckFailed(f"{replica} is a replica that is not in sync; name the primary")
    primary = _with_tls_name(SourceServer(fields["master_host"], int(fields["master_port"])), login, [_name_of(replica)])

    def has_same_history(connection: SourceConnection) -> bool:
        return connection.info("replication").get("master_replid") == fields.get("master_replid")

    try:
        found = _require_identity(primary, login, "its primary", has_same_history)
    except SourceLoginRefused:
        raise
    except Unreachable as error:
        advice = "name the address at which this machine reaches its primary"
        raise Unreachable(f"{replica} is a replica: {advice} (", error, ")") from None
    if found.get("role") == "slave":
        raise CheckFailed(f"{replica} is a replica of {primary}, and that is one too; name the primary")
    return primary, found


def _cluster(connection: SourceConnection, fields: Mapping[str, str], first: SourceServer, login: Login) -> Source:
    try:
        answer = text(connection.ask("CLUSTER", "NODES"))
    except Refused as error:
        if is_unknown_command(error) or "cluster support disabled" in str(error):
            raise _proxy_error(first, "calls itself a cluster, but shows no nodes") from None
        raise
    if failing := next((node for node in cluster_nodes(answer) if node.is_failing and node.slots), None):
        raise CheckFailed(
            f"the primary {failing.address}:{failing.port} of the cluster is failing, so its keys would stay behind; run the "
            "command again when it is back, or a replica has taken over"
        )
    nodes = [node for node in cluster_nodes(answer) if not node.is_failing and not node.in_handshake]
    if any(node.open_slots for node in nodes):
        raise CheckFailed("the cluster is moving slots; wait until that has ended, or fix it with redis-cli --cluster fix")
    databases, host_names = _databases(first, fields, login, "cluster-databases"), _host_names(answer)
    servers = []
    for node in sorted(nodes, key=lambda node: node.slots):
        if node.slots or not node.is_primary:
            reported = SourceServer(node.address or first.host, node.port, node.is_primary, node.slots, databases)
            server = _with_tls_name(reported, login, [host_names[node.node_id], _name_of(first)])
            servers.append(_identified(server, login, node.node_id) if node.is_primary else server)
    return Source("cluster", *engine_in(fields), _with_idle_timeout(servers, first, login), login)


def _with_idle_timeout(servers: Iterable[SourceServer], asked: SourceServer, login: Login) -> tuple[SourceServer, ...]:
    """Give all servers the `timeout` of the one that is `asked`, because a replica need not be reachable."""
    with SourceConnection(asked, login) as connection:
        parameters = probe_settings(connection, "timeout").parameters or {}
    seconds = int(parameters.get("timeout", 0))
    return tuple(replace(server, idle_timeout_seconds=seconds) for server in servers)


def _host_names(answer: str) -> dict[str, str]:
    """The host name that each node announces in CLUSTER NODES, by its id; empty without any."""
    lines = (line.split() for line in answer.splitlines() if line.strip())
    return {node_id: f"{endpoint},".split(",")[1] for node_id, endpoint, *_ in lines}


def _identified(server: SourceServer, login: Login, node_id: str) -> SourceServer:
    """A primary of a cluster that has proven to be the node with this id."""

    def is_it(connection: SourceConnection) -> bool:
        nodes = cluster_nodes(text(connection.ask("CLUSTER", "NODES"))) if _mode(connection.info("server")) == "cluster" else ()
        return any("myself" in node.flags and node.node_id == node_id for node in nodes)

    return replace(server, run_id=_require_identity(server, login, "one of its primaries", is_it).get("run_id", ""))


def no_return_to(engine: str, version: str) -> str:
    """Why data cannot return to a source; empty when it can."""
    if engine == "redis" and version_key(version) < OLDEST_FOR_RETURN:
        return f"there is no return to Redis {version}: it cannot tell exactly when keys expire, as Redis 7.0 can"
    return ""


def engine_in(fields: Mapping[str, str]) -> tuple[EngineName, str]:
    """Engine and version, from the fields of INFO."""
    return ("valkey", fields["valkey_version"]) if "valkey_version" in fields else ("redis", fields.get("redis_version", "0.0"))


def _databases(server: SourceServer, fields: Mapping[str, str], login: Login, parameter: str = "databases") -> int:
    """The server's database count. If CONFIG GET is refused, it is inferred from SELECT and the databases in use."""
    used = max(keys_by_database(fields), default=0) + 1
    with SourceConnection(server, login) as connection:
        if (parameters := probe_settings(connection, parameter).parameters) is not None:
            return max(used, int(parameters.get(parameter, 0)))
        with suppress(Refused):
            connection.ask("SELECT", DEFAULT_DATABASES - 1)
            return max(used, DEFAULT_DATABASES)
    return used
