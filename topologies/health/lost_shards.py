"""Finds shards that have lost every copy of their data, and names the way out.

A node counts as lost only on evidence: its volume no longer exists, or it answers and is blank. A silent node may have its data.
"""

import logging
from collections.abc import Collection, Sequence
from dataclasses import replace

from docker import DockerClient
from docker.errors import DockerException, NotFound

from topologies.errors import Unreachable
from topologies.health.observation import NodeState, Observation
from topologies.health.problem_types import REPAIR, UP, PlainProblem, Problem, StackState, with_remedy
from topologies.health.shards import LiveShard, live_shards
from topologies.health.slots import cluster_slots
from topologies.health.verdict import StackVerdict
from topologies.hosts.docker_client import docker_client
from topologies.hosts.stack_engines import StackEngines
from topologies.spec.fields.backup import VOLUME
from topologies.spec.host_names import LOCAL_HOST
from topologies.stack.inventory import Inventory

KIND = "lost_data"
RESTORE = "redis-topologies restore --stack {stack}"
START_EMPTY = f"{UP} --accept-loss"
WITHOUT_DATA = "or, to give that data up and start empty"
BACKUP_HOME = "redis-{stack}-backup"
"""The volume that the first backup of a stack creates (`backup/docker_objects.py`)."""
DOCKER_SECONDS = 5

log = logging.getLogger(__name__)


def lost_shards(observation: Observation, inventory: Inventory, gone: Collection[str] = ()) -> tuple[LiveShard, ...]:
    """The shards whose nodes are all blank or `gone` with their volumes. Pure.

    A standby has a copy at the other site, and an emptied shard of a cluster that serves all its slots has lost nothing.
    """
    if not gone and not any(_is_blank(node) for node in observation.nodes):
        return ()
    if observation.is_standby or inventory.declared.standby_of is not None:
        return ()
    shards = live_shards(observation, inventory).values()
    lost = tuple(
        shard for shard in shards if shard.nodes and all(name in gone or _is_blank(observation.of(name)) for name in shard.nodes)
    )
    if inventory.topology != "cluster" or not lost:
        return lost
    slots = cluster_slots(observation, inventory)
    is_certain = all(node.name in gone or node.name in slots.views for node in inventory.data_nodes)
    # A replica that still follows a lost primary has its keys, and takes over.
    has_heir = any(view.me.primary_id in slots.unanswered for view in slots.views.values())
    had_lost_owner = not slots.owners or any(line.slots for lines in slots.unanswered.values() for line in lines)
    return lost if slots.unserved and had_lost_owner and is_certain and not has_heir else ()


def _is_blank(node: NodeState) -> bool:
    if node.keys or node.loading:
        return False
    return node.is_unplaced if node.cluster is None else node.cluster.me.is_primary and not node.cluster.slots


def nodes_without_volume(observation: Observation, inventory: Inventory) -> set[str]:
    """The silent nodes whose volumes are gone. Docker is asked only if a whole shard is silent or blank."""
    silent = {node.name for node in inventory.data_nodes if not observation.of(node.name).reachable}
    if not silent or not lost_shards(observation, inventory, silent):
        return set()
    engines = StackEngines(inventory, DOCKER_SECONDS)
    try:
        return {name for name in silent if not _has_volume(engines.of(node := inventory.node(name)), node.volume)}
    except (Unreachable, DockerException, OSError) as error:
        log.info("whether the volumes of %s exist is unknown: %s", ", ".join(sorted(silent)), error)
        return set()


def may_have_backups(inventory: Inventory) -> bool:
    """Whether a backup was ever made here, or the spec names a place where one may be. The repository is not read."""
    settings = inventory.declared.backup
    if settings.needs_agent or settings.repository != VOLUME:
        return True
    try:
        return _has_volume(docker_client(LOCAL_HOST, DOCKER_SECONDS), BACKUP_HOME.format(stack=inventory.stack))
    except (Unreachable, DockerException, OSError) as error:
        log.info("whether stack %s has backups is unknown: %s", inventory.stack, error)
        return True


def _has_volume(client: DockerClient, name: str) -> bool:
    try:
        client.api.inspect_volume(name)
    except NotFound:
        return False
    return True


def loss_problem(lost: Sequence[LiveShard], inventory: Inventory, has_backups: bool) -> PlainProblem:
    """Describe the loss, with the command that loses least. Pure."""
    nodes = tuple(name for shard in lost for name in shard.nodes)
    is_whole = len(lost) == len(inventory.shards)
    what = "the stack" if is_whole else " and ".join(f"shard {shard.number}" for shard in lost)
    text = f"no copy of the data of {what} is left: the volumes of {', '.join(nodes)} are gone or empty"
    if not has_backups:
        return PlainProblem(KIND, nodes, f"{text}, and there is no backup", StackState.DOWN, START_EMPTY)
    shard = "" if is_whole else f" --shard {lost[0].number}"
    return PlainProblem(KIND, nodes, text, StackState.DOWN, f"{RESTORE} --rebuild{shard}; {WITHOUT_DATA}: {START_EMPTY}")


def with_lost_shards(judged: StackVerdict, observation: Observation, inventory: Inventory) -> StackVerdict:
    """Put a loss before the problems that follow from it, and replace their advice, which would not bring the data back.

    While a restore fills some shards, its advice names them.
    """
    if judged.state is StackState.OK:
        return judged
    lost = lost_shards(observation, inventory, nodes_without_volume(observation, inventory))
    if not lost:
        command = continued_restore(observation, inventory)
        return replace(
            judged, problems=tuple(with_remedy(one, command) if one.remedy == RESTORE else one for one in judged.problems)
        )
    loss = loss_problem(lost, inventory, may_have_backups(inventory))

    def advised(problem: Problem) -> Problem:
        is_consequence = problem.remedy.startswith((UP, REPAIR, RESTORE)) or problem.state is not StackState.DEGRADED
        return with_remedy(problem, loss.remedy) if is_consequence else problem

    return replace(judged, problems=(loss, *map(advised, judged.problems)))


def continued_restore(observation: Observation, inventory: Inventory) -> str:
    """The command that continues an unfinished restore. It names the shard if others are open, so that these keep their data."""
    shards = live_shards(observation, inventory).values()
    closed = [shard for shard in shards if any(observation.of(name).closed_for for name in shard.nodes)]
    is_open = [shard for shard in shards if shard not in closed and any(observation.of(name).reachable for name in shard.nodes)]
    return f"{RESTORE} --shard {closed[0].number}" if closed and is_open else RESTORE
