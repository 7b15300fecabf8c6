"""Keeps a stack that has lost every copy of a shard from being formed anew, empty, as if nothing had happened."""

from collections.abc import Mapping, Sequence

from topologies.converge.converge import reach_shape
from topologies.errors import CheckFailed
from topologies.health.lost_shards import START_EMPTY, loss_problem, lost_shards, may_have_backups
from topologies.health.observation import Observation, look
from topologies.health.shards import LiveShard
from topologies.health.slots import cluster_slots
from topologies.progress import Report
from topologies.servers.key_connection import worked
from topologies.servers.node_connections import Command, Fleet
from topologies.servers.replies import Slots, format_slots, ranges_of, slot_total, slots_in
from topologies.spec.checks.standby import can_be_site
from topologies.stack.inventory import Access, Inventory
from topologies.standby.site import other_site


class DataLost(CheckFailed):
    """Every node of some shards is blank."""

    def __init__(self, lost: Sequence[LiveShard], inventory: Inventory, has_backups: bool) -> None:
        problem = loss_problem(lost, inventory, has_backups)
        self.loss = problem.text
        self.needs_consent = has_backups or len(lost) < len(inventory.shards)
        """Without a backup, a stack that has lost everything can only start empty."""
        restore = f"`{problem.remedy.partition(';')[0]}` restores the newest backup. " if has_backups else ""
        ways = f"{restore}To give that data up and start empty, run `{START_EMPTY}`".format(stack=inventory.stack)
        super().__init__(f"stack {inventory.stack} is not complete, because {problem.text}. {ways}")


def refuse_lost_data(access: Access, observation: Observation, inventory: Inventory) -> None:
    """Raise DataLost if a stack that has been up has a blank shard, unless a restore has closed that shard to fill it.

    A site that is linked to another one is left to `standby_links.py`, because the other site may have the data.
    """
    lost = lost_shards(observation, inventory)
    if not lost or any(observation.of(name).closed_for for shard in lost for name in shard.nodes):
        return
    if not (can_be_site(inventory.declared) and other_site(access, {})):
        raise DataLost(lost, inventory, may_have_backups(inventory))


def place_blank_nodes(access: Access, report: Report, former: Sequence[Slots] = ()) -> None:
    """Give the nodes of lost shards their roles and slots, without any data. Raises what `reach_shape` raises.

    `former` are the slots of each shard in a backup. Blank nodes first meet the cluster, because their claim needs an epoch above
    all others; `reach_shape` ends there, since it gives lost slots to nobody.
    """
    inventory = access.inventory
    with Fleet(access) as fleet:
        try:
            reach_shape(fleet, access, report)
            return
        except CheckFailed:
            observation = look(fleet, inventory)
            if inventory.topology != "cluster" or not (lost := lost_shards(observation, inventory)):
                raise
        for name, slots in new_owners(cluster_slots(observation, inventory).unserved, lost, former).items():
            fleet.links[name].ensure_ours()
            claim: Command = ["CLUSTER", "ADDSLOTSRANGE", *(number for pair in slots for number in pair)]
            for reply in fleet.links[name].ask_all([claim, ("CLUSTER", "BUMPEPOCH")]):
                worked(reply)
            report(f"{name} gets the lost slots {format_slots(slots)}")
        reach_shape(fleet, access, report)


def new_owners(unserved: Slots, lost: Sequence[LiveShard], former: Sequence[Slots] = ()) -> Mapping[str, Slots]:
    """Share slots among the first nodes of lost shards: as in `former` if that fits, else evenly. Pure."""
    slots = set(slots_in(unserved))
    fitting = {number: part for number, part in enumerate(former, start=1) if part and slots.issuperset(slots_in(part))}
    if len(fitting) > len(lost) or sum(map(slot_total, fitting.values())) != len(slots):
        ordered, count = sorted(slots), len(lost)
        parts = [ranges_of(ordered[len(slots) * n // count : len(slots) * (n + 1) // count]) for n in range(count)]
        return {shard.nodes[0]: part for shard, part in zip(lost, parts, strict=True) if part}
    owners = {shard.nodes[0]: fitting.pop(shard.number) for shard in lost if shard.number in fitting}
    others = [shard.nodes[0] for shard in lost if shard.nodes[0] not in owners]
    return owners | dict(zip(others, fitting.values(), strict=False))
