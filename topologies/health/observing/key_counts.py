"""Finds replicas that lack keys although their offsets agree, as after a FLUSHALL on a replica that was made writable.

At one offset, a replica has at least as many keys as its primary. While writes continue, two samples rarely have the same offset.
The replica is then read first, and the bytes between the two offsets limit how many keys the primary can have gained.
topologies/node/key_counts.sh does the same for a node that stops.
"""

from collections.abc import Iterator
from dataclasses import replace

from topologies.health.observing.observation import NodeState, Observation
from topologies.servers.incomplete_mark import mark_incomplete
from topologies.servers.node_connections import Fleet, Link
from topologies.servers.replies import ServerInfo, info_fields, items, keys_by_database, server_info, text
from topologies.stack.inventory import Inventory

LEAST_BYTES_PER_KEY = 12
"""What a new key takes in the replication stream: an empty name and an empty value in an MSET."""
SAMPLES = 5
INFO = ("INFO", "server", "replication", "keyspace")


def least_missing(primary: ServerInfo, replica: ServerInfo) -> int:
    """How many keys the replica certainly lacks. Pure."""
    ahead, behind = primary.replication, replica.replication
    if ahead.replication_id != behind.replication_id or not behind.link_up or behind.offset > ahead.offset:
        return 0
    most_new_keys = (ahead.offset - behind.offset) // LEAST_BYTES_PER_KEY
    return max(0, primary.keys - replica.keys - most_new_keys)


def missing_keys(primary: Link, replica: Link, *, may_mark: bool = True) -> int:
    """How many keys a replica certainly lacks. The number is exact if the primary takes no writes and the replica has all.

    An exact number is noted on the replica, because under load the next look may not get two samples with one offset.
    Only `admin` `may_mark` it.
    """
    bounds = []
    for _ in range(SAMPLES):
        copy = server_info(text(replica.ask(*INFO)))
        source = _served_keys(primary)
        missing = least_missing(source, copy)
        if source.replication.offset == copy.replication.offset:
            if missing and may_mark:
                mark_incomplete(replica, missing)
            return missing
        bounds.append(missing)
    return min(bounds)


def _served_keys(primary: Link) -> ServerInfo:
    """Only DBSIZE leaves out the keys of slots that a primary has given away. Its replica may have deleted them already."""
    *_, replies = primary.ask_all([("MULTI",), INFO, ("DBSIZE",), ("EXEC",)])
    answer, served = items(replies)
    info = server_info(text(answer))
    listed = keys_by_database(info_fields(text(answer))).get(0, 0)
    return replace(info, keys=info.keys - max(0, listed - int(str(served))))


def with_missing_keys(fleet: Fleet, observation: Observation, inventory: Inventory, *, may_mark: bool = True) -> Observation:
    """Set `missing_keys` of the replicas. Only those that have reported fewer keys than their primary are asked again."""
    suspects: dict[str, list[str]] = {}
    for replica, primary in _with_fewer_keys(observation, inventory):
        suspects.setdefault(primary.name, []).append(replica.name)
    if not suspects:
        return observation

    def compare(primary: Link) -> dict[str, int]:
        return {name: missing_keys(primary, fleet.links[name], may_mark=may_mark) for name in suspects[primary.node.name]}

    missing: dict[str, int] = {}
    for answer in fleet.each(compare, suspects).values():
        if isinstance(answer, dict):  # the next observation shows a node that has just failed
            missing |= answer
    nodes = (replace(node, missing_keys=missing.get(node.name) or node.missing_keys) for node in observation.nodes)
    return replace(observation, nodes=tuple(nodes))


def _with_fewer_keys(observation: Observation, inventory: Inventory) -> Iterator[tuple[NodeState, NodeState]]:
    """Yield a replica and its primary. A restore gives closed nodes their data in its own way."""
    primaries = {node.name: node for node in observation.nodes if node.is_primary and not node.closed_for}
    for node in observation.nodes:
        link = node.replication
        if link is None or not link.link_up or node.closed_for:
            continue
        followed = inventory.at(link.primary_address or "")
        if followed and followed.name in primaries and node.keys < primaries[followed.name].keys:
            yield node, primaries[followed.name]
