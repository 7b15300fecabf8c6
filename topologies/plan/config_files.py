"""The configuration files of each node, as text: pure functions of the plan and the passwords."""

from collections.abc import Mapping
from typing import Any

from topologies.paths import NODE_SCRIPTS
from topologies.plan.addresses import addressing_of
from topologies.plan.certificates import NO_CERTIFICATES, NodeCertificates
from topologies.plan.memory import SENTINEL_CLIENT_BUFFERS, client_limits
from topologies.plan.nodes import Kind, Plan, PlannedNode, tls_port_offset
from topologies.plan.other_hosts import host_variables
from topologies.plan.redis_conf_parameters import data_node_parameters, sentinel_parameters, tls_parameters
from topologies.security.acl_rules import DATA_NODES, data_node_rules, sentinel_rules
from topologies.security.password_generations import password_hash
from topologies.spec.acl_syntax import with_named_channels
from topologies.spec.default_objectives import failover_bound_seconds, policy_of
from topologies.spec.fields.stack import Spec
from topologies.spec.ports_and_subnets import BUS_PORT, MIGRATE_PORT
from topologies.spec.user_names import APPLICATION_USER, DEFAULT_USER

CONFIG = "/config"
DATA = "/data"
SCRIPTS = "scripts"
DATA_CONF = "data/declared.conf"
CA_FILE = "ca.crt"
"""In the folder of each kind of node: the certificates with which servers and clients check each other."""
TLS_ARGUMENT = "tls"
CERTIFICATE_FILE = "tls.pem"
"""In the folder of each node: its certificate and its private key."""
BUS_FILE = "data/bus.pem"
BUS_LISTENER = {
    "tls-cert-file": f"{CONFIG}/{BUS_FILE}",
    "tls-key-file": f"{CONFIG}/{BUS_FILE}",
    "tls-ca-cert-file": f"{CONFIG}/{BUS_FILE}",
    "tls-auth-clients": "yes",
    "tls-port": str(MIGRATE_PORT),
}
BUS_PROTOCOLS = {"tls-cluster": "yes", "tls-replication": "no"}
BUS_ANNOUNCEMENT = {"cluster-announce-tls-port": "0"}
"""With 0, Redis 7.0 announces only its plain port, from which its replicas then copy. Later servers announce both ports, and
modules such as Search reach other shards at the one with TLS."""


def trusted_certificates(kind: Kind) -> str:
    """The path of the CA file for a kind of node."""
    return f"{CONFIG}/{kind}/{CA_FILE}"


def bus_parameters(spec: Spec) -> dict[str, str]:
    """Further parameters of a cluster without `tls`, in an order in which a running server accepts them one by one."""
    return BUS_LISTENER | BUS_PROTOCOLS | BUS_ANNOUNCEMENT if spec.has_bus_certificate else {}


def _quoted(value: str) -> str:
    return f'"{value}"' if value == "" or (" " in value and "{" in value) else value


def _data_conf(plan: Plan, passwords: Mapping[str, str]) -> str:
    """The declared parameters of all data nodes. They are included last, so they override what the server wrote."""
    own = {
        "bind": plan.data_nodes[0].bind_address,
        "dir": DATA,
        "daemonize": "no",
        "logfile": "",
        "aclfile": f"{DATA}/active.acl",
        "masteruser": "replication",
        "masterauth": passwords["replication"],
    }
    if plan.spec.topology == "cluster":
        own["cluster-config-file"] = "nodes.conf"
        own["cluster-port"] = str(BUS_PORT)  # else it would follow the port for clients
    return as_file(own | data_node_parameters(plan.spec) | _encryption(plan.spec, "data") | bus_parameters(plan.spec))


def as_file(values: Mapping[str, str]) -> str:
    """Parameters in the format of a server's configuration file."""
    return "".join(f"{name} {_quoted(value)}\n" for name, value in values.items())


def _sentinel_conf(plan: Plan, passwords: Mapping[str, str]) -> str:
    node = plan.sentinels[0]
    own = {
        "port": str(node.plain_port),
        "bind": node.bind_address,
        "protected-mode": "no",
        "dir": DATA,
        "daemonize": "no",
        "logfile": "",
        "aclfile": f"{CONFIG}/sentinel/users.acl",
        "sentinel sentinel-user": "sentinel",
        "sentinel sentinel-pass": passwords["sentinel"],
    }
    return as_file(own | client_limits(SENTINEL_CLIENT_BUFFERS) | _encryption(plan.spec, "sentinel"))


def _encryption(spec: Spec, kind: Kind) -> dict[str, str]:
    """The TLS parameters shared by all nodes of a kind; the start script adds each node's certificate."""
    return {**tls_parameters(spec, kind), "tls-ca-cert-file": trusted_certificates(kind)} if spec.tls.is_on else {}


def _service_conf(plan: Plan, passwords: Mapping[str, str]) -> str:
    service = plan.spec.sentinel.service
    settings = sentinel_parameters(plan.spec) | {"auth-user": "sentinel", "auth-pass": passwords["sentinel"]}
    return "".join(f"sentinel {name} {service} {value}\n" for name, value in settings.items())


LOADING_RIGHTS = "~* &* +@all"
"""Rights of `default` when a server starts; it is off and has no password. Servers read their append-only file as this user, and
leave out every transaction, and every script with several writes, that it has no rights for (redis issue 14541, valkey 3983)."""


def _acl_files(spec: Spec, kind: Kind, passwords: Mapping[str, str], logins: Mapping[str, Any]) -> dict[str, str]:
    """`users.acl`, and `loading.acl` with which data nodes start (topologies/node/password_login.sh)."""
    rules = sentinel_rules(spec) if kind == "sentinel" else data_node_rules(spec)
    if kind == "data":
        rules |= {user: with_named_channels(rules[user]) for user in DATA_NODES}
    hashes = {user: (password_hash(passwords[user]), *logins.get(user, {}).get("also_valid", ())) for user in rules}
    users = {user: f"reset on {' '.join(f'#{digest}' for digest in hashes[user])} {rule}" for user, rule in rules.items()}
    off = "reset" if kind == "sentinel" else f"reset {LOADING_RIGHTS}"
    defaults = {"users.acl": users[APPLICATION_USER] if spec.password_only_login else off}
    if spec.passwordless_login:
        defaults["users.acl"] = f"reset on nopass {rules[APPLICATION_USER]}"
    defaults |= {} if kind == "sentinel" else {"loading.acl": off}
    return {
        name: "".join(f"user {user} {rule}\n" for user, rule in {DEFAULT_USER: default, **users}.items())
        for name, default in defaults.items()
    }


_UPDATE_EARLIER_SUPERVISOR = (
    '[ -z "${server:-}" ] || [ -n "${RUN:-}" ] || { . "$scripts/earlier_release.sh" && take_over_supervisor; }\n'
    '[ -z "${stopping:-}" ] || [ ! -e "${RUN:-}/outdated" ] || . "$scripts/load.sh"\n'
)
"""A running supervisor reads no file but node.env again. These lines give one of an earlier release the current functions."""


def _node_env(plan: Plan, node: PlannedNode) -> str:
    spec = plan.spec
    others = [other for other in plan.data_nodes if other.name != node.name]
    values = {
        "STACK": plan.stack,
        "NODE": node.name,
        "KIND": node.kind,
        "TOPOLOGY": spec.topology,
        "ENGINE": spec.engine.name,
        "IMAGE": plan.image,
        "MODULES": ",".join(spec.engine.modules or ()),
        "SHARDS": spec.shard_count,
        "INDEX": plan.index,
        "ADDRESS": node.announced_address,
        "PORT": node.plain_port,
        **({"PORT_BASE": addressing_of(spec, plan.index).port_base} if spec.announces_published_ports else {}),
        **({"TLS_PORT_OFFSET": tls_port_offset(spec)} if spec.announces_published_ports else {}),
        "TLS_MODE": spec.tls.mode,
        "LINK_PORT": plan.data_nodes[0].port,
        "BUS_PORT": node.bus_port,
        "PEERS": " ".join(other.announced_address for other in others),
        "SHARD_PEERS": " ".join(other.announced_address for other in others if other.shard == node.shard),
        "SENTINELS": " ".join(sentinel.announced_address for sentinel in plan.sentinels),
        "SENTINEL_PORT": plan.sentinels[0].plain_port if plan.sentinels else 0,
        "SENTINEL_LINK_PORT": plan.sentinels[0].port if plan.sentinels else 0,
        "SERVICE": spec.sentinel.service,
        "QUORUM": spec.sentinel.quorum,
        "RESTART": spec.restart_policy,
        "FAILOVER_BOUND_SECONDS": failover_bound_seconds(spec),
        "FAILOVER_ON_CRASH": "yes" if node.kind == "data" and policy_of(spec).fails_over_at_once else "no",
        "CORE_DUMPS": "yes" if spec.limits.core_dumps else "no",
        **host_variables(plan, node),
    }
    return "".join(f"{name}='{value}'\n" for name, value in values.items()) + _UPDATE_EARLIER_SUPERVISOR


def stack_files(
    plan: Plan,
    passwords: Mapping[str, str],
    certificates: NodeCertificates = NO_CERTIFICATES,
    logins: Mapping[str, Any] | None = None,
) -> dict[str, str]:
    """Files of a stack by path below the configuration volume; they hold secrets. `logins` as in `Inventory`.

    Files that all nodes of a kind share are in `data/` and `sentinel/`.
    """
    files = {f"{node.name}/node.env": _node_env(plan, node) for node in (*plan.nodes, *plan.surge)}
    files |= {f"data/{name}": text for name, text in _logins(plan.spec, "data", passwords, logins or {}).items()}
    files[DATA_CONF] = _data_conf(plan, passwords)
    if plan.sentinels:
        files |= {f"sentinel/{name}": text for name, text in _logins(plan.spec, "sentinel", passwords, logins or {}).items()}
        files["sentinel/declared.conf"] = _sentinel_conf(plan, passwords)
        files["sentinel/service.conf"] = _service_conf(plan, passwords)
    if certificates.ca:
        files |= {f"{node.name}/{CERTIFICATE_FILE}": certificates.nodes[node.name] for node in (*plan.nodes, *plan.surge)}
        files |= {f"{kind}/{CA_FILE}": certificates.ca for kind in {node.kind for node in plan.nodes}}
    if certificates.bus:
        files[BUS_FILE] = certificates.bus
    return files


def files_on_host(plan: Plan, docker_host: str, files: Mapping[str, str]) -> dict[str, str]:
    """The files that the nodes on a Docker host need; private keys of other nodes stay away from it."""
    elsewhere = {node.name for node in (*plan.nodes, *plan.surge) if node.docker_host != docker_host}
    own = {path: text for path, text in files.items() if path.partition("/")[0] not in elsewhere}
    if plan.spec.announces_hosts:  # a node that moves here announces this host from its first start
        own[DATA_CONF] += as_file({"cluster-announce-hostname": plan.host_address(docker_host)})
    return own


def _logins(spec: Spec, kind: Kind, passwords: Mapping[str, str], logins: Mapping[str, Any]) -> dict[str, str]:
    """Users of a kind of node, and the passwords that its own scripts need."""
    return {
        **_acl_files(spec, kind, passwords, logins),
        "admin.password": passwords["admin"],
        "monitor.password": passwords["monitor"],
    }


def shared_files() -> dict[str, str]:
    """Start and health scripts, the same for every node; no secret in them."""
    return {f"{SCRIPTS}/{path.name}": path.read_text(encoding="utf-8") for path in sorted(NODE_SCRIPTS.glob("*.sh"))}


def start_command(node: PlannedNode) -> list[str]:
    return ["sh", f"{CONFIG}/{SCRIPTS}/start.sh", *_arguments(node)]


def health_command(node: PlannedNode) -> list[str]:
    return ["CMD", "sh", f"{CONFIG}/{SCRIPTS}/health.sh", *_arguments(node)]


def _arguments(node: PlannedNode) -> list[str]:
    """The node's own folder, and whether its server has TLS. A change of that replaces the container."""
    return [f"{CONFIG}/{node.name}", *([TLS_ARGUMENT] if node.tls_port else [])]
