"""Which replicas of a cluster to promote, so that its primaries are spread evenly over the Docker hosts. Pure."""

from collections import Counter, deque

from topologies.health.diagnosing.hosts import way_out_of_zone
from topologies.health.observing.observation import Observation
from topologies.health.observing.shards import live_shards
from topologies.stack.inventory import Inventory


def uneven_primaries(observation: Observation, inventory: Inventory) -> tuple[str, ...]:
    """Replicas to promote, in this order, so that one host has a primary less and another one more.

    Nothing when the primaries are spread as evenly as the places of their replicas allow.
    """
    if inventory.topology != "cluster" or len(inventory.docker_hosts) == 1:
        return ()
    host_of = {node.name: node.docker_host for node in inventory.data_nodes}
    ways: dict[str, dict[str, str]] = {host: {} for host in host_of.values()}
    counts = Counter(dict.fromkeys(ways, 0))
    for shard in live_shards(observation, inventory).values():
        if shard.primary is None or not ((view := observation.of(shard.primary).cluster) and view.slots):
            continue
        source = host_of[shard.primary]
        counts[source] += 1
        for name in shard.nodes:
            link = observation.of(name).replication
            if name != shard.primary and link is not None and link.link_up:
                ways[source].setdefault(host_of[name], name)
    for source, most in counts.most_common():
        if promoted := _way_to_emptier_host(ways, counts, source, most):
            return promoted
    found = way_out_of_zone(observation, inventory)
    return (found[1],) if found else ()


def _way_to_emptier_host(ways: dict[str, dict[str, str]], counts: Counter[str], source: str, most: int) -> tuple[str, ...]:
    """The shortest chain of promotions from one host to another with two primaries less. Hosts between them keep their number."""
    pending: deque[tuple[str, tuple[str, ...]]] = deque([(source, ())])
    seen = {source}
    while pending:
        host, promoted = pending.popleft()
        if most - counts[host] >= 2:
            return tuple(reversed(promoted))  # the last one first, so that no host has more primaries in between
        for target, name in ways[host].items():
            if target not in seen:
                seen.add(target)
                pending.append((target, (*promoted, name)))
    return ()
