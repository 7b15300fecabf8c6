"""Gives the empty cluster of a rehearsal the slots that the shards of the real one have after resharding."""

from itertools import chain

from topologies.backup.restore.compatibility import serving_primaries
from topologies.health.observing.observation import observe_stack
from topologies.operations.converge.converge import reach_shape
from topologies.servers.node_connections import Fleet
from topologies.servers.replies import uncovered
from topologies.stack.inventory import Access
from topologies.util.progress import Report


def copy_slot_layout(real: Access, empty: Access, report: Report) -> None:
    """Form the `empty` cluster anew with the slots of `real`. It stays as it is if they are the same, or not all are served."""
    if real.inventory.cluster is None:
        return
    wanted = sorted(serving_primaries(observe_stack(real), real.inventory).values())
    present = serving_primaries(observe_stack(empty), empty.inventory)
    if uncovered(wanted) or len(wanted) != len(present) or wanted == sorted(present.values()):
        return
    report(f"giving the shards the slots that they have in stack {real.inventory.stack}")
    with Fleet(empty, empty.inventory.data_nodes) as fleet:
        for link in fleet.links.values():
            link.ensure_ours()
            link.ask("CLUSTER", "RESET", "SOFT")
        for name, slots in zip(present, wanted, strict=True):
            fleet.links[name].ask("CLUSTER", "ADDSLOTSRANGE", *chain.from_iterable(slots))
        # Convergence would give nodes that know nobody the slots of a new cluster.
        first, second = empty.inventory.data_nodes[:2]
        fleet.links[first.name].ask("CLUSTER", "MEET", second.address, second.port, *filter(None, [second.bus_port]))
        reach_shape(fleet, empty, report)
