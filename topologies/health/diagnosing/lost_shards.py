"""Finds shards that have lost every copy of their data, and names the way out. Pure.

A node counts as lost only on evidence: its volume no longer exists, or it answers and is blank. A silent node may have its data.
"""

from collections.abc import Collection, Sequence

from topologies.health.diagnosing.problem_kinds import ProblemKind
from topologies.health.diagnosing.problem_types import PlainProblem, Problem, StackState
from topologies.health.observing.observation import Observation, abandon_advice
from topologies.health.observing.shards import LiveShard, live_shards
from topologies.health.observing.slots import cluster_slots
from topologies.remedies import Advice, Remedy, by_hand
from topologies.servers.closed_for_restore import CHECK, CHOSEN, FILES, KEYS, MOMENT, backup_to_come, split_source
from topologies.stack.inventory import Inventory


def lost_shards(observation: Observation, inventory: Inventory, gone: Collection[str] = ()) -> tuple[LiveShard, ...]:
    """The shards whose nodes are all blank or gone with their volumes, as are those in `gone`.

    A standby has a copy at the other site, and an emptied shard of a cluster that serves all its slots has lost nothing.
    """
    gone = {*gone, *(node.name for node in observation.nodes if node.is_gone)}
    if not gone and not any(node.is_blank for node in observation.nodes):
        return ()
    if observation.is_standby or inventory.declared.standby_of is not None:
        return ()
    shards = live_shards(observation, inventory).values()
    lost = tuple(
        shard for shard in shards if shard.nodes and all(name in gone or observation.of(name).is_blank for name in shard.nodes)
    )
    if inventory.topology != "cluster" or not lost:
        return lost
    slots = cluster_slots(observation, inventory)
    is_certain = all(node.name in gone or node.name in slots.views for node in inventory.data_nodes)
    # A replica that still follows a lost primary has its keys, and takes over.
    has_heir = any(view.me.primary_id in slots.unanswered for view in slots.views.values())
    had_lost_owner = not slots.owners or any(line.slots for lines in slots.unanswered.values() for line in lines)
    return lost if slots.unserved and had_lost_owner and is_certain and not has_heir else ()


def loss_of(lost: Sequence[LiveShard], inventory: Inventory, has_backups: bool) -> tuple[Problem, tuple[Advice, ...]]:
    """Describe the loss, with the command that loses least first."""
    nodes = tuple(name for shard in lost for name in shard.nodes)
    is_whole = len(lost) == len(inventory.shards)
    what = "the stack" if is_whole else " and ".join(f"shard {shard.number}" for shard in lost)
    text = f"no copy of the data of {what} is left: the volumes of {', '.join(nodes)} are gone or empty"
    restore = Remedy.REBUILD(inventory.stack, *(() if is_whole else ("--shard", str(lost[0].number))))
    empty = Remedy.UP_WITH_LOSS(inventory.stack, when="to start empty")
    problem = PlainProblem(
        ProblemKind.LOST_DATA, nodes, text if has_backups else f"{text}, and there is no backup", StackState.DOWN
    )
    return problem, (restore, empty) if has_backups else (empty,)


def continued_restore(observation: Observation, inventory: Inventory, has_backups: bool) -> tuple[Advice, ...]:
    """The command that continues an unfinished restore with the same data.

    It names the shard if others are open, so that these keep their data.
    """
    stack = inventory.stack
    name, source, owner = split_source((observation.closed_nodes[0].closed_for or "").removeprefix(CHECK).removeprefix(KEYS))
    if observation.is_standby:
        return (abandon_advice(observation, when="because a standby takes no backup"),)
    restore_from, is_backup = inventory.declared.restore_from, name[:1].isdigit()
    if restore_from and name == backup_to_come(restore_from.stack):
        return (Remedy.UP(stack),)
    # Nodes that release 0.8 has closed name no source.
    may_be_declared = restore_from and is_backup and source in (None, restore_from.stack)
    by_up = (Remedy.UP(stack, when="if it is the backup of `restore_from`"),) if may_be_declared else ()
    # The name does not have the patterns of chosen keys, and a command without them would bring the excluded ones.
    if name.startswith(CHOSEN) or (not has_backups and source is None):
        abandon = abandon_advice(observation, when="if the `replay` or `restore` cannot be repeated")
        return *by_up, by_hand("run the same `replay` or `restore` again"), abandon
    if name.startswith(FILES):
        return by_hand("run the same `replay` again"), Remedy.RESTORE(stack, when="to take the latest backup instead")
    options = [] if source in (None, stack) else ["--into", stack]
    if name.startswith(MOMENT):
        options += ["--at", name.removeprefix(MOMENT)]
        if owner is not None:
            options += ["--owner", owner]
        return (Remedy.RESTORE(source or stack, *options),)
    if is_backup:  # nodes are also closed before a backup is chosen
        options += ["--backup", name]
    shards = live_shards(observation, inventory).values()
    closed = [shard for shard in shards if any(observation.of(name).closed_for for name in shard.nodes)]
    is_open = [shard for shard in shards if shard not in closed and any(observation.of(name).reachable for name in shard.nodes)]
    if closed and is_open:
        options += ["--shard", str(closed[0].number)]
    restore = Remedy.RESTORE(source or stack, *options)
    return (*by_up, restore) if source else (restore, *by_up)
