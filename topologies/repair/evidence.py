"""Collects the evidence that a repair needs beyond an observation: key counts, the reshard journal and hung processes."""

from collections.abc import Mapping
from dataclasses import dataclass, replace
from functools import cached_property

from topologies.docker.containers.node_containers import Containers
from topologies.errors import ToolkitError, Unreachable
from topologies.health.diagnosing.cluster_problems import Evidence
from topologies.health.gather import with_ages
from topologies.health.observing.observation import Observation, observe_fleet
from topologies.health.observing.searches import find_search_blockers
from topologies.health.observing.slots import ClusterSlots, HalfMovedSlot, cluster_slots
from topologies.operations.converge.cluster import shard_primary
from topologies.operations.converge.converge import refuse_strangers
from topologies.operations.converge.silent_nodes import given_up, hangs
from topologies.operations.reshard.journal import Journal, JournalState
from topologies.repair.findings import repairable
from topologies.repair.problem_types import ClusterProblem
from topologies.servers.hidden_keys import count_all_keys
from topologies.servers.node_connections import Fleet
from topologies.stack.inventory import Access, Inventory


@dataclass(frozen=True)
class CloserLook:
    """Slots at one moment, and the evidence that was found with them."""

    slots: ClusterSlots
    evidence: Evidence

    @cached_property
    def problems(self) -> tuple[ClusterProblem, ...]:
        return repairable(self.slots, self.evidence)

    @property
    def ids(self) -> dict[str, str]:
        """The cluster id of each node that answers."""
        return {name: view.my_id for name, view in self.slots.views.items()}

    @property
    def idle(self) -> tuple[str, ...]:
        """The primaries without slots and keys whose shard has another primary. None while a node is silent."""
        if len(self.slots.views) < len(self.slots.inventory.data_nodes):
            return ()
        bare = (name for name, view in self.slots.views.items() if view.me.is_primary and not view.slots)
        return tuple(name for name in bare if not self.slots.observation.of(name).keys and shard_primary(self.slots, name))


def look_closer(access: Access, fleet: Fleet, journal: Journal) -> CloserLook:
    """Observe the cluster and count its keys. Raises NotOurs for a foreign server, Busy while closed for a restore."""
    slots = cluster_slots(observe_fleet(fleet, access.inventory), access.inventory)
    if slots.unserved:  # a stale replica may have to take over
        slots = cluster_slots(with_ages(slots.observation, access.inventory), access.inventory)
    refuse_strangers(slots.observation)
    slots.observation.require_open("a repair")
    if not slots.primaries:
        return CloserLook(slots, Evidence())
    keys = {name: count_all_keys(access, name) for name in slots.primaries}
    evidence = evidence_of(slots, keys, _read(journal, slots), _hung(access.inventory, slots.observation))
    return CloserLook(slots, replace(evidence, search_blockers=find_search_blockers(fleet, slots.observation)))


def evidence_of(
    slots: ClusterSlots, keys: Mapping[str, Mapping[int, int]], journal: JournalState | None, hung: frozenset[str] = frozenset()
) -> Evidence:
    """Combine the findings. `journal` is None if it could not be read. Pure."""
    noted = []
    for move in journal.half_moved if journal else ():
        try:
            target = slots.current_primary_for(move.target)
        except ToolkitError:
            continue
        owners = ((slot, slots.owners.get(slot)) for slot in move.slots)
        noted += [HalfMovedSlot(slot, owner, target) for slot, owner in owners if owner not in (None, target)]
    entry = journal.entry if journal else None
    unfinished = (entry.by, entry.since, entry.goal) if entry else None
    return Evidence(keys, tuple(noted), unfinished, hung)


def _hung(inventory: Inventory, observation: Observation) -> frozenset[str]:
    """The hung nodes among those that the cluster has marked as failed. Empty if Docker is unreachable."""
    suspects = given_up(observation, inventory)
    if not suspects:
        return frozenset()
    try:
        containers = Containers(inventory)
        return frozenset(name for name in suspects if hangs(containers, name, observation))
    except Unreachable:
        return frozenset()


def _read(journal: Journal, slots: ClusterSlots) -> JournalState | None:
    journal.start_at(slots.observation)
    try:
        return journal.read()
    except ToolkitError:
        return None
