"""The plan of a stack: nodes, addresses, ports, volumes, limits and replacement order, decided without Docker.

A pure function of the spec, the stack's name and its slot index (`topologies/plan/addresses.py`).
"""

import hashlib
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field, replace
from typing import Literal

from topologies.plan.addresses import Addressing, addressing_of
from topologies.plan.interpretation import AS_WRITTEN, Interpretation
from topologies.plan.memory import SENTINEL_CONTAINER_LIMIT, container_limit
from topologies.plan.placement import Place, place_nodes
from topologies.plan.stop_order import stop_order
from topologies.spec.engine_candidates import built_image, official_image
from topologies.spec.engine_versions import release
from topologies.spec.fields.stack import LimitsSpec, Spec
from topologies.spec.host_names import LOCAL_HOST
from topologies.spec.ports_and_subnets import (
    AGENT_OCTET,
    BUS_PORT,
    DATA_PORT,
    FILES_OCTET,
    SENTINEL_PORT,
    TLS_PORT_DISTANCE,
    port_shift,
)

Kind = Literal["data", "sentinel"]

LABEL_PREFIX = "redis-topologies"
CLIENT_IMAGE = "redis-topologies/client:1"
"""For everything that runs beside the nodes: backup agent, load, helpers."""
MODULES_LABEL = f"{LABEL_PREFIX}.modules"
"""Label on data nodes that load modules. Changing the modules changes it, which triggers a rolling replacement."""
TEMPORARY_REPLICA = f"{LABEL_PREFIX}.surge"
"""Label on temporary replicas, see `operations/converge/temporary_replicas.py`."""
PARAMETERS_LABEL = f"{LABEL_PREFIX}.parameters"
"""A digest of declared parameters, image and raised limits, on the carrier; see `provision/preflight/parameter_trial.py`."""
AS_WRITTEN_LABEL = f"{LABEL_PREFIX}.as-written"
"""On the carrier: whether the temporary server has taken parameters and users as they are written, `yes` or `no`."""
TLS_LABEL = f"{LABEL_PREFIX}.tls"
"""The mode of encryption, on the carrier; none without TLS."""
PLACES_LABEL = f"{LABEL_PREFIX}.places"
"""On the carrier of every Docker host: which node is on which host, as `written_places` gives it. None without `hosts`."""
PORT_LABEL = f"{LABEL_PREFIX}.port"
"""On each node that announces its published ports: its port for plaintext, which is the same on both sides."""
FORWARDER_LABEL = f"{LABEL_PREFIX}.forwards-to"
"""On the container of a Compose service that leads to a stack: the name of that stack. Compose owns the container."""
ONE_HOP = {"net.ipv4.ip_default_ttl": "1"}
"""The Docker host does not forward the packets of such a container, so no other machine can complete a connection to it."""
DEFAULT_LIMITS = LimitsSpec()


@dataclass(frozen=True)
class PlannedNode:
    """One server process: where it runs, what it announces, what it may use.

    Inside the network it listens on `plain_port`, unless it refuses plaintext, and on `tls_port`. They are published as
    `plain_host_port` and `tls_host_port`. A port that does not exist is 0.

    If it announces its published ports, it listens on those inside too: a node announces one port to clients and replicas alike.
    """

    name: str
    kind: Kind
    role: Literal["primary", "replica", "sentinel"]
    shard: int
    member: int
    container: str
    volume: str
    docker_host: str
    bind_address: str
    announced_address: str
    client_address: str
    plain_port: int
    plain_host_port: int
    tls_port: int
    tls_host_port: int
    accepts_plaintext: bool
    uses_tls_links: bool
    bus_port: int
    host: str
    memory_limit_bytes: int
    stop_timeout_seconds: int
    restart: str
    labels: Mapping[str, str]

    @property
    def is_sentinel(self) -> bool:
        return self.kind == "sentinel"

    @property
    def port(self) -> int:
        """The port that it announces, and that other nodes use."""
        return self.tls_port if self.uses_tls_links else self.plain_port

    @property
    def host_port(self) -> int:
        """Where `port` is published."""
        return self.tls_host_port if self.uses_tls_links else self.plain_host_port

    @property
    def published(self) -> dict[int, int]:
        """Map container ports to published host ports, including a port that the server has disabled."""
        ports = {self.plain_port: self.plain_host_port, self.tls_port: self.tls_host_port}
        return {inside: outside for inside, outside in ports.items() if outside}


@dataclass(frozen=True)
class Plan:
    """A whole stack; `nodes` are sorted by member and shard, sentinels last.

    `surge` are temporary replicas, one per shard, that run while containers are replaced; they are not in `nodes`.
    `resource_prefix` tells the Pulumi resources of several stacks in one program apart. `automatic_addresses` are those that
    Docker gives to other containers in the network. `sysctls` are further ones for nodes and endpoints, apart from the existing
    containers that are `left_open` (`provision/preflight/open_containers.py`).
    """

    stack: str
    owner: str
    spec: Spec
    image: str
    user: str
    network: str
    subnet: str
    gateway: str
    index: int
    carrier: str
    config_volume: str
    carrier_labels: Mapping[str, str]
    nodes: tuple[PlannedNode, ...]
    labels: Mapping[str, str]
    surge: tuple[PlannedNode, ...] = ()
    resource_prefix: str = ""
    automatic_addresses: str | None = None
    sysctls: Mapping[str, str] = field(default_factory=dict)
    left_open: tuple[str, ...] = ()
    interpretation: Interpretation = AS_WRITTEN

    def interpreted(self, interpretation: Interpretation) -> "Plan":
        """The same plan, with what a server has made of it."""
        if interpretation == AS_WRITTEN:
            return self
        return replace(self, interpretation=interpretation, carrier_labels={**self.carrier_labels, AS_WRITTEN_LABEL: "no"})

    def sysctls_of(self, container: str) -> Mapping[str, str]:
        return {} if container in self.left_open else self.sysctls

    def resource_name(self, name: str) -> str:
        """Name of a Pulumi resource of this stack."""
        return f"{self.resource_prefix}{name}"

    @property
    def docker_hosts(self) -> tuple[str, ...]:
        """Names of the stack's Docker hosts; LOCAL_HOST alone without `hosts` in the spec."""
        return tuple(sorted(self.spec.hosts)) or (LOCAL_HOST,)

    def shared_resource_name(self, name: str, docker_host: str) -> str:
        """Name of a Pulumi resource that every Docker host has one of."""
        return self.resource_name(name if docker_host == LOCAL_HOST else f"{name}-{docker_host}")

    def host_address(self, docker_host: str) -> str:
        """The address on which a Docker host publishes ports."""
        return self.spec.hosts[docker_host].address if docker_host in self.spec.hosts else self.spec.network.address

    def announced_name(self, node: PlannedNode) -> str | None:
        """What a cluster gives its clients in place of the node's address in the network."""
        return node.host if self.spec.announces_hosts else self.spec.network.announce

    def host_of(self, name: str) -> str:
        """The Docker host of the node called `name`."""
        return next(node.docker_host for node in self.nodes if node.name == name)

    def on_host(self, docker_host: str) -> "Plan":
        """The part of the plan that concerns one Docker host."""
        nodes, surge = (tuple(node for node in group if node.docker_host == docker_host) for group in (self.nodes, self.surge))
        return replace(self, nodes=nodes, surge=surge)

    def hosts_with_nodes(self, hosts: Iterable[str]) -> list[str]:
        """Those of `hosts` that have nodes. The others may be drained and switched off."""
        return [name for name in sorted(hosts) if self.on_host(name).nodes]

    @property
    def data_nodes(self) -> tuple[PlannedNode, ...]:
        return tuple(node for node in self.nodes if not node.is_sentinel)

    @property
    def sentinels(self) -> tuple[PlannedNode, ...]:
        return tuple(node for node in self.nodes if node.is_sentinel)

    @property
    def replacement_order(self) -> tuple[PlannedNode, ...]:
        """The order in which nodes are replaced while they have the roles that they were provisioned with."""
        newest_first = sorted(self.data_nodes, key=lambda node: -node.member)
        return stop_order([*newest_first, *self.sentinels], [node.name for node in self.primaries])

    @property
    def primaries(self) -> tuple[PlannedNode, ...]:
        """Data nodes that are provisioned as primaries, one per shard."""
        return tuple(node for node in self.data_nodes if node.role == "primary")

    @property
    def file_server_port(self) -> int:
        """The host port of the file servers; 0 unless the stack has several hosts and point-in-time recovery."""
        needed = self.spec.backup.point_in_time and bool(self.spec.hosts)
        return addressing_of(self.spec, self.index).host_port(FILES_OCTET) if needed else 0

    @property
    def agent_port(self) -> int:
        """The metrics port that a multi-host stack's agent publishes on the environment's engine; otherwise 0."""
        needed = self.spec.backup.needs_agent and bool(self.spec.hosts)
        return addressing_of(self.spec, self.index).host_port(AGENT_OCTET) if needed else 0

    @property
    def memory_total_bytes(self) -> int:
        """Sum of all container limits."""
        return sum(node.memory_limit_bytes for node in self.nodes)


def node_name(spec: Spec, shard: int, member: int) -> str:
    """Role-neutral name, stable when shards or replicas are added."""
    return f"node-{shard}-{member}" if spec.topology == "cluster" else f"node-{member}"


def is_cluster_node(name: str) -> bool:
    """Whether `node_name` has given this name to a node of a cluster."""
    return name.count("-") == 2


def tls_port_offset(spec: Spec) -> int:
    """How far a node's port for TLS is above its port for plaintext, inside the network."""
    return TLS_PORT_DISTANCE if spec.announces_published_ports else 1


def is_for_this_machine(spec: Spec) -> bool:
    """Whether no other machine is meant to reach the stack."""
    return not spec.hosts and spec.network.address.startswith("127.")


def image_of(spec: Spec) -> str:
    return spec.engine.image or built_image(release(spec.engine.name, spec.engine.version))


def _tried_settings_labels(spec: Spec) -> dict[str, str]:
    """The labels with a digest of the settings that were tried on a temporary server; none where that is not needed."""
    raised = []
    if spec.limits.files > DEFAULT_LIMITS.files:
        raised.append(spec.limits.files)
    if spec.limits.processes > DEFAULT_LIMITS.processes:
        raised.append(spec.limits.processes)
    recent_eviction = [spec.memory.eviction] if spec.memory.eviction.endswith("-lrm") else []
    server = release(spec.engine.name, spec.engine.version)
    may_lack_tls = image_of(spec) not in (official_image(server), built_image(server))
    bus = ["tls-cluster"] if spec.has_bus_certificate and may_lack_tls else []
    by_image = (*(spec.engine.modules or ()), *recent_eviction, *bus)
    if not (spec.parameters or spec.users or raised or by_image):
        return {}
    more = (*raised, *((sorted(spec.users.items()),) if spec.users else ()))
    parts = (image_of(spec), sorted(spec.parameters.items()), *more, *by_image)
    return {PARAMETERS_LABEL: hashlib.sha256(repr(parts).encode()).hexdigest()[:16], AS_WRITTEN_LABEL: "yes"}


def written_places(places: Mapping[Place, str]) -> str:
    """Places as text: `1-1=a 1-2=b`."""
    return " ".join(f"{shard}-{member}={host}" for (shard, member), host in sorted(places.items()))


def read_places(text: str) -> dict[Place, str]:
    """Parse the output of `written_places`."""
    found = (entry.replace("=", "-", 1).split("-", 2) for entry in text.split())
    return {(int(shard), int(member)): host for shard, member, host in found}


def make_plan(
    spec: Spec,
    stack: str,
    addressing: Addressing,
    owner: str = "unowned",
    labels: Mapping[str, str] | None = None,
    resource_prefix: str = "",
    places: Mapping[Place, str] | None = None,
    is_exposed: bool = True,
) -> Plan:
    """Decide every node of `stack`. The spec must have passed `topologies.spec.checks.check`.

    `labels` are added to all Docker objects, for example of temporary stacks. `places` overrides the default placement of nodes
    on hosts. `is_exposed`: the Docker engine lets other machines reach its containers (`docker/engine/exposure.py`).
    """
    base = {
        **(labels or {}),
        f"{LABEL_PREFIX}.stack": stack,
        f"{LABEL_PREFIX}.owner": owner,
        f"{LABEL_PREFIX}.index": str(addressing.index),
    }
    prefix = f"redis-{stack}"
    sysctls = ONE_HOP if is_exposed and is_for_this_machine(spec) else {}
    places = place_nodes(spec) if places is None else places
    with_temporary = spec.model_copy(update={"replicas": spec.replica_count + spec.change.surge})
    all_places = {**place_nodes(with_temporary, places), **places}
    restart = {"immediate": "unless-stopped", "after-failover": "unless-stopped", "never": "no"}[spec.restart_policy]

    def node(name: str, kind: Kind, shard: int, member: int, octet: int) -> PlannedNode:
        sentinel = kind == "sentinel"
        address = addressing.address(octet)
        tls, publish, announce = spec.tls, spec.network.publish, spec.announces_published_ports
        offset = octet + port_shift(shard, tls.is_on)
        port = addressing.host_port(offset) if announce else SENTINEL_PORT if sentinel else DATA_PORT
        docker_host = all_places.get((shard, member), LOCAL_HOST)
        return PlannedNode(
            name=name,
            kind=kind,
            role="sentinel" if sentinel else "primary" if member == 1 else "replica",
            shard=shard,
            member=member,
            container=f"{prefix}-{name}",
            volume=f"{prefix}-{name}-data",
            docker_host=docker_host,
            bind_address="0.0.0.0",  # noqa: S104 - inside the container; only loopback is published
            announced_address=address,
            client_address=address,
            plain_port=port,
            plain_host_port=addressing.host_port(offset) if publish else 0,
            tls_port=port + tls_port_offset(spec) if tls.is_on else 0,
            tls_host_port=addressing.tls_host_port(offset) if publish and tls.is_on else 0,
            accepts_plaintext=tls.accepts_plaintext,
            uses_tls_links=spec.encrypts_links,
            bus_port=0 if sentinel or spec.topology != "cluster" else BUS_PORT,
            host=spec.hosts[docker_host].address if spec.hosts else spec.network.address,
            memory_limit_bytes=SENTINEL_CONTAINER_LIMIT if sentinel else container_limit(spec),
            stop_timeout_seconds=spec.limits.stop_timeout_seconds,
            restart="unless-stopped" if sentinel else restart,
            labels={**base, f"{LABEL_PREFIX}.node": name, f"{LABEL_PREFIX}.shard": str(shard)}
            | dict(spec.labels)
            | ({PORT_LABEL: str(port)} if announce else {})
            | ({MODULES_LABEL: ",".join(spec.engine.modules)} if spec.engine.modules and not sentinel else {}),
        )

    def nodes() -> Iterable[PlannedNode]:
        for member in range(1, spec.replica_count + 2):
            for shard in range(1, spec.shard_count + 1):
                yield node(node_name(spec, shard, member), "data", shard, member, addressing.data_octet(shard, member))
        for number in range(1, spec.sentinel_count + 1):
            yield node(f"sentinel-{number}", "sentinel", 0, number, addressing.sentinel_octet(number))

    def temporary() -> Iterable[PlannedNode]:
        member = spec.replica_count + 2
        for shard in range(1, spec.shard_count + 1):
            yield node(node_name(spec, shard, member), "data", shard, member, addressing.data_octet(shard, member))

    return Plan(
        stack=stack,
        owner=owner,
        spec=spec,
        image=image_of(spec),
        user=spec.engine.user or spec.engine.name,
        network=prefix,
        subnet=str(addressing.subnet),
        gateway=addressing.address(1),
        index=addressing.index,
        carrier=f"{prefix}-carrier",
        config_volume=f"{prefix}-config",
        carrier_labels={
            # Labels that change with the spec are on the carrier only, because a changed label replaces a node.
            **base,
            f"{LABEL_PREFIX}.topology": spec.topology,
            f"{LABEL_PREFIX}.shards": str(spec.shard_count),
            **({TLS_LABEL: spec.tls.mode} if spec.tls.is_on else {}),
            **_tried_settings_labels(spec),
            **({PLACES_LABEL: written_places(places)} if places else {}),
        },
        nodes=tuple(nodes()),
        labels=base,
        surge=tuple(temporary()) if spec.change.surge else (),
        resource_prefix=resource_prefix,
        sysctls=sysctls,
        automatic_addresses=str(addressing.automatic) if addressing.automatic else None,
    )
