"""Assigns nodes to Docker hosts, given the spec and their current hosts, and finds obstacles to moving them. Pure."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from topologies.docker.engine.engine_state import EngineState, FoundContainer, FoundVolume, stack_of
from topologies.errors import CheckFailed
from topologies.plan.nodes import LABEL_PREFIX, PLACES_LABEL, TEMPORARY_REPLICA, node_name, read_places
from topologies.plan.placement import Place, place_nodes
from topologies.remedies import Message, Remedy, advised
from topologies.spec.fields.stack import Spec


@dataclass(frozen=True)
class Placement:
    """The host of every node. `moved_from` has the current hosts of nodes that move. Any of `problems` blocks the update."""

    places: Mapping[Place, str]
    moved_from: Mapping[str, str] = field(default_factory=dict)
    problems: tuple[str | Message, ...] = ()


def present_places(stack: str, owner: str, state: EngineState, hosts: Collection[str]) -> dict[Place, str]:
    """The Docker host of each node of a stack. Those that cannot be seen are where the last `up` has planned them.

    `hosts` are the names in the spec. Under a new name there, the nodes of a machine are still on the host with the old one.
    Raises CheckFailed when two hosts have the data of a node of a stack that is not up.
    """
    own = [one for one in state.containers if _belongs_to(one, stack, owner)]
    found: dict[Place, str] = {}
    for carrier in own:
        found |= read_places(carrier.labels.get(PLACES_LABEL, ""))
    for node in own:
        if (name := node.labels.get(f"{LABEL_PREFIX}.node")) and TEMPORARY_REPLICA not in node.labels:
            place = _place_of(node, name)
            if found.get(place, node.docker_host) in hosts:
                found[place] = node.docker_host
    return _places_of_kept_data(stack, owner, state, is_up=bool(own)) | found


def _belongs_to(found: FoundContainer | FoundVolume, stack: str, owner: str) -> bool:
    return stack_of(found.labels) == stack and found.labels.get(f"{LABEL_PREFIX}.owner") == owner


def _place_of(found: FoundContainer | FoundVolume, name: str) -> Place:
    return int(found.labels[f"{LABEL_PREFIX}.shard"]), int(name.rpartition("-")[2])


def _places_of_kept_data(stack: str, owner: str, state: EngineState, is_up: bool) -> dict[Place, str]:
    """Where `down` has left the data of nodes: they must start there, and not empty on another host."""
    found: dict[Place, str] = {}
    for volume in state.volumes:
        name = volume.labels.get(f"{LABEL_PREFIX}.node")
        if name is None or not _belongs_to(volume, stack, owner):
            continue
        place = _place_of(volume, name)
        other = found.setdefault(place, volume.docker_host)
        if other != volume.docker_host and place[0] and not is_up:
            raise CheckFailed(
                f"stack {stack} has data of {name} on the hosts {other} and {volume.docker_host}, and which is newer cannot be "
                f"told from here: delete the older volume {volume.name} there, then run the same command again"
            )
    return found


def running_places(stack: str, owner: str, state: EngineState) -> set[Place]:
    """The nodes that have a container, whether that runs or not."""
    own = (one for one in state.containers if _belongs_to(one, stack, owner) and TEMPORARY_REPLICA not in one.labels)
    return {_place_of(one, name) for one in own if (name := one.labels.get(f"{LABEL_PREFIX}.node"))}


def missing_hosts(spec: Spec, present: Mapping[Place, str], absent: Collection[str]) -> list[str]:
    """The unreachable hosts that may have the newest data of a stack that is down.

    `present` locates the data on reachable hosts. A drained host counts only if some node's data is found nowhere else. A stack
    with replicas and no data at all is assumed to be new.
    """
    data = {(shard, member) for shard in range(1, spec.shard_count + 1) for member in range(1, spec.replica_count + 2)}
    lacks_data = data - present.keys() and (present or not spec.replica_count)
    return [name for name in absent if not spec.hosts[name].drained or lacks_data]


def placement(
    spec: Spec,
    stack: str,
    present: Mapping[Place, str],
    absent: Collection[str] = (),
    forgotten: Collection[str] = (),
    running: Collection[Place] | None = None,
) -> Placement:
    """Assign nodes to hosts. `absent` hosts are unreachable; `forgotten` ones are permanently lost, with their nodes.

    `running` nodes have a container (None: all). Data does not move until every node has one: a node that starts empty elsewhere
    would sync from a copy that may be older.
    """
    staying = {place: host for place, host in present.items() if host not in forgotten}
    kept = {
        place
        for place, host in staying.items()
        if place[0] and running is not None and place not in running and host not in absent
    }
    places = place_nodes(spec, staying, may_move=not kept)
    moved = {place: host for place, host in staying.items() if places.get(place, host) != host}
    if left := sorted({staying[place] for place in kept & moved.keys()}):
        return Placement(places, problems=(_left_data(stack, left[0]),))
    away = sorted({*absent} & {*staying.values(), *places.values()})
    must_move = any(host not in spec.hosts or spec.hosts[host].drained for host in moved.values())
    if away and places.keys() == staying.keys() and not must_move:
        return Placement(staying)  # spreading nodes to an empty host can wait
    names = {node_name(spec, *place) if place[0] else f"sentinel-{place[1]}": host for place, host in moved.items()}
    return Placement(places, names, tuple(_problems(spec, stack, moved, away)))


def _left_data(stack: str, host: str) -> Message:
    return advised(
        f"host {host} has data of nodes that do not run, and none moves without a running copy of its data",
        Remedy.UP(stack, first=f"let {host} have nodes again"),
        Remedy.DRAIN_HOST(stack, host, when="after that"),
    )


def _problems(spec: Spec, stack: str, moved: Mapping[Place, str], away: Sequence[str]) -> Iterator[str | Message]:
    if away:
        yield advised(
            f"nodes join, leave and move only while all hosts answer; undo that change, or wait for {' and '.join(away)}",
            Remedy.FORGET_HOST(stack, away[0], when="if the machine is lost for good"),
        )
    for host in sorted({host for host in moved.values() if host not in spec.hosts}):
        yield advised(
            f"host {host} is not in the spec any more and still has nodes",
            Remedy.DRAIN_HOST(stack, host, first="put it back"),
            Remedy.FORGET_HOST(stack, host, when="if the machine is lost for good", first="put it back"),
        )
    if any(shard for shard, _ in moved) and not spec.replica_count:
        yield "nodes without a replica cannot move to another host, because their data would stay behind; add a replica first"
