"""Changes the owner of slots whose keys have moved, in an order that survives the death of any node.

1. The target claims the slots. Its claim has the highest epoch, so it overrules what other nodes remember.
2. The replicas of the source and of the target learn the new owner. If the target's replica were promoted without knowing of
   the claim, nobody would serve the slots.
3. The source is told. Until then it redirects clients to the target.
4. The other primaries are told.

If a replica of the source is elected before it knows of the claim, it takes the slots back with its newer epoch, and the target
deletes their keys. To keep that window short, nothing is claimed during a switchover, and the claim goes to all nodes at once.
"""

from collections.abc import Mapping, Sequence
from contextlib import suppress
from typing import Any

from topologies.errors import ToolkitError, Unreachable
from topologies.health.diagnosing.problem_types import shorten
from topologies.health.observing.slots import ClusterSlots
from topologies.operations.reshard.slot_link import SlotLink
from topologies.operations.reshard.slot_plan import Move
from topologies.servers.key_connection import KeyLink, RawCommand
from topologies.servers.replies import cluster_nodes, slots_in
from topologies.servers.server_connection import Refused, worked
from topologies.servers.slot_keys import count_keys
from topologies.stack.inventory import Access
from topologies.util.plural import plural
from topologies.util.waiting import Deadline

REPLICA_SECONDS = 1.0
REPLICA_POLL_SECONDS = 0.005


def assign(access: Access, cluster: ClusterSlots, links: Mapping[str, SlotLink], move: Move) -> None:
    """Give the slots of `move` to its target.

    Raises Unreachable if the source still holds keys of these slots, or if either node is no longer primary.
    """
    source, target, owner = links[move.source], links[move.target], cluster.node_id(move.target)
    _require_empty(source, move.slots)
    _require_primary(target)
    _require_primary(source)
    if access.inventory.engine.name == "valkey":  # it answers when its replicas know
        target.set_slots(move.slots, "NODE", owner)
    else:
        _claim(access, cluster, target, move.slots, owner)
    for name in (*cluster.replicas_of(move.source), *cluster.replicas_of(move.target)):
        _wait_until_known(links[name], move.slots, owner)
    try:
        source.set_slots(move.slots, "NODE", owner)
    except Refused as error:
        if "only with masters" not in str(error):  # it gave its last slot away and is a replica now
            raise
    for name in cluster.primaries:
        if name not in (move.source, move.target):
            _tell(links[name], move.slots, owner)


def _require_empty(source: KeyLink, slots: Sequence[int]) -> None:
    """Raise Unreachable, which starts another round, if the source still holds keys of the slots.

    A server deletes the keys of a slot as soon as it hears of another owner.
    """
    if left := count_keys(source, slots):
        raise Unreachable(f"{source.node.name} still holds {plural(sum(left.values()), 'key')} of slots {shorten(left)}")


def _require_primary(link: KeyLink) -> None:
    """Raise Unreachable unless a node is primary, and not about to hand over.

    A switchover pauses writes until it has ended, and a script counts as a write. CLUSTER SETSLOT and ROLE do not.
    """
    role: Any = worked(link.raw([("EVAL", "return 1", 0), ("ROLE",)])[-1])
    if role[0] != b"master":
        raise Unreachable(f"{link.node.name} is no longer primary")


def _tell(link: SlotLink, slots: Sequence[int], owner: str) -> None:
    """Tell an uninvolved primary the new owner. If it does not answer, it learns the owner through gossip later."""
    with suppress(ToolkitError):
        link.set_slots(_unknown_slots(link, slots, owner), "NODE", owner)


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


def _wait_until_known(replica: KeyLink, slots: Sequence[int], owner: str) -> None:
    """Wait until a replica knows who owns the slots; one that does not answer is skipped."""
    deadline = Deadline(f"{replica.node.name} to know the new owner", REPLICA_SECONDS, REPLICA_POLL_SECONDS)
    with suppress(ToolkitError):
        while _unknown_slots(replica, slots, owner) and deadline.pause():
            pass


def _unknown_slots(link: KeyLink, slots: Sequence[int], owner: str) -> list[int]:
    """The slots that a node does not assign to `owner` yet. Empty if it does not know `owner`, since waiting would not help."""
    answer: Any = link.ask("CLUSTER", "NODES")
    line = next((node for node in cluster_nodes(answer.decode()) if node.node_id == owner), None)
    return sorted(set(slots).difference(slots_in(line.slots))) if line else []
