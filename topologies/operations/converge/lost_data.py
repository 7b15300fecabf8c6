"""Keeps a stack that has lost every copy of a shard from being formed anew, empty, as if nothing had happened."""

from collections.abc import Mapping, Sequence
from itertools import chain

from topologies.errors import CheckFailed
from topologies.health.diagnosing.lost_shards import loss_of, lost_shards
from topologies.health.observing.backups import may_have_backups
from topologies.health.observing.observation import ClusterView, Observation, observe_fleet, observe_stack
from topologies.health.observing.shards import LiveShard
from topologies.health.observing.slots import cluster_slots
from topologies.operations.converge.converge import reach_shape
from topologies.operations.standby.site import other_site
from topologies.servers.node_connections import Command, Fleet
from topologies.servers.replies import Slots, format_slots, ranges_of, slot_total, slots_in
from topologies.spec.checks.standby import can_be_site
from topologies.stack.inventory import Access, Inventory
from topologies.util.progress import Report


class DataLost(CheckFailed):
    """Every node of some shards is blank."""

    def __init__(self, lost: Sequence[LiveShard], inventory: Inventory, has_backups: bool) -> None:
        problem, advice = loss_of(lost, inventory, has_backups)
        self.loss = problem.text
        self.needs_consent = has_backups or len(lost) < len(inventory.shards)
        """Without a backup, a stack that has lost everything can only start empty."""
        super().__init__(f"stack {inventory.stack} is not complete, because {problem.text}", *advice)


def refuse_lost_data(access: Access, observation: Observation, inventory: Inventory, was_up: bool = True) -> None:
    """Raise DataLost if all nodes of a shard are blank.

    A stack that is blank as a whole passes if it is new, or closed for a restore that will fill it. So does a site that is linked
    to another one, which may have the data: `standby_links.py` decides about it.
    """
    if not (lost := lost_shards(observation, inventory)):
        return
    if len(lost) == len(inventory.shards) and (
        not was_up or observation.closed_nodes or (can_be_site(inventory.declared) and other_site(access, {}))
    ):
        return
    raise DataLost(lost, inventory, may_have_backups(inventory))


def settle_lost_data(access: Access, accept_loss: bool, report: Report) -> None:
    """Raise DataLost for blank shards, or let them start empty if the loss is accepted."""
    try:
        refuse_lost_data(access, observe_stack(access), access.inventory)
    except DataLost as error:
        start_empty(access, error, accept_loss, report)


def start_empty(access: Access, error: DataLost, has_consent: bool, report: Report) -> None:
    """Give up the lost data with a warning; raises `error` if that needs a consent which is missing."""
    if error.needs_consent and not has_consent:
        raise error
    report(f"warning: {error.loss}; these nodes start empty")
    place_blank_nodes(access, report)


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
            observation = observe_fleet(fleet, inventory)
            if inventory.topology != "cluster" or not (lost := lost_shards(observation, inventory)):
                raise
        cluster = cluster_slots(observation, inventory)
        for name, slots in new_owners(cluster.unserved, lost, former).items():
            fleet.links[name].ensure_ours()
            fleet.links[name].ask_all(claim(slots, cluster.views[name]))
            report(f"{name} gets the lost slots {format_slots(slots)}")
        reach_shape(fleet, access, report)


def claim(slots: Slots, view: ClusterView) -> list[Command]:
    """The commands with which a node takes lost slots. An empty node that has survived still lists their former owner. Pure."""
    listed = ranges_of({slot for line in view.others for slot in slots_in(line.slots)}.intersection(slots_in(slots)))
    release: list[Command] = [("CLUSTER", "DELSLOTSRANGE", *chain.from_iterable(listed))] if listed else []
    return [*release, ("CLUSTER", "ADDSLOTSRANGE", *chain.from_iterable(slots)), ("CLUSTER", "BUMPEPOCH")]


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
