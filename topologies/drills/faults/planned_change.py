"""Planned changes, treated as faults: they must cost next to nothing."""

from collections.abc import Mapping

from topologies.drills.faults.fault import Declaration, Fault, Traits
from topologies.drills.faults.fault_failed import FaultFailed
from topologies.health.observing.observation import observe_fleet
from topologies.health.observing.slots import ClusterSlots, cluster_slots
from topologies.operations.reshard.move_slots import MoveResult, abort, carry_out
from topologies.operations.reshard.proposal import Unfinished, propose
from topologies.operations.switchover import Switched, switchover
from topologies.servers.node_connections import Fleet
from topologies.servers.replies import format_slots, ranges_of
from topologies.util.plural import plural


class Switchover(Fault):
    """What `redis-topologies switchover` does; the evidence is the confirmation by ROLE on both sides."""

    declaration = Declaration(
        "switchover",
        kind="switchover",
        summary="a replica becomes primary, as planned",
        topologies=("replication", "sentinel", "cluster"),
        needs_one_primary=True,
    )

    _result: Switched | None = None

    def inject(self) -> str:
        self._result = switchover(self.access, shard=self.targets[0].shard)
        return f"{self._result.new} takes over shard {self._result.shard} from {self._result.old}"

    def evidence(self) -> str:
        if self._result is None:
            raise FaultFailed("no switchover was made")
        return f"ROLE on both sides confirms {self._result.new} as primary after {self._result.took_seconds:.3f} s"

    def heal(self) -> str:
        return "nothing to heal: the new primary stays"


class Reshard(Fault):
    """What `redis-topologies reshard` does with weight 0 for the shards of the targets: the other shards get all their slots.

    `heal` moves the slots back, also after a move that was interrupted.
    """

    declaration = Declaration(
        "reshard",
        kind="switchover",
        summary="all slots of a shard move away, and the heal moves them back",
        topologies=("cluster",),
        needs_one_primary=True,
    )
    traits = Traits(moves_slots=True)

    _owners_before: Mapping[int, str] = {}
    _moved: frozenset[int] = frozenset()

    def _cluster(self) -> ClusterSlots:
        inventory = self.access.inventory
        with Fleet(self.access, inventory.data_nodes) as fleet:
            return cluster_slots(observe_fleet(fleet, inventory), inventory)

    def inject(self) -> str:
        proposal = propose(self.access, {str(shard): 0.0 for shard in self.shards})
        self._owners_before = dict(proposal.owners)
        self._moved = frozenset(slot for move in proposal.moves for slot in move.slots)
        moved = carry_out(self.access, proposal, report=self.scene.report_progress)
        return f"all slots of {', '.join(proposal.emptied)} moved away: {_describe(moved)}"

    def evidence(self) -> str:
        owners = self._cluster().owners
        stayed = [slot for slot in self._moved if owners[slot] == self._owners_before[slot]]
        if stayed or not self._moved:
            raise FaultFailed(f"slots {format_slots(ranges_of(stayed))} were not moved" if stayed else "no slot was moved")
        new_owners = sorted({owners[slot] for slot in self._moved})
        return f"{len(self._moved):,} slots are now served by {', '.join(new_owners)}, as these nodes confirm"

    def heal(self) -> str:
        if not self._owners_before:
            return "nothing to heal: no slot was moved"
        shards = self._cluster().shard_of  # a failover may have replaced a former owner
        placement = {slot: shards[name].primary or name for slot, name in self._owners_before.items()}
        try:
            proposal = propose(self.access, placement=placement)
        except Unfinished:
            undone = abort(self.access, back=True, report=self.scene.report_progress)
            return f"the interrupted move was undone: {_describe(undone)}"
        if not proposal.moves:
            return "all slots are where they were"
        return f"moved back: {_describe(carry_out(self.access, proposal, report=self.scene.report_progress))}"


def _describe(done: MoveResult) -> str:
    return f"{plural(done.slots, 'slot')} with {plural(done.keys, 'key')} in {done.seconds:.1f} s"
