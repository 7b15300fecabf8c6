"""Tells when an application has begun to use a new sandbox."""

from topologies.errors import ToolkitError
from topologies.servers.node_connections import Fleet, Link
from topologies.servers.replies import info_fields, text
from topologies.spec.user_names import APPLICATION_USER
from topologies.stack.inventory import Access


def is_in_use(access: Access) -> bool:
    """Whether an application is connected, or has read or written a key through a connection that is closed again."""
    with Fleet(access, access.inventory.data_nodes) as fleet:
        return any(answer and not isinstance(answer, ToolkitError) for answer in fleet.each(_is_used).values())


def _is_used(link: Link) -> bool:
    info = info_fields(text(link.ask("INFO", "stats", "keyspace")))
    has_keys = any(name.startswith("db") for name in info)
    has_reads = info["keyspace_hits"] != "0" or info["keyspace_misses"] != "0"
    return has_keys or has_reads or f" user={APPLICATION_USER} " in text(link.ask("CLIENT", "LIST"))
