"""The typed outputs of a stack, from which every other command starts.

`Inventory` has no secrets. `Access` adds the credentials, a secret output of the same stack.
"""

from collections.abc import Collection, Mapping
from typing import TYPE_CHECKING, Any, Literal, Self

from pydantic import AwareDatetime, BaseModel, ConfigDict, Field, SecretStr, ValidationError, field_validator

from topologies.errors import InvalidInput, Unreachable, UsageError
from topologies.remedies import Remedy, advised
from topologies.spec.data_parameters import changes_data
from topologies.spec.host_names import LOCAL_HOST
from topologies.spec.ports_and_subnets import MIGRATE_PORT
from topologies.stack.consent import has_consent
from topologies.stack.endpoint_entry import EndpointEntry

if TYPE_CHECKING:
    from topologies.spec.fields.stack import Spec

SCHEMA_VERSION = 1
DEFAULT_DATABASES = 16
"""The number of databases of a server whose parameters do not set it."""

Role = Literal["primary", "replica", "sentinel"]
Topology = Literal["standalone", "replication", "sentinel", "cluster"]


class _Frozen(BaseModel):
    model_config = ConfigDict(frozen=True, extra="ignore")


class Engine(_Frozen):
    """The server software. `version` is the exact one that the server reports, `image_id` the digest of the image.

    `modules` are paths in the image, each with its arguments. `user` is empty where an earlier release has not recorded it.
    """

    name: Literal["redis", "valkey"]
    version: str
    image: str
    image_id: str
    user: str = ""
    modules: tuple[str, ...] = ()


class TemporaryEngine(Engine):
    """What a temporary server needs so that commands store the same there as in a stack."""

    parameters: dict[str, str] = {}

    @classmethod
    def of(cls, engine: Engine, parameters: Mapping[str, str]) -> "TemporaryEngine":
        return cls(**engine.model_dump(), parameters={name: value for name, value in parameters.items() if changes_data(name)})


class NodeEntry(_Frozen):
    """One server process.

    `role` is the role at its creation, not the current one. `shard` and `member` count from 1 and are 0 for sentinels.
    `address:port` is what it announces, valid inside the stack's network; `host:host_port` leads there from the machine that runs
    Pulumi. `tls_port` and `plain_port` are the ports for each kind of connection, 0 when there is none. `published` are pairs: a
    port of the container, and the port of the Docker host that leads there. `certificate` is the SHA-256 of the one that it
    should show; empty without TLS.
    """

    name: str
    role: Role
    shard: int
    member: int
    container: str
    volume: str
    docker_host: str
    address: str
    port: int
    bus_port: int
    host: str
    host_port: int
    tls_port: int = 0
    plain_port: int = 0
    published: tuple[tuple[int, int], ...] = ()
    certificate: str = ""

    @property
    def is_sentinel(self) -> bool:
        return self.role == "sentinel"

    @property
    def kind(self) -> Literal["data", "sentinel"]:
        return "sentinel" if self.is_sentinel else "data"


class NetworkEntry(_Frozen):
    """The stack's own Docker network."""

    name: str
    subnet: str

    def address(self, octet: int) -> str:
        """The address that ends with `octet`."""
        return f"{self.subnet.rpartition('.')[0]}.{octet}"


class SentinelSettings(_Frozen):
    """Settings of the sentinels that clients and checks use; times in milliseconds."""

    service: str
    quorum: int
    down_after_ms: int
    failover_timeout_ms: int


class ClusterSettings(_Frozen):
    """Settings of the cluster that clients and checks use; times in milliseconds."""

    node_timeout_ms: int
    shards: int
    full_coverage: bool


class Login(_Frozen):
    """Non-secret metadata of a user's passwords. `security/password_hashes.py` explains the form of the hashes.

    `generation` counts the passwords, and the newest was `issued` at that moment (ISO 8601). Servers accept those in `also_valid`
    beside the one in `credentials`; `retired` are the last ones that were revoked. `expires` has, by generation, the end of the
    grace period of each old password (`old_passwords.py`).
    """

    generation: int = 1
    issued: str = ""
    also_valid: frozenset[str] = frozenset()
    retired: frozenset[str] = frozenset()
    expires: dict[str, AwareDatetime] = {}


class Inventory(_Frozen):
    """A running stack as provisioned.

    `parameters` maps parameter to declared value, and `users` user to ACL rules (no password), per kind of node (`data`,
    `sentinel`), for comparison with the live servers; `spec` is the spec that the stack was made from, as plain data. `ca`
    holds the certificates with which clients check the servers; empty without TLS. `primary`: see `published_primary`.
    `transformed` names the inputs of containers that the transforms of a Pulumi program set.
    """

    schema_version: int
    topology: Topology
    stack: str
    owner: str
    engine: Engine
    tls: bool
    ca: str = ""
    network: NetworkEntry
    nodes: tuple[NodeEntry, ...]
    endpoints: tuple[EndpointEntry, ...] = ()
    replicas: int
    sentinel: SentinelSettings | None = None
    cluster: ClusterSettings | None = None
    parameters: dict[str, dict[str, str]]
    users: dict[str, dict[str, str]] = {}
    logins: dict[str, Login] = {}
    spec: dict[str, Any]
    chosen_helper_host: str | None = None
    primary: str = ""
    transformed: tuple[str, ...] = ()
    accepts_eviction: bool = Field(False, exclude=True)

    @field_validator("spec")
    @classmethod
    def _with_integers(cls, value: Any) -> Any:
        """Pulumi passes every number to its providers as a float."""
        if isinstance(value, dict):
            return {key: cls._with_integers(item) for key, item in value.items()}
        if isinstance(value, list):
            return [cls._with_integers(item) for item in value]
        return int(value) if isinstance(value, float) and value.is_integer() else value

    @property
    def declared(self) -> "Spec":
        """The spec that the stack was deployed with."""
        from topologies.spec.stored import stored_spec  # noqa: PLC0415 - the models take long to load

        return stored_spec({"topology": self.topology, **self.spec})

    @property
    def is_cache(self) -> bool:
        """Whether its servers may evict any key."""
        return evicts_any_key(self.parameters.get("data", {}).get("maxmemory-policy", ""))

    @property
    def may_evict(self) -> bool:
        """Whether the user has agreed that this command makes a cache evict keys."""
        return self.is_cache and bool(self.accepts_eviction or has_consent(self.stack) or self.declared.change.accept_loss)

    @property
    def temporary_engine(self) -> TemporaryEngine:
        return TemporaryEngine.of(self.engine, self.parameters.get("data", {}))

    @property
    def published_primary(self) -> str | None:
        """The node that the URL of a plain replication leads to; None for other topologies, and with an endpoint."""
        return (self.primary or self.data_nodes[0].name) if self.topology == "replication" and not self.endpoints else None

    @property
    def data_nodes(self) -> tuple[NodeEntry, ...]:
        """Nodes that hold data, in order of shard and member."""
        return tuple(sorted((n for n in self.nodes if not n.is_sentinel), key=lambda n: (n.shard, n.member)))

    @property
    def sentinels(self) -> tuple[NodeEntry, ...]:
        return tuple(n for n in self.nodes if n.is_sentinel)

    @property
    def shards(self) -> tuple[int, ...]:
        return tuple(sorted({n.shard for n in self.data_nodes}))

    @property
    def docker_hosts(self) -> tuple[str, ...]:
        """Names of the Docker hosts with nodes of this stack."""
        return tuple(dict.fromkeys(node.docker_host for node in self.nodes))

    @property
    def zones(self) -> dict[str, str]:
        """The zone of each Docker host with nodes; one without a zone is one of its own."""
        known = self.spec.get("hosts") or {}
        return {name: (known.get(name) or {}).get("zone") or f"host {name}" for name in self.docker_hosts}

    @property
    def is_on_hosts(self) -> bool:
        """Whether its spec has `hosts`. The engine that this environment uses is then not one of the stack's."""
        return bool(self.spec.get("hosts"))

    @property
    def announced_name(self) -> str | None:
        """`network.announce`: the name that a cluster gives its clients in place of the nodes' addresses."""
        name: str | None = self.spec.get("network", {}).get("announce")
        return name

    @property
    def announces_hosts(self) -> bool:
        """Whether a cluster gives its clients the address of each node's Docker host."""
        return self.topology == "cluster" and self.is_on_hosts and bool(self.spec.get("network", {}).get("announce_hosts"))

    @property
    def announces_published_ports(self) -> bool:
        return bool(self.announced_name) or self.announces_hosts

    def announced_host(self, node: NodeEntry) -> str:
        """The name or address to which a cluster or a sentinel sends the clients of a node."""
        return node.host if self.announces_hosts else self.announced_name or node.address

    @property
    def has_bus_certificate(self) -> bool:
        """Whether only the cluster bus has TLS. A cluster that release 0.9.0 or an earlier one has deployed has none there."""
        return not self.tls and self.parameters.get("data", {}).get("tls-cluster") == "yes"

    def migrate_port(self, node: NodeEntry) -> int:
        """The port to which other nodes send MIGRATE for `node`."""
        return MIGRATE_PORT if self.has_bus_certificate else node.port

    @property
    def has_password_only_login(self) -> bool:
        return bool(self.spec.get("password_only_login"))

    @property
    def has_passwordless_login(self) -> bool:
        return bool(self.spec.get("passwordless_login"))

    @property
    def has_default_user(self) -> bool:
        """Whether applications can work as the user `default`."""
        return self.has_password_only_login or self.has_passwordless_login

    @property
    def own_password_users(self) -> tuple[str, ...]:
        """The users whose password comes from the spec's `passwords`, and is never generated."""
        return tuple(self.spec.get("passwords") or ())

    @property
    def helper_host(self) -> str:
        """The Docker host for containers that belong to no node, such as clients of a drill."""
        return self.chosen_helper_host or self.docker_hosts[0]

    def with_helpers_beside(self, lost: Collection[str]) -> "Inventory":
        """The same inventory, with such containers on none of the `lost` hosts while there is another one."""
        others = [host for host in self.docker_hosts if host not in lost]
        return self.model_copy(update={"chosen_helper_host": others[0]}) if others else self

    def engine_address(self, docker_host: str) -> str:
        """The address of the Docker engine on a host of this stack; LOCAL_HOST for the one that this environment uses."""
        known = self.spec.get("hosts") or {}
        return str(known[docker_host]["docker"]) if known else LOCAL_HOST

    def node(self, name: str) -> NodeEntry:
        """The node called `name`; raises UsageError naming those that exist."""
        for entry in self.nodes:
            if entry.name == name:
                return entry
        names = ", ".join(n.name for n in self.nodes)
        raise UsageError(f"stack {self.stack} has no node {name!r}; its nodes are {names}")

    def at(self, address: str, port: int = 0) -> NodeEntry | None:
        """The node with this address inside the network; None when it is not part of this stack.

        The port only decides between nodes that share an address. While TLS is switched on or off, others know the former one.
        Under the `announced_name` or the address of an announced host, the port alone decides.
        """
        if self.announces_published_ports and address in map(self.announced_host, self.nodes):
            return next((node for node in self.nodes if port in dict(node.published)), None)
        found = [node for node in self.nodes if node.address == address]
        return next((node for node in found if node.port == port), found[0] if found else None)


def evicts_any_key(policy: str) -> bool:
    return policy.startswith("allkeys-")


def database_limit(topology: Topology, parameters: Mapping[str, Mapping[str, str]]) -> int:
    """How many databases servers with these declared parameters have."""
    data = parameters.get("data", {})
    return int(data.get("cluster-databases", 1) if topology == "cluster" else data.get("databases", DEFAULT_DATABASES))


def database_count(parameters: Mapping[str, Mapping[str, str]]) -> int:
    """How many databases servers with these declared parameters (as in `Inventory.parameters`) have, or more."""
    data = parameters.get("data", {})
    return max(int(data.get("databases", DEFAULT_DATABASES)), int(data.get("cluster-databases", 1)))


class Credentials(_Frozen):
    """Passwords by user name. They do not appear when this object is printed or logged."""

    passwords: dict[str, SecretStr]

    def password(self, user: str) -> str:
        """The password of `user` in plain text."""
        try:
            return self.passwords[user].get_secret_value()
        except KeyError:
            raise UsageError(f"no credentials for user {user!r}; known users are {', '.join(self.passwords)}") from None

    @classmethod
    def of(cls, passwords: dict[str, str]) -> "Credentials":
        return cls(passwords={user: SecretStr(password) for user, password in passwords.items()})


class Access(_Frozen):
    """An inventory and the credentials for its nodes."""

    inventory: Inventory
    credentials: Credentials

    def accepting_eviction(self, is_accepted: bool) -> Self:
        return self.model_copy(update={"inventory": self.inventory.model_copy(update={"accepts_eviction": is_accepted})})


def parse_access(outputs: dict[str, Any], stack: str) -> Access:
    """Read the outputs of a stack; raises InvalidInput when they are not an inventory that this release understands."""
    if "inventory" not in outputs or "credentials" not in outputs:
        raise Unreachable(f"stack {stack} has no inventory output: it is not up", Remedy.UP(stack))
    version = outputs["inventory"].get("schema_version")
    if version != SCHEMA_VERSION:
        raise InvalidInput(
            advised(
                f"the inventory of stack {stack} has schema version {version}, this release reads {SCHEMA_VERSION}",
                Remedy.UP(stack, when="with this release"),
            )
        )
    try:
        inventory = Inventory.model_validate(outputs["inventory"])
    except ValidationError as error:
        raise InvalidInput(f"the inventory of stack {stack} is not valid: {error}") from None
    return Access(inventory=inventory, credentials=Credentials.of(outputs["credentials"]))
