"""Stack outputs: the inventory (no secret) and, with passwords, what an application needs to connect."""

import math
from collections.abc import Callable, Mapping
from functools import partial
from typing import Any, get_args
from urllib.parse import quote

lazy from topologies.plan.config_files import bus_parameters
lazy from topologies.plan.endpoints import planned_endpoints
lazy from topologies.plan.nodes import Plan, PlannedNode
lazy from topologies.plan.redis_conf_parameters import data_node_parameters, sentinel_parameters, tls_parameters
lazy from topologies.security.acl_rules import data_node_rules, sentinel_rules
lazy from topologies.spec.default_objectives import policy_of
lazy from topologies.spec.failover_time import FaultKind
lazy from topologies.spec.fields.stack import Spec
lazy from topologies.spec.user_names import APPLICATION_USER
lazy from topologies.stack.endpoint_entry import EndpointEntry, Purpose
lazy from topologies.stack.inventory import SCHEMA_VERSION, Inventory

CONNECT_SECONDS = 1
"""In one data centre a connection takes milliseconds. Only an address where nothing runs needs the limit."""
COMMAND_SECONDS = 2
"""Longer than an ordinary command, even during a snapshot; shorter than the detection of a failed primary."""
ATTACH_SECONDS = 2
"""After a failover, until the other replicas follow. With `min_replicas_to_write` the new primary refuses writes until then."""
RESTART_SECONDS = 15
"""Without automatic failover: the restart of a node with an append-only file of some 100 MB, or a switchover."""


def reach(node: PlannedNode, port: int, published: int) -> tuple[str, int]:
    """Host and port for the machine that runs Pulumi: the published port, or the node's own address without one."""
    return (node.host, published) if published else (node.announced_address, port)


def entry(node: PlannedNode) -> dict[str, Any]:
    """A node as plain data; its schema is `topologies.stack.inventory.NodeEntry`."""
    return {
        "name": node.name,
        "role": node.role,
        "shard": node.shard,
        "member": node.member,
        "container": node.container,
        "volume": node.volume,
        "docker_host": node.docker_host,
        "address": node.announced_address,
        "port": node.port,
        "bus_port": node.bus_port,
        "host": reach(node, node.port, node.host_port)[0],
        "host_port": reach(node, node.port, node.host_port)[1],
        "tls_port": node.tls_port,
        "plain_port": node.plain_port if node.accepts_plaintext else 0,
        "published": [list(pair) for pair in node.published.items()],
    }


def inventory(
    plan: Plan,
    image_id: str,
    version: str,
    ca: str = "",
    certificates: Mapping[str, str] | None = None,
    logins: Mapping[str, Any] | None = None,
    primary: str = "",
) -> dict[str, Any]:
    """The stack output `inventory` as plain data; its schema is `topologies.stack.inventory.Inventory`.

    `certificates` are the fingerprints of the nodes' certificates. `primary` is the node that the URL leads to.
    """
    spec, shown = plan.spec, certificates or {}
    meant = plan.interpretation
    return {
        "schema_version": SCHEMA_VERSION,
        "topology": spec.topology,
        "stack": plan.stack,
        "owner": plan.owner,
        "engine": {
            "name": spec.engine.name,
            "version": version,
            "image": plan.image,
            "image_id": image_id,
            "user": plan.user,
            "modules": list(spec.engine.modules or ()),
        },
        "tls": spec.tls.is_on,
        "ca": ca,
        "network": {"name": plan.network, "subnet": plan.subnet},
        "nodes": [entry(node) | ({"certificate": shown[node.name]} if node.name in shown else {}) for node in plan.nodes],
        **({"endpoints": [found.model_dump(mode="json") for found in planned_endpoints(plan)]} if spec.endpoint else {}),
        "replicas": spec.replica_count,
        "sentinel": {
            "service": spec.sentinel.service,
            "quorum": spec.sentinel.quorum,
            "down_after_ms": round(spec.sentinel.down_after_seconds * 1000),
            "failover_timeout_ms": spec.sentinel.failover_timeout_seconds * 1000,
        }
        if spec.topology == "sentinel"
        else None,
        "cluster": {
            "node_timeout_ms": round(spec.cluster.node_timeout_seconds * 1000),
            "shards": spec.shard_count,
            "full_coverage": spec.cluster.full_coverage,
        }
        if spec.topology == "cluster"
        else None,
        "parameters": {
            "data": data_node_parameters(spec) | tls_parameters(spec, "data") | bus_parameters(spec) | dict(meant.parameters),
            "sentinel": sentinel_parameters(spec),
        },
        "users": {"data": data_node_rules(spec) | dict(meant.users), "sentinel": sentinel_rules(spec)},
        **({"logins": logins} if logins else {}),
        **({"primary": primary} if primary else {}),
        "spec": spec.as_data(),
    }


def as_present(inventory: Mapping[str, Any], present: Mapping[str, Mapping[str, Any]]) -> dict[str, Any]:
    """The inventory while some nodes still run as before; `present` has what is different there, by name."""
    return {**inventory, "nodes": [{**node, **present.get(node["name"], {})} for node in inventory["nodes"]]}


def timing(spec: Spec) -> dict[str, int]:
    """How long a client should wait for a connection and for a reply, and for how long it should retry, in seconds.

    `patience_seconds` is longer than any failover with a known limit, and includes what clients notice later than servers.
    docs/guide/connecting.md explains the numbers.
    """
    policy = policy_of(spec)
    windows = [bound.with_slack for kind in get_args(FaultKind) if (bound := policy.failover(kind))]
    window = max(windows, default=RESTART_SECONDS)
    return {
        "connect_seconds": CONNECT_SECONDS,
        "command_seconds": COMMAND_SECONDS,
        "patience_seconds": math.ceil(window + ATTACH_SECONDS + COMMAND_SECONDS + CONNECT_SECONDS),
    }


def connection(plan: Plan, passwords: Mapping[str, str], ca: str = "", primary: str = "") -> dict[str, Any]:
    """URLs and settings for applications, inside the stack's network and on the host; includes a password.

    With TLS they lead to the encrypted ports, and `ca` has the certificates for checking the servers. `plaintext` has the other
    ports as long as they are open. The `url` leads to the endpoint, or else to the node called `primary` (default: the first).
    """
    password = passwords[APPLICATION_USER]
    user, name = "" if plan.spec.password_only_login else APPLICATION_USER, plan.spec.network.announce
    user_info = f"{user}:{quote(password, safe='')}"
    leader = next((node for node in plan.data_nodes if node.name == primary), plan.primaries[0])

    def side(at: Any, scheme: str) -> dict[str, Any]:
        nodes = [list(at(node)) for node in plan.data_nodes]
        host, port = at(leader)
        first = f"{scheme}://{user_info}@{host}:{port}/0"
        if plan.spec.topology == "standalone":
            return {"url": first}
        if plan.spec.topology == "replication":
            return {
                "url": first,
                "nodes": nodes,
                "primary": "ask each node for ROLE: the one that answers master is the primary",
            }
        if plan.spec.topology == "sentinel":
            return {"sentinels": [list(at(node)) for node in plan.sentinels], "service": plan.spec.sentinel.service}
        return {"url": first, "startup_nodes": nodes}

    def sides(inside: Any, outside: Any, scheme: str) -> dict[str, Any]:
        """How to connect from containers in the stack's network, and from the host. Both reach what nodes announce elsewhere."""
        within, login = _remap(plan, inside), f"{scheme}://{user_info}"
        return {
            "inside": side(inside, scheme) | _endpoint_urls(plan, login, True) | ({"address_remap": within} if within else {}),
            "host": side(outside, scheme)
            | _endpoint_urls(plan, login, False)
            | {"address_remap": {} if plan.spec.announces_published_ports else _remap(plan, outside)},
        }

    plain = sides(
        lambda node: (node.client_address, node.plain_port),
        lambda node: (name, node.plain_port) if name else reach(node, node.plain_port, node.plain_host_port),
        "redis",
    )
    encrypted = partial(
        sides,
        lambda node: (node.client_address, node.tls_port),
        lambda node: (name, node.tls_port) if name else reach(node, node.tls_port, node.tls_host_port),
        "rediss",
    )
    tls = plan.spec.tls
    return {
        "topology": plan.spec.topology,
        "username": APPLICATION_USER,
        "password": password,
        **({"password_only_login": True} if plan.spec.password_only_login else {}),
        **({"passwordless_login": True} if plan.spec.passwordless_login else {}),
        "timing": timing(plan.spec),
        "network": plan.network,
        **({**encrypted(), "ca": ca} if tls.is_on else plain),
        **({"plaintext": plain} if tls.mode == "preferred" else {}),
    }


def _endpoint_urls(plan: Plan, login: str, in_network: bool) -> dict[str, Any]:
    """`url` and `read_url`; none without an endpoint.

    Outside the network, they have `endpoint.name`, or else the first Docker host. Each of several hosts also has its own.
    """
    if plan.spec.endpoint is None:
        return {}

    def urls(found: EndpointEntry, name: str | None = None) -> dict[str, str]:
        write, read = (found.reach(purpose, in_network, tls=login.startswith("rediss")) for purpose in get_args(Purpose))
        return {key: f"{login}@{name or host}:{port}/0" for key, (host, port) in (("url", write), ("read_url", read))}

    entries = planned_endpoints(plan)
    shared = urls(entries[0], None if in_network else plan.spec.endpoint.name)
    by_host = {found.docker_host: urls(found) for found in entries}
    return {**shared, "endpoints": by_host} if plan.spec.hosts and not in_network else shared


def with_primary(connection: Mapping[str, Any], inventory: Inventory, name: str) -> dict[str, Any]:
    """The output `connection` with URLs that lead to the node called `name`, which it may not list after a failed update."""
    node, changed = inventory.node(name), dict(connection)
    for side in changed.keys() & {"inside", "host"}:
        login = changed[side]["url"].rpartition("@")[0]
        port = (node.tls_port if login.startswith("rediss:") else node.plain_port) or node.port
        published = node.host_port if port == node.port else dict(node.published).get(port, port)
        place = f"{node.address}:{port}" if side == "inside" else f"{inventory.announced_name or node.host}:{published}"
        changed[side] = {**changed[side], "url": f"{login}@{place}/0"}
    if "plaintext" in changed:
        changed["plaintext"] = with_primary(changed["plaintext"], inventory, name)
    return changed


def _remap(plan: Plan, at: Callable[[PlannedNode], tuple[str, int]]) -> dict[str, str]:
    """Where clients reach what nodes announce, as far as it is elsewhere."""
    announced = {
        (plan.announced_name(node) or node.client_address, port): at(node)
        for node in plan.nodes
        for port in (node.port, node.tls_port, node.plain_port)
        if port
    }
    return {f"{host}:{port}": "{}:{}".format(*where) for (host, port), where in announced.items() if where != (host, port)}
