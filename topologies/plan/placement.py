"""Which Docker host each node runs on: a pure function of the spec, and of where the nodes are already.

Nodes stay where they are, also when shards or replicas are added. They move only when their host is to be empty, to one that has
none of their kind (data nodes or sentinels), or when copies of a shard share a zone and need not: zones may be declared later,
and hosts drained.
"""

from collections.abc import Callable, Iterable, Mapping, Sequence

from topologies.spec.fields.stack import Spec

Place = tuple[int, int]
"""Shard and member, counted from 1. Sentinels have shard 0."""


def place_nodes(spec: Spec, present: Mapping[Place, str] | None = None, may_move: bool = True) -> Mapping[Place, str]:
    """The host of every node; nothing without `hosts`, when all are on the engine that this environment uses.

    The copies of a shard are on different hosts and, as far as possible, in different zones. Primaries are spread evenly, so are
    sentinels and all nodes together; the replicas of one host's primaries are on several others.

    `present` is where the nodes are now. Unless they `may_move`, only those move whose host is to be empty.
    """
    if not spec.hosts:
        return {}
    zones = {name: spec.hosts[name].zone or f"host {name}" for name in sorted(spec.hosts) if not spec.hosts[name].drained}
    data = [(shard, member) for shard in range(1, spec.shard_count + 1) for member in range(1, spec.replica_count + 2)]
    sentinels = [(0, number) for number in range(1, spec.sentinel_count + 1)]
    present = present or {}
    placed = {place: host for place in (*data, *sentinels) if (host := present.get(place, "")) in zones}
    sharing = _sharing_zones(zones, placed) if may_move else []
    for place in sharing:
        del placed[place]
    for place in data:
        if place not in placed:
            placed[place] = _best_host(zones, placed, *place)
    for place in sentinels:
        if place not in placed:
            others = [host for (shard, _), host in placed.items() if shard == 0]
            placed[place] = min(zones, key=lambda host: (others.count(host), _in_zone(zones, others, host)))
    for group in (data, sentinels) if may_move else ():
        if set(zones) - {placed[place] for place in group}:  # a host may be empty of sentinels alone
            _even_out(zones, placed, sorted(group, key=lambda place: (place in present, -place[1], -place[0])), present)
    return place_nodes(spec, placed) if sharing else placed  # their moves may have left a host empty


def _sharing_zones(zones: Mapping[str, str], placed: Mapping[Place, str]) -> list[Place]:
    """Copies of a shard in the zone of another one, as many as there are zones without a copy; replicas first."""
    found: list[Place] = []
    for shard in {shard for shard, _ in placed if shard}:
        copies = {place: zones[host] for place, host in sorted(placed.items()) if place[0] == shard}
        first = {zone: place for place, zone in reversed(copies.items())}
        extra = [place for place, zone in reversed(copies.items()) if first[zone] != place]
        found += extra[: len(set(zones.values())) - len(first)]
    return found


def _best_host(zones: Mapping[str, str], placed: Mapping[Place, str], shard: int, member: int) -> str:
    copies = [host for (other, _), host in placed.items() if other == shard]
    leader = placed.get((shard, 1))
    data = {place: host for place, host in placed.items() if place[0]}
    same_rank = [host for (_, other), host in data.items() if other == member]
    before = [host for (_, other), host in data.items() if other <= member]
    beside = [host for (other, rank), host in data.items() if leader and 1 < rank <= member and data.get((other, 1)) == leader]

    def cost(host: str) -> tuple[int, ...]:
        rank_load = (same_rank.count(host), _in_zone(zones, same_rank, host))
        return (
            copies.count(host),
            _in_zone(zones, copies, host),
            *(rank_load if member == 1 else (before.count(host), beside.count(host), *rank_load)),
        )

    # Primaries take the first of several equal hosts, replicas the last, because the next primaries will need the first ones.
    return min(zones if member == 1 else reversed(list(zones)), key=cost)


def _even_out(zones: Mapping[str, str], placed: dict[Place, str], places: Sequence[Place], present: Mapping[Place, str]) -> None:
    """Move as few nodes as possible until no host has two more than another one that could take one; the first `places` first.

    Those that are `present` move only to hosts that had none of them.
    """

    def load(host: str) -> int:
        return sum(placed[place] == host for place in places)

    while move := _next_move(zones, placed, places, load, present):
        place, host = move
        placed[place] = host


def _next_move(
    zones: Mapping[str, str],
    placed: Mapping[Place, str],
    places: Sequence[Place],
    load: Callable[[str], int],
    present: Mapping[Place, str],
) -> tuple[Place, str] | None:
    occupied = {present[place] for place in places if place in present}
    for target in sorted(zones, key=load):
        movable = [place for place in places if place not in present or target not in occupied]
        for source in sorted(zones, key=load, reverse=True):
            if load(source) - load(target) < 2:
                break
            for place in (place for place in movable if placed[place] == source):
                others = [placed[other] for other in places if place[0] and other[0] == place[0] and other != place]
                if target not in others and _in_zone(zones, others, target) <= _in_zone(zones, others, source):
                    return place, target
    return None


def _in_zone(zones: Mapping[str, str], hosts: Iterable[str], host: str) -> int:
    """How many of `hosts` are in the zone of `host`."""
    return sum(zones[other] == zones[host] for other in hosts)
