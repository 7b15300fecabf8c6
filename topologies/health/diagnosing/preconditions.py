"""Whether a repairing command can work in a state. The command and the diagnosis call the same function. Pure.

Each `require_…` raises the command's refusal. `with_first_steps` covers the refusals that an observation cannot rule out.
"""

from collections.abc import Iterable, Sequence
from dataclasses import replace
from itertools import permutations
from typing import TYPE_CHECKING

from topologies.errors import CheckFailed, Unreachable, UsageError
from topologies.health.diagnosing.copies import newest_first
from topologies.health.diagnosing.problem_kinds import ProblemKind
from topologies.health.diagnosing.problems import shape_problems
from topologies.health.observing.observation import NodeState, Observation
from topologies.health.observing.obstacles import Obstacle, obstacle_in
from topologies.health.observing.shards import live_shards
from topologies.remedies import Advice, Remedy, by_hand
from topologies.stack.inventory import Inventory
from topologies.util.plural import plural

if TYPE_CHECKING:
    from topologies.docker.volumes.kept_files import KeptFiles

RESTORES = (Remedy.RESTORE, Remedy.RESTORE_WITH_LOSS, Remedy.REBUILD)
NEED_ALL_HOSTS = (*RESTORES, Remedy.ABANDON_RESTORE, Remedy.UP, Remedy.UP_WITH_LOSS)
CREATE_VOLUMES = (Remedy.UP, Remedy.UP_WITH_LOSS, Remedy.REBUILD)


def needs_consent(candidates: Sequence[NodeState], inventory: Inventory) -> bool:
    """Whether only a person may promote one of these nodes, because the newest has not been in sync since its start.

    A node without a role that holds the only copy needs none, because it may have been the primary.
    """
    best = newest_first(candidates)[0]
    is_only_copy = len(candidates) == 1 and best.is_unplaced
    return best.is_stale and best.holds_data and not (is_only_copy or inventory.declared.change.accept_loss)


def require_successor(candidates: Sequence[NodeState], inventory: Inventory) -> NodeState:
    """The node that `up` promotes when the primary's data is gone."""
    best = newest_first(candidates)[0]
    if not needs_consent(candidates, inventory):
        return best
    raise CheckFailed(
        f"stack {inventory.stack} lacks a primary, and nobody was promoted: {best.name} ({plural(best.keys, 'key')}) has the "
        "newest copy, but has not been in sync since its start. Bring back the primary's volume",
        take_over(best, inventory, when="if it is lost"),
    )


def take_over(successor: NodeState, inventory: Inventory, when: str = "") -> Advice:
    lacks = f"the writes that {successor.name} lacks"
    return Remedy.TAKEOVER(inventory.stack, "--to", successor.name, when=when, gives_up=lacks)


def sentinels_that_know(observation: Observation, inventory: Inventory, name: str) -> list[str]:
    """The sentinels that answer and list this node as a replica. Only they can promote it."""
    address = inventory.node(name).address
    return [
        node.name for node in observation.nodes if node.sentinel and any(e.address == address for e in node.sentinel.replicas)
    ]


def require_promoter(observation: Observation, inventory: Inventory, name: str) -> None:
    """For `switchover`: a Sentinel stack is promoted past its sentinels only if no former primary can come back."""
    if not inventory.sentinels or sentinels_that_know(observation, inventory, name):
        return
    if any(node.is_primary or not (node.reachable or node.is_gone) for node in observation.data_nodes(inventory)):
        reason = f"no sentinel that knows {name} answers, and the sentinels would undo its promotion when they return"
        raise CheckFailed(reason, Remedy.UP(inventory.stack, when="to start them"))


def has_nothing_beyond(node: NodeState, origin: NodeState) -> bool:
    """Whether everything that `node` holds came from `origin`. On a node that refuses writes, keys can only have expired."""
    own, source = node.replication, origin.replication
    if own is None or source is None or own.promoted_from != source.replication_id:
        return False
    return own.promoted_at <= source.offset and (node.unconfirmed or own.promoted_at == own.offset)


def rival_primaries(observation: Observation, inventory: Inventory) -> tuple[Advice, ...]:
    """The ways out if several primaries of a replication have data of their own. `up` does not choose between them."""
    holders = [node for node in observation.nodes if node.is_primary and node.keys and not node.loading]
    if inventory.cluster or any(has_nothing_beyond(*pair) for pair in permutations(holders, 2)):
        return ()
    return tuple(follow(other.name, kept.name, inventory) for kept, other in permutations(newest_first(holders), 2))


def follow(name: str, primary: str, inventory: Inventory) -> Advice:
    """The command that lets a node copy `primary`."""
    command = ("--node", name, "REPLICAOF", inventory.node(primary).address, str(inventory.node(primary).port))
    when, loss = f"to go on with what {primary} holds", f"what only {name} has"
    return Remedy.CLI(inventory.stack, *command, when=when, gives_up=loss, then="CONFIG REWRITE there")


def require_working_nodes(observation: Observation, inventory: Inventory) -> None:
    """For `hosts spread`. A shard may lack its replica, because an interrupted return leaves it so."""
    if problems := [problem for problem in shape_problems(observation, inventory) if problem.kind is not ProblemKind.NO_REPLICA]:
        raise CheckFailed(f"roles are moved only while all nodes work: {problems[0].text}", Remedy.STATUS(inventory.stack))


def require_primaries(observation: Observation, inventory: Inventory) -> None:
    """For `kept merge`, which writes to every shard. Without a primary, backups fall behind too."""
    observation.require_open("a merge")
    if lacking := [str(shard.number) for shard in live_shards(observation, inventory).values() if not shard.primary]:
        reason = f"shard {' and '.join(lacking)} has no primary that answers, or several"
        raise CheckFailed(f"a merge has to wait: {reason}", Remedy.STATUS(inventory.stack))


def require_promotable(new: Observation, old: Observation) -> None:
    """For a planned `promote` of `new`, which changes the role of every node at both sites."""
    for site in (new, old):
        if away := next((node for node in site.nodes if not node.reachable or node.loading), None):
            raise Unreachable(
                f"a planned promotion needs every node, but in stack {site.stack} "
                f"{away.problem or f'{away.name} is loading'}. Nothing was changed",
                Remedy.UP(site.stack, when="to bring all nodes back for the promotion"),
                Remedy.PROMOTE_WITH_LOSS(new.stack, when="if a site is lost"),
            )
        site.require_open("a promotion")
    writable = old if new.is_standby else new
    if not writable.is_standby and sum(node.is_primary for node in writable.nodes) != 1:
        raise CheckFailed(
            f"nothing was changed: stack {writable.stack} has no primary, or several", Remedy.STATUS(writable.stack)
        )


def require_rotatable(observation: Observation, inventory: Inventory) -> None:
    """For `rotate`, whose updates must reach every node. An update changes the users first, and then stops at two primaries."""
    if silent := [node.name for node in observation.nodes if not node.reachable]:
        reason = f"{', '.join(silent)} would miss the new secrets, because nothing answers there"
        raise Unreachable(reason, Remedy.UP(inventory.stack, then="this command again"))
    if rival_primaries(observation, inventory):
        reason = f"a rotation has to wait, because stack {inventory.stack} has several primaries"
        raise CheckFailed(reason, Remedy.STATUS(inventory.stack))


def require_no_crowded_node(nodes: Iterable[NodeState], stack: str) -> None:
    """For a command that finds no primary: one at maxclients still serves the clients that it has."""
    for node in nodes:
        if obstacle_in(node.problem or "") is Obstacle.MAXCLIENTS:
            raise Unreachable(
                f"{node.name} may be the primary, but rejects new connections, because it has as many as maxclients allows",
                Remedy.STATUS(stack, when="to see who holds them, and the ways out"),
            )


def require_loadable(observation: Observation, inventory: Inventory, hosts_away: Sequence[str] = ()) -> None:
    """For `restore` and `replay`, which start and close every node. The Docker engines of `hosts_away` do not answer."""
    observation.require_no_standby("loading data")
    if hosts_away:
        raise Unreachable(
            f"loading data needs every Docker host, but {' and '.join(hosts_away)} cannot be reached. Nothing was changed",
            by_hand(f"{start_hosts(hosts_away)}, then run this command again"),
            Remedy.FORGET_HOST(inventory.stack, hosts_away[0], when="if it is lost for good"),
        )
    if unmounted := [node.name for node in observation.nodes if node.volume and node.volume.is_unmounted]:
        raise CheckFailed(
            f"the data of {', '.join(unmounted)} is missing in {inventory.declared.data.folder}. Nothing was changed",
            Remedy.UP(inventory.stack, first="mount that disk"),
        )


def require_rebuildable(observation: Observation, inventory: Inventory) -> None:
    """For `restore --rebuild`. The new nodes of a stack with `standby_of` would follow its source, and take no backup."""
    source = inventory.declared.standby_of
    if source and not any(node.is_primary for node in observation.nodes):
        raise UsageError(
            f"stack {inventory.stack} has no primary, and its new nodes get their data from {source.stack}. Nothing was changed",
            Remedy.UP(inventory.stack),
        )


def merge_refusal(inventory: Inventory, kept: "KeptFiles", engine: str) -> CheckFailed:
    """Why `kept merge` cannot work on a standby whose other site is managed elsewhere. `engine` has the files."""
    load = "load the files into an empty stack with `replay`"
    return CheckFailed(
        f"stack {inventory.stack} is a standby, and its other site is managed elsewhere",
        Remedy.DOCKER(engine, "cp", f"{kept.container}:{kept.path}", ".", then=load),
        Remedy.DISCARD_KEPT(inventory.stack, when="if nobody needs them"),
    )


def start_hosts(hosts: Sequence[str]) -> str:
    return f"start host {' and '.join(hosts)} if it is down"


def with_first_steps(advice: Advice, observation: Observation, inventory: Inventory) -> Advice:
    """Add what a person may have to do before the command, because of the stack's `hosts`, `data.folder` or `tls.ca`."""
    declared = inventory.declared
    steps = [advice.first] if advice.first else []
    hosts = _hosts_in_doubt(observation, inventory)
    if hosts and advice.remedy in NEED_ALL_HOSTS and not advice.first:
        steps.append(start_hosts(hosts))
    gone = [inventory.node(node.name).volume for node in observation.nodes if node.is_gone]
    if gone and declared.data.folder and advice.remedy in CREATE_VOLUMES:
        # Removing such a volume by hand leaves its files, which no command overwrites.
        steps.append(f"move what is left of {', '.join(gone)} out of {declared.data.folder}")
    has_expired = any(node.certificate and node.certificate.expires <= observation.at for node in observation.nodes)
    if has_expired and declared.tls.ca and advice.remedy is Remedy.UP:
        steps.append("renew the files of tls.ca if they have expired")
    is_own = advice.target == inventory.stack or advice.arguments[:2] == ("--into", inventory.stack)  # else the other site's
    return replace(advice, first=", and ".join(steps)) if is_own else advice


def _hosts_in_doubt(observation: Observation, inventory: Inventory) -> list[str]:
    """The Docker hosts that may be down: no node answers there, and no volume could be read."""
    if not inventory.is_on_hosts:
        return []
    heard = {inventory.node(node.name).docker_host for node in observation.nodes if node.reachable or node.volume}
    return sorted(set(inventory.docker_hosts) - heard)
