"""Renders the endpoint's HAProxy configuration and Lua settings for the configuration volume. Pure; no file holds a secret."""

import json
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path

from topologies.endpoint.bounds import silence_seconds
from topologies.plan.addresses import addressing_of
from topologies.plan.endpoints import planned_endpoints
from topologies.plan.nodes import Plan, node_name
from topologies.spec.ports_and_subnets import DATA_PORT, MAX_MEMBERS, SENTINEL_PORT
from topologies.stack.endpoint_entry import CHECK_PORT, Listener

FOLDER = "/config/endpoint"
CA_FILE = "/config/data/ca.crt"
PASSWORD_FILE = "/config/data/monitor.password"  # noqa: S105 - a path
ADMIN_PASSWORD_FILE = "/config/data/admin.password"  # noqa: S105 - a path
SOCKETS = "unix@/tmp"
MAX_SENTINELS = 7

IDLE_CONNECTIONS = """\
    # The longest that HAProxy allows: subscribers and blocking commands are silent. Keepalives find peers that are gone.
    timeout client 24d
    timeout server 24d
    timeout client-fin 30s
    timeout server-fin 30s
    option tcpka
    clitcpka-idle 60s
    srvtcpka-idle 60s"""
HEAD = f"""\
global
    log stdout format raw local0
    # With one thread and no forced yield, no connection is routed while the primary changes.
    nbthread 1
    tune.lua.forced-yield 1000000
    hard-stop-after 1s
    stats socket {SOCKETS}/runtime-api mode 600 level admin
    lua-load {FOLDER}/proxy.lua {FOLDER}

defaults
    mode tcp
    # One lost SYN is sent again in this time.
    timeout connect 1500ms
    retries 0
{IDLE_CONNECTIONS}
"""
CHECK = f"""\
frontend check
    mode http
    bind :{CHECK_PORT}
    maxconn 100
    timeout client 5s
    http-request use-service lua.check
"""


@dataclass(frozen=True)
class _Server:
    """A data node or sentinel that the stack has, or would have after scaling up."""

    name: str
    address: str
    port: int

    @property
    def is_sentinel(self) -> bool:
        return self.port == SENTINEL_PORT


def endpoint_files(plan: Plan) -> dict[str, str]:
    """Return the text of each file by its path on the configuration volume. A stack without an endpoint has no files."""
    if plan.spec.endpoint is None:
        return {}
    settings = f"return {lua_literal(_settings(plan, plan.spec.endpoint.wait_seconds))}\n"
    return {f"endpoint/{name}": text for name, text in {**boot_files(plan), "settings.lua": settings}.items()}


def boot_files(plan: Plan) -> dict[str, str]:
    """Return the files that HAProxy reads only when it starts, so that a change to them replaces its container.

    They list every server that the stack could ever have. Scaling, rotation and a change of topology therefore do not alter them.
    """
    scripts = {path.name: path.read_text(encoding="utf-8") for path in sorted(Path(__file__).parent.glob("*.lua"))}
    servers, entry, check = list(_servers(plan)), planned_endpoints(plan)[0], scripts.pop("balancer_check.lua")
    sections = [_listener(listener, servers) for listener in entry.listeners]
    if entry.check_port:
        scripts["proxy.lua"] += check
        sections.append(CHECK)
    sections += [_encrypted_watch(server) for server in servers if plan.spec.tls.is_on]
    return {**scripts, "haproxy.cfg": "\n".join([HEAD, *sections])}


def _servers(plan: Plan) -> Iterator[_Server]:
    addressing = addressing_of(plan.spec, plan.index)
    for member in range(1, MAX_MEMBERS + 1):
        yield _Server(node_name(plan.spec, 1, member), addressing.address(addressing.data_octet(1, member)), DATA_PORT)
    for number in range(1, MAX_SENTINELS + 1):
        yield _Server(f"sentinel-{number}", addressing.address(addressing.sentinel_octet(number)), SENTINEL_PORT)


def _listener(listener: Listener, servers: list[_Server]) -> str:
    """Render the `listen` section of one port for clients.

    The Lua script picks the node for each connection. All servers have weight 0, so HAProxy never picks one itself.
    """
    nodes = [server for server in servers if not server.is_sentinel]
    return (
        f"listen {listener.purpose}{'-tls' if listener.tls else ''}\n"
        f"    bind :{listener.port}\n"
        "    tcp-request inspect-delay 24d\n"
        f"    tcp-request content lua.{listener.purpose}\n"
        "    tcp-request content use-service lua.full if { var(txn.is_full) -m found }\n"
        "    tcp-request content reject unless { var(txn.node) -m found }\n"
        "    tcp-response content lua.connected\n"
        "    use-server %[var(txn.node)] if TRUE\n"
    ) + "".join(f"    server {node.name} {node.address}:{node.port + listener.tls} weight 0\n" for node in nodes)


def _encrypted_watch(server: _Server) -> str:
    """Render a local socket through which the Lua script reaches one server over TLS.

    The section has no `server` line: `trust.lua` adds that at run time, so that a new CA needs no restart.
    """
    return f"listen watch-{server.name}\n    bind {SOCKETS}/{server.name} mode 600\n"


def _settings(plan: Plan, wait_seconds: float) -> dict[str, object]:
    """Return the content of `settings.lua`, which the running endpoint reads again when it changes."""
    spec, declared = plan.spec, {node.name for node in plan.nodes}

    def described(server: _Server) -> dict[str, object]:
        """Describe a server. `watched_at` lists both ports, because only one may be open while TLS is being switched."""
        encrypted = [f"{SOCKETS}/{server.name}"] if spec.tls.is_on else []
        plain = [f"{server.address}:{server.port}"] if spec.tls.accepts_plaintext else []
        return {
            "name": server.name,
            "is_sentinel": server.is_sentinel,
            "is_declared": server.name in declared,
            "tls_address": f"{server.address}:{server.port + 1}",
            "watched_at": encrypted + plain,
        }

    return {
        "service": spec.sentinel.service,
        "wait_seconds": wait_seconds,
        "silence_seconds": silence_seconds(spec),
        "min_replicas": spec.replication.min_replicas_to_write,
        "max_lag_seconds": spec.replication.max_lag_seconds,
        "password_file": PASSWORD_FILE,
        "admin_password_file": ADMIN_PASSWORD_FILE,
        "has_password_login": spec.password_only_login or spec.passwordless_login,
        "runtime_api": f"{SOCKETS}/runtime-api",
        **({"ca_file": CA_FILE} if spec.tls.is_on else {}),
        "servers": {server.address: described(server) for server in _servers(plan)},
    }


def lua_literal(value: object) -> str:
    """Write a value as a Lua literal. Numbers, booleans and ASCII strings are written as in JSON."""
    if isinstance(value, Mapping):
        return "{" + ", ".join(f"[{lua_literal(key)}] = {lua_literal(item)}" for key, item in value.items()) + "}"
    return "{" + ", ".join(map(lua_literal, value)) + "}" if isinstance(value, list) else json.dumps(value)
