"""Finds out what answers at an address, with the commands that client libraries send for that."""

from collections.abc import Mapping
from contextlib import suppress
from dataclasses import dataclass, field, replace
from typing import Any, Literal

import redis

from topologies.drills.external.address import Address, Server, name_of
from topologies.errors import CheckFailed, NotOurs, Unreachable, UsageError
from topologies.servers.connect import new_connection, open_client
from topologies.servers.foreign_server import entry_logins, tls_problem
from topologies.servers.replies import pairs
from topologies.servers.server_connection import Refused, ServerConnection, is_drop
from topologies.servers.timeouts import Timeouts
from topologies.util.waiting import retry

FIRST_TIMEOUTS = Timeouts(connect_seconds=5.0, command_seconds=5.0)
LOOK_TIMEOUTS = Timeouts(connect_seconds=1.0, command_seconds=1.0)
"""For looks during the drill, when some servers are expected to be silent."""
SENTINEL_INFO_SECONDS = 12.0
"""A sentinel reads the identity of its primary every ten seconds, so it lags behind a restart."""
POLL_SECONDS = 0.5
NO_STREAMS = "has no streams, which the drill writes; it needs Redis 5 or later, and a proxy that passes XADD and XRANGE on"


class LoginRefused(Unreachable):
    """The server wants another user or password."""


@dataclass(frozen=True)
class Login:
    user: str = ""
    password: str = field(default="", repr=False)


@dataclass(frozen=True, kw_only=True)
class Layout:
    """With the kind `address`, one server or proxy is all that a client knows. `primaries` and `slots` are by shard."""

    kind: Literal["address", "sentinel", "cluster"]
    primaries: Mapping[int, Server]
    replicas: tuple[Server, ...] = ()
    slots: Mapping[int, tuple[tuple[int, int], ...]] = field(default_factory=dict)
    database: int = 0
    sentinels: tuple[Server, ...] = ()
    service: str = ""
    sentinel_login: Login = field(default_factory=Login)

    @property
    def servers(self) -> tuple[Server, ...]:
        return (*self.primaries.values(), *self.replicas)


def connect(address: Address, server: Server, timeouts: Timeouts, *, login: Login | None = None, database: int = 0) -> Any:
    """A client of one server, with the login of the address unless another is given. It resolves the name anew."""
    login = login or Login(address.user, address.password)
    return open_client(
        server,
        login.user or None,
        login.password,
        timeouts=timeouts,
        ca=address.ca,
        tls=address.tls_for(server[0]),
        protocol=2,
        db=database,
        decode_responses=True,
        encoding_errors="replace",
    )


def read_infos(client: Any) -> list[dict[str, Any]]:
    """The fields of INFO, once for each server that answers through this client; none if the login or a proxy forbids it.

    Envoy 1.36 returns an array with the reply of each of its servers. Later versions merge them into one.
    """
    parse = client.response_callbacks["INFO"]
    try:
        reply = client.execute_command(b"INFO")  # redis-py parses no reply to a command that is named in bytes
    except redis.ResponseError:
        return []
    texts = reply if isinstance(reply, list) else [reply]
    return [parse(text) for text in texts if isinstance(text, str)]


def read_info(client: Any) -> dict[str, Any]:
    """The fields of INFO, if exactly one server shows them."""
    infos = read_infos(client)
    return infos[0] if len(infos) == 1 else {}


def discover(address: Address) -> Layout:
    """Raises LoginRefused, Unreachable, NotOurs, CheckFailed or UsageError. Nothing is written."""
    entry = (address.host, address.port)
    try:
        login, mode = _log_in(address)
        with connect(address, entry, FIRST_TIMEOUTS, login=login) as client:
            if mode == "sentinel":
                return _behind_sentinel(client, address, login)
            database = _database(address, is_cluster=mode == "cluster")
            if mode == "cluster":
                return cluster_layout(client, address.host)
            return Layout(kind="address", primaries={1: entry}, database=database)
    except (redis.RedisError, OSError) as error:
        if is_drop(error) and _drops_streams(address):
            raise CheckFailed(f"{address} {NO_STREAMS}. Behind twemproxy, drill each server by its own address") from None
        raise explain(address, entry, error) from None


def explain(address: Address, server: Server, error: Exception) -> Unreachable:
    """The error for a server that cannot be used before the drill."""
    name = name_of(server)
    if isinstance(error, redis.AuthenticationError):
        return LoginRefused(f"{name} wants another user or password ({str(error).rstrip('.')})")
    if isinstance(error, redis.ResponseError):
        return Unreachable(f"{name} refuses a command that its clients need: {error}; allow it for this user")
    problem = tls_problem(error, is_private_ca=address.is_private_ca, has_certificate=bool(address.certificate))
    if address.ca and problem:
        return Unreachable(f"{name} {problem}: {error}")
    if server != (address.host, address.port):
        return Unreachable(f"{address} names {name}, which this machine cannot use: {error} Run the drill where its clients run")
    if address.ca:
        return Unreachable(f"{name} cannot be reached with TLS: {error} Check the address, --ca, --cert and --key")
    return Unreachable(f"{name} cannot be reached: {error} Check the address, and begin it with rediss:// for TLS")


def _log_in(address: Address) -> tuple[Login, str]:
    """The login that works at the address, and the mode of the server there. Only a sentinel may have a login of its own."""
    own = Login(address.user, address.password)
    candidates = entry_logins(
        address.user, address.password, sentinel_user=address.sentinel_user, sentinel_password=address.sentinel_password
    )
    refusals = {}
    for user, password in candidates:
        login = Login(user, password)
        try:
            with connect(address, (address.host, address.port), FIRST_TIMEOUTS, login=login) as client:
                mode = _mode(client)
        except redis.AuthenticationError as error:
            refusals[login] = error
            continue
        if mode == "sentinel" or login == own:
            return login, mode
    raise refusals[own]


def _mode(client: Any) -> str:
    """Envoy calls itself a cluster in INFO, but clients treat it as a single server. So that claim has to be confirmed."""
    info = read_info(client)
    claimed = info.get("redis_mode") or info.get("server_mode")
    if claimed not in ("standalone", "sentinel"):
        with suppress(redis.ResponseError):  # HELLO needs no permission
            claimed = pairs(client.execute_command("HELLO", 2)).get("mode", claimed)
    if claimed in ("standalone", "sentinel"):
        return str(claimed)
    try:
        if client.execute_command("CLUSTER", "SLOTS") or claimed == "cluster":
            return "cluster"
    except redis.ResponseError as error:
        if claimed == "cluster" and isinstance(error, redis.exceptions.NoPermissionError):
            raise
    with suppress(redis.ResponseError):
        client.sentinel_masters()
        return "sentinel"
    return "standalone"


def _drops_streams(address: Address) -> bool:
    """Whether the address answers PING, and closes the connection at a command for streams.

    twemproxy does that at every command that it does not know, and so already at the greeting of redis-py.
    """
    entry = (address.host, address.port)
    tls = address.tls_for(address.host)
    bare = new_connection(entry, address.user, address.password, FIRST_TIMEOUTS, decode=True, ca=address.ca, tls=tls)
    has_answered = False
    try:
        with ServerConnection[Any](str(address), bare) as connection:
            connection.ask("PING")
            has_answered = True
            connection.ask("XRANGE", "redis-topologies:probe", "-", "+", "COUNT", 1)
    except (Refused, Unreachable) as error:
        return has_answered and is_drop(error)
    return False


def _database(address: Address, *, is_cluster: bool) -> int:
    if address.path in ("", "0"):
        return 0
    if is_cluster or not address.path.isdecimal():
        raise UsageError(f"{address} is no sentinel, and has no database {address.path}; leave /{address.path} out")
    return int(address.path)


def _behind_sentinel(client: Any, address: Address, login: Login) -> Layout:
    watched = client.sentinel_masters()
    service = address.path
    if not service and len(watched) == 1:
        (service,) = watched
    if service not in watched:
        names = ", ".join(sorted(watched)) or "nothing"
        raise UsageError(f"the sentinel at {address} watches {names}; write the name behind the address: /NAME")
    primary = retry(
        "the sentinel", lambda: _proven_primary(client, address, service), SENTINEL_INFO_SECONDS, POLL_SECONDS, on=NotOurs
    )
    replicas: list[Any] = []
    others: list[Any] = []
    with suppress(redis.ResponseError):  # a client can do without both lists
        others = client.sentinel_sentinels(service)
        replicas = client.sentinel_slaves(service)
    return Layout(
        kind="sentinel",
        primaries={1: primary},
        replicas=tuple(map(_server_of, replicas)),
        sentinels=((address.host, address.port), *map(_server_of, others)),
        service=service,
        sentinel_login=login,
    )


def _server_of(entry: Mapping[str, Any]) -> Server:
    return str(entry["ip"]), int(entry["port"])


def _proven_primary(sentinel: Any, address: Address, service: str) -> Server:
    """Behind port forwarding or NAT, another server may answer at the address that a sentinel names."""
    entry = sentinel.sentinel_masters()[service]
    primary = _server_of(entry)
    run_id = str(entry.get("runid", ""))
    try:
        with connect(address, primary, FIRST_TIMEOUTS) as client:
            found = read_info(client).get("run_id")
    except (redis.RedisError, OSError) as error:
        raise explain(address, primary, error) from None
    if run_id and isinstance(found, str) and found != run_id:
        raise NotOurs(
            f"{address} names {name_of(primary)} as its primary, but from this machine another server answers there; "
            "nothing was written. Run the drill where its clients run"
        )
    return primary


def cluster_layout(client: Any, asked_host: str) -> Layout:
    """A node that announces no host is reached at the one that was asked."""
    slots: dict[Server, list[tuple[int, int]]] = {}
    replicas: dict[Server, None] = {}
    for first, last, *nodes in sorted(client.execute_command("CLUSTER", "SLOTS"), key=lambda entry: entry[0]):
        primary, *others = [(host or asked_host, int(port)) for host, port, *_ in nodes]
        slots.setdefault(primary, []).append((first, last))
        replicas.update(dict.fromkeys(others))
    if not slots:
        raise Unreachable(f"the cluster at {asked_host} has no slots; create it first")
    return Layout(
        kind="cluster",
        primaries=dict(enumerate(slots, start=1)),
        replicas=tuple(replicas),
        slots={shard: tuple(ranges) for shard, ranges in enumerate(slots.values(), start=1)},
    )


def rediscover(address: Address, first: Layout) -> Layout | None:
    """The layout now, from the first sentinel or node that answers. None if none does."""
    if first.kind == "address":
        return first
    guides = first.sentinels if first.kind == "sentinel" else ((address.host, address.port), *first.servers)
    for guide in guides:
        with suppress(redis.RedisError, OSError, Unreachable, KeyError):
            if first.kind == "cluster":
                with connect(address, guide, LOOK_TIMEOUTS) as client:
                    return cluster_layout(client, guide[0])
            with connect(address, guide, LOOK_TIMEOUTS, login=first.sentinel_login) as client:
                return replace(first, primaries={1: _server_of(client.sentinel_masters()[first.service])})
    return None
