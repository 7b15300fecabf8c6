"""Gives slots whose keys have moved to their new owner, so that they are served whichever node dies meanwhile.

The target claims the slots first, because its claim is what lasts. Then the replicas of both ends have to hear of it: a replica
that is promoted earlier would not claim the slots, and nobody would serve them. Then the source is told, which serves the slots
until that moment, and at last everybody else.

A replica of the source that is elected without knowing of the claim has a higher epoch and takes the slots back, and the target
then deletes their keys. So nothing is claimed during a switchover, and a claim is sent to all nodes at once.
"""

from collections.abc import Mapping, Sequence
from typing import Any

from topologies.errors import ToolkitError, Unreachable
from topologies.health.problem_types import shorten
from topologies.health.slots import ClusterSlots
from topologies.reshard.slot_plan import Move
from topologies.servers.key_connection import KeyLink, RawCommand, worked
from topologies.servers.node_connections import Refused
from topologies.servers.replies import cluster_nodes, slots_in
from topologies.servers.slot_keys import count_keys
from topologies.stack.inventory import Access
from topologies.waiting import Wait

REPLICA_SECONDS = 1.0
REPLICA_POLL_SECONDS = 0.005


def set_slots(link: KeyLink, slots: Sequence[int], state: str, node_id: str) -> None:
    """CLUSTER SETSLOT for each slot; raises the server's refusal."""
    for reply in link.raw([("CLUSTER", "SETSLOT", slot, state, node_id) for slot in slots]):
        worked(reply)


def assign(access: Access, cluster: ClusterSlots, links: Mapping[str, KeyLink], moves: Sequence[Move]) -> None:
    """Give the slots of `moves`, all from one source, to their targets; many at once, because replicas are waited for only once.

    Raises Unreachable unless the source is seen to be empty: no slot changes hands without that.
    """
    source, slots_for = moves[0].source, _slots_by_target(moves)
    _require_empty(links[source], [slot for move in moves for slot in move.slots])
    for name in (*slots_for, source):
        _require_primary(links[name])
    for target, slots in slots_for.items():
        if access.inventory.engine.name == "valkey":  # it answers when its replicas know
            set_slots(links[target], slots, "NODE", cluster.node_id(target))
        else:
            _claim(access, cluster, links[target], slots, cluster.node_id(target))
    for target, slots in slots_for.items():
        _wait_for_replicas(cluster, links, (source, target), slots, cluster.node_id(target))
    commands: list[RawCommand] = [
        ("CLUSTER", "SETSLOT", slot, "NODE", cluster.node_id(target)) for target, slots in slots_for.items() for slot in slots
    ]
    refused = [reply for reply in links[source].raw(commands) if isinstance(reply, Refused)]
    if refused and "only with masters" not in str(refused[0]):  # it gave its last slot away and is a replica now
        raise refused[0]
    for name in cluster.primaries:
        if name != source:
            own = set(slots_for.get(name, ()))
            _tell(links[name], [command for command in commands if command[2] not in own])


def _require_empty(source: KeyLink, slots: Sequence[int]) -> None:
    """Raise Unreachable, so that the mover looks again, unless the source holds no key of the slots.

    A server deletes the keys of a slot as soon as it hears of another owner.
    """
    if left := count_keys(source, slots):
        raise Unreachable(f"{source.node.name} still holds {sum(left.values()):,} keys of slots {shorten(left)}")


def _require_primary(link: KeyLink) -> None:
    """Raise Unreachable unless a node is primary, and not about to hand over.

    A switchover pauses writes until it has ended, and a script counts as a write. CLUSTER SETSLOT and ROLE do not.
    """
    role: Any = worked(link.raw([("EVAL", "return 1", 0), ("ROLE",)])[-1])
    if role[0] != b"master":
        raise Unreachable(f"{link.node.name} is no longer primary")


def _slots_by_target(moves: Sequence[Move]) -> dict[str, list[int]]:
    found: dict[str, list[int]] = {}
    for move in moves:
        found.setdefault(move.target, []).extend(move.slots)
    return found


def _tell(link: KeyLink, commands: list[RawCommand]) -> None:
    """Tell a primary that takes no part; one that does not answer hears of it from the target."""
    try:
        link.ensure_ours()
        link.raw(commands)
    except ToolkitError:
        return


def _claim(access: Access, cluster: ClusterSlots, target: KeyLink, slots: Sequence[int], node_id: str) -> None:
    """Assign slots at a Redis target without a message to every node for each slot.

    SETSLOT NODE for a slot that the target imports makes it send its whole slot map to every node. Each node that learns of slots
    this way writes a file and waits for the disk, answering nobody. So the IMPORTING mark is removed first, except from the last
    slot. Replicas accept no SETSLOT: they hear of the slots by that message, or by a MEET from the target.
    """
    commands: list[RawCommand] = [("CLUSTER", "BUMPEPOCH")]  # above that of an election, too; nothing if it is the highest
    for slot in slots[:-1]:
        commands += [("CLUSTER", "SETSLOT", slot, "STABLE"), ("CLUSTER", "SETSLOT", slot, "NODE", node_id)]
    commands.append(("CLUSTER", "SETSLOT", slots[-1], "NODE", node_id))
    for primary in cluster.primaries:
        entries = [access.inventory.node(name) for name in cluster.replicas_of(primary)]
        commands += [("CLUSTER", "MEET", e.address, e.port, *([e.bus_port] if e.bus_port else [])) for e in entries]
    for reply in target.raw(commands):
        worked(reply)


def _wait_for_replicas(
    cluster: ClusterSlots, links: Mapping[str, KeyLink], ends: Sequence[str], slots: Sequence[int], node_id: str
) -> None:
    """Wait until the replicas of both ends know who owns the slots; a replica that does not answer is skipped."""
    wanted = set(slots)
    for name in [replica for end in ends for replica in cluster.replicas_of(end)]:
        wait = Wait(f"{name} to know the new owner", REPLICA_SECONDS, REPLICA_POLL_SECONDS)
        try:
            while True:
                answer: Any = links[name].ask("CLUSTER", "NODES")
                line = next((node for node in cluster_nodes(answer.decode()) if node.node_id == node_id), None)
                if line is None or wanted.issubset(slots_in(line.slots)) or not wait.pause():
                    break
        except ToolkitError:
            continue
