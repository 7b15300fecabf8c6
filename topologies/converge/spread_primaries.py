"""Spreads the primaries of a cluster evenly over its Docker hosts, by planned switchovers.

They gather on the hosts that have never failed: who comes back joins as a replica. The host with most of them would take the
majority with it, which failovers need.
"""

from collections import Counter, deque

from topologies.converge.wait_until_settled import await_agreement
from topologies.errors import CheckFailed
from topologies.health.hosts import way_out_of_zone
from topologies.health.observation import Observation, observe
from topologies.health.problems import shape_problems
from topologies.health.shards import live_shards
from topologies.hosts.node_containers import Containers
from topologies.progress import Report
from topologies.servers.node_connections import Fleet
from topologies.stack.inventory import Access, Inventory
from topologies.switchover import switchover


def spread_primaries(access: Access, report: Report = print) -> int:
    """Switch over until no host has two primaries more than another one that could take one; returns how many times.

    Raises CheckFailed while the stack is not as declared, and what a switchover raises.
    """
    inventory, count = access.inventory, 0
    while True:
        observation = observe(access)
        if problems := shape_problems(observation, inventory):
            raise CheckFailed(f"primaries are spread only while all nodes work: {problems[0].text}")
        steps = uneven_primaries(observation, inventory)
        if not steps:
            return count
        for node in steps:
            switchover(access, to=node, report=report)
            count += 1
        with Fleet(access) as fleet:
            if problem := await_agreement(fleet, Containers(inventory), report):
                raise CheckFailed(f"the stack is not as declared after a switchover: {problem}")


def uneven_primaries(observation: Observation, inventory: Inventory) -> tuple[str, ...]:
    """Replicas to promote, in this order, so that one host has a primary less and another one more. Pure.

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
