"""The client that applications would use for a topology, for use on this machine.

Nodes announce addresses inside their network. They are mapped to the published ports.
"""

from typing import Any

import redis
from redis.cluster import ClusterNode, RedisCluster
from redis.exceptions import RedisClusterException
from redis.sentinel import Sentinel

from topologies.errors import CheckFailed, Unreachable
from topologies.remedies import Remedy
from topologies.servers.cluster_client import MappedCluster
from topologies.servers.connect import client_options
from topologies.servers.node_connections import Fleet, endpoint, node_client
from topologies.servers.replies import role
from topologies.servers.timeouts import DEFAULT_TIMEOUTS, Timeouts
from topologies.stack.inventory import Access, Inventory

TopologyClient = redis.Redis | RedisCluster


def mapped(inventory: Inventory, address: str, port: int) -> tuple[str, int]:
    """Where this machine reaches the node that announces `address:port`; unknown addresses stay as they are."""
    node = inventory.at(address, port)
    return endpoint(node) if node else (address, port)


class MappedSentinel(Sentinel):
    """A Sentinel client that maps the addresses that it discovers."""

    def __init__(self, access: Access, user: str = "app", timeouts: Timeouts = DEFAULT_TIMEOUTS, **options: Any) -> None:
        self._inventory = access.inventory
        login = client_options(user, access.credentials.password(user), timeouts, ca=access.inventory.ca)
        sentinels = [endpoint(node) for node in access.inventory.sentinels]
        asking = {**login, "decode_responses": True}
        super().__init__(sentinels, sentinel_kwargs=asking, **{**login, **options})

    def discover_master(self, service_name: str) -> tuple[str, int]:
        address, port = super().discover_master(service_name)
        return mapped(self._inventory, address, port)

    def discover_slaves(self, service_name: str) -> list[tuple[str, int]]:
        found = super().discover_slaves(service_name)
        return [mapped(self._inventory, str(address), int(port)) for address, port in found]


def application_client(
    access: Access, user: str = "app", timeouts: Timeouts = DEFAULT_TIMEOUTS, **options: Any
) -> TopologyClient:
    """A client that reads and writes as an application does; `options` go to redis-py.

    Raises Unreachable when no node answers, CheckFailed when there is no primary, or more than one and no Sentinel to decide.
    """
    inventory = access.inventory
    try:
        if inventory.topology == "cluster":
            cluster_node: Any = ClusterNode  # carries no type hints
            return MappedCluster(
                startup_nodes=[cluster_node(*endpoint(node)) for node in inventory.data_nodes],
                address_remap=lambda where: mapped(inventory, *where),
                require_full_coverage=False,
                **{**client_options(user, access.credentials.password(user), timeouts, ca=access.inventory.ca), **options},
            )
        if inventory.sentinel:
            sentinel: Any = MappedSentinel(access, user, timeouts, **options)
            client: redis.Redis = sentinel.master_for(inventory.sentinel.service)
            return client
        return node_client(access, inventory.node(primary_name(access, timeouts)), user, timeouts, **options)
    except (redis.RedisError, RedisClusterException) as error:
        raise Unreachable(f"stack {inventory.stack} does not serve clients: {error}") from None


def primary_name(access: Access, timeouts: Timeouts = DEFAULT_TIMEOUTS) -> str:
    """The primary of a stack without cluster, by what the nodes say themselves; raises as `application_client` does."""
    inventory = access.inventory
    with Fleet(access, inventory.data_nodes, timeouts=timeouts) as fleet:
        answers = fleet.each(lambda link: role(link.ask("ROLE")))
    primaries = [name for name, answer in answers.items() if not isinstance(answer, Exception) and answer.role == "primary"]
    if len(primaries) == 1:
        return primaries[0]
    failures = [answer for answer in answers.values() if isinstance(answer, Exception)]
    if len(failures) == len(answers):
        raise Unreachable(f"no node of stack {inventory.stack} answers: ", failures[0])
    if primaries:
        raise CheckFailed(
            f"stack {inventory.stack} has {len(primaries)} primaries: {', '.join(primaries)}", Remedy.STATUS(inventory.stack)
        )
    raise CheckFailed(f"stack {inventory.stack} has no primary that answers", Remedy.STATUS(inventory.stack))
