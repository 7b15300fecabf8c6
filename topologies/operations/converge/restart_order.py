"""Which node may be stopped now, and which comes next, when nodes are restarted or replaced one after the other. Pure."""

from collections.abc import Collection

from topologies.health.diagnosing.node_summary import node_health
from topologies.health.diagnosing.problem_types import StackState
from topologies.health.diagnosing.problems import shape_problems
from topologies.health.observing.observation import NodeState, Observation
from topologies.health.observing.shards import live_shards
from topologies.plan.stop_order import stop_order
from topologies.remedies import Message, Remedy, advised
from topologies.stack.inventory import Inventory
from topologies.util.plural import plural

CONSEQUENCES = {
    "unreachable": ("incomplete view", "cluster fail"),
    "link down": ("incomplete view",),
    "blank": ("incomplete view",),
}
"""By the health of a node: the health that it causes in others. Sentinels miss it, and a cluster misses its slots."""
SENTENCES = {
    "incomplete view": "does not see all nodes yet",
    "link down": "has no link to its primary",
    "cluster fail": "reports cluster_state:fail",
    "cannot persist": "cannot persist its data",
    "refuses writes": "refuses writes",
    "lacks keys": "lacks keys of its primary",
}


def unsafe_to_stop(observation: Observation, inventory: Inventory, name: str, leaving: Collection[str] = ()) -> str | None:
    """Why `name` must not be stopped at this moment; None when it may.

    A healthy node may stop only while the whole stack is as declared: then every primary has its replicas in sync, and no second
    node of a shard and no second sentinel is missing. A node that does not work may stop when all others do. What
    they suffer from its absence does not count, because only its restart can cure that.

    Nodes that are `leaving` the stack may be without a task already.
    """
    found = shape_problems(observation, inventory)
    problems = [one for one in found if one.state is StackState.DOWN or not one.nodes or not {*one.nodes} <= {*leaving}]
    if not problems:
        return None
    unhealthy = {
        node.name: health
        for node in inventory.nodes
        if node.name not in leaving and (health := node_health(observation, inventory, node.name)) != "ok"
    }
    excused = CONSEQUENCES.get(unhealthy.get(name, "ok"), ())
    others = {other: health for other, health in unhealthy.items() if other != name and health not in excused}
    if others:
        symptoms = {symptom for health in others.values() for symptom in CONSEQUENCES.get(health, ())}
        return "; ".join(f"{other} {SENTENCES.get(word, f'is {word}')}" for other, word in others.items() if word not in symptoms)
    return None if name in unhealthy else problems[0].text


def data_loss(observation: Observation, inventory: Inventory, name: str) -> Message | None:
    """Why the data of `name` would be gone when it stops: neither a file nor a replica has it. None when it would not.

    The server's live settings count, because the spec may have changed. `change.accept_loss` allows it, for example for a cache.
    """
    state = observation.of(name)
    has_other_copy = state.follows_other_site if state.is_standby else inventory.replicas
    if has_other_copy or accepts_loss(inventory):
        return None
    accept = Remedy.UP_WITH_LOSS(inventory.stack, when="if they are not needed", gives_up="that data")
    if keys := _keys_in_memory_only(state):
        return advised(
            f"{name} has to stop, and would lose its {plural(keys, 'key')}, because it writes none to disk (persistence.policy) "
            "and has no replica. Set persistence.policy to aof first, alone",
            accept,
        )
    if changes := _changes_in_memory_only(state):
        return advised(
            f"{name} has to stop, and would lose its last {plural(changes, 'change')}, because its last snapshot failed and it "
            "has no replica. Look why (its log, free disk space) and let BGSAVE succeed first",
            accept,
        )
    if _cannot_write_log(state):
        return advised(
            f"{name} has to stop, and would lose its last changes, because it cannot write them to its append-only file now, "
            "and has no replica. Look why (its log, free disk space)",
            accept,
        )
    return None


def data_in_memory_only(observation: Observation) -> str | None:
    """Describe the data that would be lost if all nodes stopped together; None if everything is on disk.

    Replicas count while their primary is unreachable, because they may hold the only copy.
    """
    found = []
    for state in observation.nodes:
        if state.replication is None or (state.replication.link_up and not state.is_primary):
            continue
        if keys := _keys_in_memory_only(state):
            found.append(f"{state.name} writes none of its {plural(keys, 'key')} to disk (persistence.policy)")
        elif changes := _changes_in_memory_only(state):
            found.append(f"the last snapshot of {state.name} failed, {changes:,} changes ago")
        elif _cannot_write_log(state):
            found.append(f"{state.name} cannot write its last changes to its append-only file")
    return "; ".join(found) or None


def newer_replicas(observation: Observation, inventory: Inventory) -> str | None:
    """Describe the replicas that would lose data in a restart of all nodes; None if there are none.

    Their primary is down. It would return as primary with its last snapshot, and they would sync from it.
    """
    found = []
    for number, shard in live_shards(observation, inventory).items():
        states = [observation.of(name) for name in shard.nodes]
        if shard.primaries or any(state.replication and state.replication.link_up for state in states):
            continue
        names = [state.name for state in states if state.keys and state.info and not state.info.persistence.aof_enabled]
        if names:
            found.append(
                f"the primary of shard {number} is away, and {' and '.join(names)} may have newer data than its snapshot"
            )
    return "; ".join(found) or None


def accepts_loss(inventory: Inventory) -> bool:
    return inventory.declared.change.accept_loss


def _keys_in_memory_only(state: NodeState) -> int:
    return state.keys if state.forgets_at_stop else 0


def _changes_in_memory_only(state: NodeState) -> int:
    """Changes that no file has, because the last snapshot failed."""
    files = state.info.persistence if state.info else None
    return files.changes_since_save if files and state.keys and not files.aof_enabled and not files.last_save_ok else 0


def _cannot_write_log(state: NodeState) -> bool:
    files = state.info.persistence if state.info else None
    return bool(files and files.aof_enabled and not files.aof_last_write_ok)


def next_to_stop(observation: Observation, inventory: Inventory, names: Collection[str]) -> str:
    """Of `names`, the node to stop first."""
    primaries = [name for name in names if observation.of(name).is_primary]
    silent = [name for name in names if not observation.of(name).reachable]
    return stop_order([node for node in inventory.nodes if node.name in names], primaries, silent)[0].name
