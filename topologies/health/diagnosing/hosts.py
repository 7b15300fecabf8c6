"""Docker hosts of a stack on several ones: which are down, and which would take a whole shard or the majority with them. Pure."""

from collections import Counter
from collections.abc import Iterator

from topologies.health.diagnosing.problem_kinds import ProblemKind
from topologies.health.diagnosing.problem_types import PlainProblem
from topologies.health.observing.observation import Observation
from topologies.health.observing.shards import live_shards
from topologies.remedies import Message, Remedy, advised
from topologies.spec.majority_after_loss import survives_any_host, survives_loss
from topologies.stack.inventory import Inventory


def silent_host_names(observation: Observation, inventory: Inventory) -> tuple[str, ...]:
    """Hosts of which no node answers."""
    answering = {inventory.node(node.name).docker_host for node in observation.answering}
    return tuple(host for host in inventory.docker_hosts if host not in answering)


def silent_hosts(observation: Observation, inventory: Inventory) -> tuple[PlainProblem, ...]:
    """Hosts of which no node answers, while others do."""
    if len(inventory.docker_hosts) == 1 or not observation.answering:
        return ()
    return tuple(
        PlainProblem(ProblemKind.SILENT, names, f"no node on host {host} answers: {', '.join(names)}")
        for host in silent_host_names(observation, inventory)
        if (names := tuple(node.name for node in inventory.nodes if node.docker_host == host))
    )


def voting_primaries(observation: Observation) -> tuple[str, ...]:
    """The primaries that answer, without those of a cluster that own no slot: they have no vote in a failover."""
    return tuple(node.name for node in observation.nodes if node.is_primary and (node.cluster is None or node.cluster.slots))


def majority_warnings(observation: Observation, inventory: Inventory) -> Iterator[str | Message]:
    """A host whose loss would stop all failovers. Primaries gather on the hosts that have never failed."""
    if len(inventory.docker_hosts) == 1 or inventory.topology not in ("sentinel", "cluster"):
        return
    if sum(node.is_primary for node in observation.nodes) < len(inventory.shards):
        return  # a failover is due, and who votes is not known
    voters = inventory.sentinels or [inventory.node(name) for name in voting_primaries(observation)]
    for host, count in Counter(node.docker_host for node in voters).items():
        if not survives_loss(len(voters), count):
            kind = "sentinels" if inventory.sentinels else "primaries"
            text = f"host {host} has {count} of {len(voters)} {kind}, so its loss would stop all failovers"
            if not survives_any_host(len(voters), len(inventory.docker_hosts)):
                yield f"{text}; only another host can change that"
            else:
                yield text if inventory.sentinels else advised(text, Remedy.SPREAD(inventory.stack))
            return
    if found := way_out_of_zone(observation, inventory):
        text = f"zone {found[0]} has most of the primaries, so its loss would stop all failovers"
        yield advised(text, Remedy.SPREAD(inventory.stack))


def way_out_of_zone(observation: Observation, inventory: Inventory) -> tuple[str, str] | None:
    """A zone with the majority of the primaries of a cluster, and a replica elsewhere to promote, so that it has one less.

    None also when no replica helps: another zone would get the majority, or a host more primaries than the others.
    """
    if inventory.topology != "cluster":
        return None
    zones, host_of = inventory.zones, {node.name: node.docker_host for node in inventory.data_nodes}
    shards = {shard.primary: shard for shard in live_shards(observation, inventory).values() if shard.primary}
    on_host = Counter(host_of[name] for name in shards)
    in_zone = Counter(zones[host_of[name]] for name in shards)
    for primary, shard in shards.items():
        source, zone = host_of[primary], zones[host_of[primary]]
        if survives_loss(len(shards), in_zone[zone]):
            continue
        for name in shard.replicas:
            link, target = observation.of(name).replication, host_of[name]
            is_better = on_host[target] < on_host[source] and survives_loss(len(shards), in_zone[zones[target]] + 1)
            if zones[target] != zone and is_better and link is not None and link.link_up:
                return zone, name
    return None


def shared_hosts(observation: Observation, inventory: Inventory) -> Iterator[Message]:
    """Copies of a shard on one host. A cluster may have moved replicas by itself, and so may a person."""
    if len(inventory.docker_hosts) == 1 or inventory.topology != "cluster":
        return  # without shards, nodes are where they were placed
    for shard in live_shards(observation, inventory).values():
        by_host: dict[str, list[str]] = {}
        for name in shard.nodes:
            by_host.setdefault(inventory.node(name).docker_host, []).append(name)
        for host, names in by_host.items():
            if len(names) > 1:
                text = f"{' and '.join(names)}, copies of shard {shard.number}, share host {host}"
                yield advised(text, Remedy.SPREAD(inventory.stack))
