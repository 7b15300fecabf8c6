"""How slots can move between the servers of a cluster."""

from collections.abc import Iterable, Mapping
from typing import Literal

from topologies.errors import ToolkitError
from topologies.health.observing.observation import MIN_REPLICAS
from topologies.health.observing.slots import ClusterSlots
from topologies.operations.reshard import msetex
from topologies.servers.node_connections import Command, Fleet, Link
from topologies.servers.replies import pairs
from topologies.servers.server_connection import Refused
from topologies.servers.slot_keys import Size
from topologies.spec.server_bugs import MIGRATION_DROPS_MSETEX, MIGRATION_MIXES_DATABASES

Method = Literal["keys", "valkey", "redis"]
"""Key by key (MIGRATE), or whole slots by the migration of Valkey 9 or Redis 8.4."""

REPLICATION_USER = "replication"
MODULE_OPTION = "handle-atomic-slot-migration"
SENT_BY_VALKEY: tuple[Command, ...] = (
    ("CLUSTER", "SYNCSLOTS", "ESTABLISH"),
    ("SELECT", "0"),
    ("SET", "key", "value"),
    ("MULTI",),
    ("EXEC",),
)
"""What a source sends to a target when Valkey moves slots, one command of each kind."""
VALKEY_SLOT_KEYS = 300_000
"""The largest slot that Valkey moves whole. Its source answers nobody while it deletes the keys, which could cause a failover."""


def choose_method(fleet: Fleet, cluster: ClusterSlots) -> Method:
    """The fastest method that is safe in this cluster.

    Redis applies `min-replicas-to-write` to the keys that it imports, and drops those that it refuses. So slots move key by key
    wherever that parameter is set, also while all replicas are there: one can fail in the middle of the move. For the same
    reason, it counts whether Valkey has several databases, not whether they hold keys.
    """
    if cluster.inventory.may_evict:  # a target cannot evict from a slot while it imports that as a whole
        return "keys"
    supported = supported_method(fleet, cluster)
    if supported == "keys":
        return supported
    drop_msetex = cluster.affected_by(MIGRATION_DROPS_MSETEX, cluster.primaries)
    mix_databases = cluster.affected_by(MIGRATION_MIXES_DATABASES, cluster.primaries)

    def is_safe(link: Link) -> bool:
        if supported == "redis" and _parameter(link, MIN_REPLICAS) != "0":
            return False
        if link.node.name in mix_databases and _parameter(link, "cluster-databases") != "1":
            return False
        return link.node.name not in drop_msetex or (msetex.can_be_refused(link) and not msetex.was_sent(link))

    answers = fleet.each(is_safe, cluster.primaries)
    return supported if all(answer is True for answer in answers.values()) else "keys"


def _parameter(link: Link, name: str) -> str:
    return str(pairs(link.ask("CONFIG", "GET", name))[name])


def supported_method(fleet: Fleet, cluster: ClusterSlots) -> Method:
    """The fastest method that all primaries support.

    A source with Valkey logs in to the target as the user of replication and writes there. Where that user may not write, as in
    stacks of earlier releases, slots move key by key. So they do when a module has not declared that it supports this.
    """
    questions: tuple[Command, ...] = (
        ("COMMAND", "INFO", "cluster|migrateslots"),
        ("COMMAND", "INFO", "cluster|migration"),
        ("INFO", "modules"),
        *(("ACL", "DRYRUN", REPLICATION_USER, *command) for command in SENT_BY_VALKEY),
    )
    answers = list(fleet.each(lambda link: link.try_all(questions), cluster.primaries).values())
    if all(not isinstance(answer, ToolkitError) and _is_known(answer[0]) for answer in answers):
        allowed = all(not isinstance(answer, ToolkitError) and _allows_valkey(*answer[2:]) for answer in answers)
        return "valkey" if allowed else "keys"
    if all(not isinstance(answer, ToolkitError) and _is_known(answer[1]) for answer in answers):
        return "redis"
    return "keys"


def method_for(best: Method, slots: Iterable[int], sizes: Mapping[int, Size]) -> Method:
    """`best`, or key by key when one of the slots is too large for it."""
    is_too_large = any(sizes[slot].keys > VALKEY_SLOT_KEYS for slot in slots if slot in sizes)
    return "keys" if best == "valkey" and is_too_large else best


def _allows_valkey(modules: object, *dry_runs: object) -> bool:
    lines = [line for line in str(modules).splitlines() if line.startswith("module:")]
    return set(map(str, dry_runs)) == {"OK"} and all(MODULE_OPTION in line for line in lines)


def _is_known(reply: object) -> bool:
    return not isinstance(reply, Refused) and isinstance(reply, list) and bool(reply) and bool(reply[0])
