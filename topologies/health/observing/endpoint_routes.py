"""Finds out where an endpoint leads, by connecting through it as a client does."""

import redis

from topologies.health.observing.observation import Observation
from topologies.remedies import Remedy
from topologies.servers.connect import open_client
from topologies.servers.node_connections import IDENTITY_PARAMETER, identity
from topologies.stack.endpoint_entry import EndpointEntry, Purpose
from topologies.stack.inventory import Access


def node_behind(access: Access, entry: EndpointEntry, purpose: Purpose = "write") -> str | None:
    """The node that a new connection reaches; None for a server that is not of this stack. Raises redis.RedisError."""
    inventory, password = access.inventory, access.credentials.password("admin")
    with open_client(entry.reach(purpose), "admin", password, ca=inventory.ca, decode_responses=True) as client:
        reply: object = client.config_get(IDENTITY_PARAMETER)
    title = str(reply.get(IDENTITY_PARAMETER, "")).split() if isinstance(reply, dict) else []
    return next((node.name for node in inventory.data_nodes if identity(inventory.stack, node.name) in title), None)


def misrouting(access: Access, entry: EndpointEntry, primary: str) -> str | None:
    """What is wrong when an endpoint does not lead writes to `primary`."""
    where = "{} at {}:{}".format(entry.name, *entry.reach("write"))
    try:
        found = node_behind(access, entry)
    except redis.TimeoutError:
        return (
            f"{where} leads nowhere, but {primary} is primary; `{Remedy.DOCKER_LOGS(None, entry.container).command()}` tells why"
        )
    except redis.RedisError as error:
        return f"{where} does not serve clients: {error}"
    return None if found == primary else f"{where} leads to {found or 'another server'}, but {primary} is primary"


def misrouted_endpoints(access: Access, observation: Observation) -> dict[str, str]:
    """What is wrong with each endpoint that does not lead to the primary. Without exactly one, the nodes have the problem."""
    primaries = [node.name for node in observation.nodes if node.is_primary]
    entries = access.inventory.endpoints if len(primaries) == 1 else ()
    return {entry.name: problem for entry in entries if (problem := misrouting(access, entry, primaries[0]))}
