"""Where the data goes: a stack; and on the way back, the servers that it came from."""

from collections.abc import Callable, Mapping
from dataclasses import dataclass, field, replace

from topologies.data.copy.target_shards import TargetShards, connect, disconnect, find_targets
from topologies.migration.source import Source
from topologies.migration.source_server import Login, SourceServer
from topologies.servers.connect import ForeignTls
from topologies.servers.node_connections import endpoint, idle_timeout_of, inside_endpoint
from topologies.servers.replies import ranges_of, slots_in
from topologies.stack.inventory import (
    SCHEMA_VERSION,
    Access,
    Credentials,
    Engine,
    Inventory,
    NetworkEntry,
    NodeEntry,
    database_limit,
)

ADMIN = "admin"


@dataclass(frozen=True)
class Target:
    """Servers to which keys are written. `user` is the login, and `find_shards` looks for the present primaries."""

    name: str
    access: Access
    user: str
    find_shards: Callable[[], TargetShards]
    is_stack: bool = True
    tls: Mapping[str, ForeignTls] = field(default_factory=dict)
    """By the name of each server, unless they are a stack's."""


def stack_as_target(access: Access) -> Target:
    """A stack without its memory limits: during the copy it neither evicts keys nor refuses any."""

    def find_shards() -> TargetShards:
        shards = find_targets(access)
        disconnect(connect(access, shards, unlimited=True))
        return shards

    return Target(f"stack {access.inventory.stack}", access, ADMIN, find_shards)


def source_as_target(find: Callable[[], Source], login: Login) -> Target:
    """The servers of a source; `find` looks at them again."""
    source = find()

    def find_shards() -> TargetShards:
        primaries = find().primaries
        owners = {slot: str(server) for server in primaries for slot in slots_in(server.slots)}
        return TargetShards(tuple(map(str, primaries)), owners if source.topology == "cluster" else {})

    nodes = tuple(_node(server, number, bool(login.ca)) for number, server in enumerate(source.servers, start=1))
    inventory = Inventory(
        schema_version=SCHEMA_VERSION, topology=source.topology, stack=str(source.primaries[0]), owner="",
        engine=Engine(name=source.engine, version=source.version, image="", image_id=""),
        tls=bool(login.ca), ca=login.ca, network=NetworkEntry(name="", subnet=""), nodes=nodes, replicas=0,
        parameters={"data": dict.fromkeys(("databases", "cluster-databases"), str(source.primaries[0].databases))}, spec={},
    )  # fmt: skip
    access = Access(inventory=inventory, credentials=Credentials.of({login.user: login.password}))
    tls = {str(server): server.tls(login) for server in source.servers}
    return Target(str(source.primaries[0]), access, login.user, find_shards, is_stack=False, tls=tls)


def stack_as_source(access: Access) -> Source:
    """The servers of a stack, as a source: of a migration into another stack, or of the way back."""
    inventory, shards = access.inventory, find_targets(access)
    slots = {name: ranges_of(slot for slot, owner in shards.owners.items() if owner == name) for name in shards.primaries}
    databases = database_limit(inventory.topology, inventory.parameters)
    replicas = [node for node in inventory.data_nodes if node.name not in shards.primaries]
    borrowed = inside_endpoint(replicas[0]) if replicas and inventory.topology == "sentinel" else None
    primaries = (
        SourceServer(
            *endpoint(inventory.node(name)), slots=slots[name], databases=databases,
            announce_as="{}:{}".format(*borrowed) if borrowed else "",
        )
        for name in shards.primaries
    )  # fmt: skip
    others = (SourceServer(*endpoint(node), is_primary=False, databases=databases) for node in replicas)
    seconds = idle_timeout_of(inventory, inventory.data_nodes[0])
    servers = tuple(replace(server, idle_timeout_seconds=seconds) for server in (*primaries, *others))
    engine = inventory.engine
    return Source(inventory.topology, engine.name, engine.version, servers, stack_login(access), inventory.stack)


def stack_login(access: Access) -> Login:
    return Login(ADMIN, access.credentials.password(ADMIN), access.inventory.ca)


def _node(server: SourceServer, number: int, is_encrypted: bool) -> NodeEntry:
    return NodeEntry(
        name=str(server), role="primary" if server.is_primary else "replica", shard=number, member=1, container="", volume="",
        docker_host="", address=server.host, port=server.port, bus_port=0,
        host=server.address[0], host_port=server.address[1], tls_port=server.port if is_encrypted else 0,
    )  # fmt: skip
