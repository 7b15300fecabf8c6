"""Gives a migration up: nothing that applications have written is lost, wherever they are."""

from topologies.data.copy.copy_snapshots import empty
from topologies.data.copy.target_shards import find_targets
from topologies.docker.containers.node_containers import Containers
from topologies.errors import CheckFailed
from topologies.health.observing.observation import Observation, observe_stack
from topologies.migration.copy_and_follow import has_taken_over
from topologies.migration.cut_over import open_stack
from topologies.migration.record import read_record, refuse_during_return
from topologies.migration.relay import forget_everything
from topologies.migration.release import give_up, release_source, source_to_release
from topologies.migration.return_risk import find_return_risk
from topologies.operations.converge.closed_nodes import open_nodes
from topologies.servers.closed_for_restore import is_for_migration, is_given_up
from topologies.stack.inventory import Access, Inventory
from topologies.stack.lock import MIGRATION
from topologies.stack.stack import locks_of


def abandon(access: Access) -> bool:
    """Forget the source, which accepts writes with the data that it has. Before the cut-over, empty and open the stack.

    After it, the stack stays as it is, and that is only possible where a return would lose data of the source. Returns whether
    the stack was emptied. Raises CheckFailed when there is nothing to give up.
    """
    inventory = access.inventory
    with locks_of(access).hold(MIGRATION):
        record = read_record(inventory.stack)
        refuse_during_return(record, inventory.stack)
        if record and record.state == "moved":
            with source_to_release(inventory.stack, record) as writes:
                if not find_return_risk(access, record.source, writes):
                    raise CheckFailed(has_taken_over(record, inventory.stack))
            open_stack(access, record)  # nobody knows afterwards that applications have used it
            give_up(inventory.stack)
            return False
        observation = observe_stack(access)
        if not any(is_for_migration(node.closed_for) for node in observation.closed_nodes):
            raise CheckFailed(f"no migration into stack {inventory.stack} has begun")
        release_source(inventory.stack)
        if may_empty := holds_only_copies(observation, inventory):
            empty(access, find_targets(access))
        open_nodes(access, Containers(inventory), inventory.data_nodes)
        forget_everything(inventory.stack)
        return may_empty


def holds_only_copies(observation: Observation, inventory: Inventory) -> bool:
    """Whether no application can have written to a stack since its data was given up. Pure.

    One node that is open, or does not answer, is enough for them.
    """
    purposes = [observation.of(node.name).closed_for for node in inventory.data_nodes]
    return None not in purposes and any(map(is_given_up, purposes))
