"""Moves whole slots by the servers' own migration: they copy the keys, pause writes for a moment and switch over.

Valkey 9 has CLUSTER MIGRATESLOTS, sent to the source; Redis 8.4 has CLUSTER MIGRATION IMPORT, sent to the target. When this
process dies, the servers finish what they have begun.

Valkey cancels a migration when the target refuses a key. Redis only logs the refusal and completes the migration, and then the
source deletes its keys. So a target of Redis is told to exit at such a refusal: the migration fails, and the source keeps all.
"""

from collections import Counter
from collections.abc import Callable, Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass

from topologies.errors import Busy, ToolkitError, Undetermined, Unreachable
from topologies.health.observing.slots import ClusterSlots
from topologies.operations.reshard.method import Method
from topologies.operations.reshard.slot_plan import NOTHING, Move
from topologies.remedies import Remedy
from topologies.servers.node_connections import Command, Fleet
from topologies.servers.replies import cluster_nodes, items, pairs, slots_in, text
from topologies.servers.server_connection import Refused, TimedOut
from topologies.servers.slot_keys import Size
from topologies.util.waiting import Deadline

POLL_SECONDS = 0.02
QUIET_SECONDS = 120.0
"""How long to wait for a migration whose state does not change."""
VALKEY_BATCH_KEYS = 100_000
"""A source of Valkey answers nobody while it deletes what it has given away. With millions of keys it would be taken for dead."""
EXIT_AT_REFUSAL = {"propagation-error-behavior": "panic"}
SUCCEEDED = frozenset({"success", "completed"})
ENDED = SUCCEEDED | {"failed", "cancelled", "canceled"}


@dataclass(frozen=True)
class Migration:
    """A migration as a server reports it; `state` is the server's own word."""

    name: str
    state: str
    message: str
    is_import: bool

    @property
    def is_running(self) -> bool:
        """Search holds its node back for some seconds after each migration. Redis repeats an import that fails for that."""
        return self.state not in ENDED or (self.state == "failed" and "trim is disabled" in self.message.lower())


def batches(method: Method, moves: Sequence[Move], sizes: Mapping[int, Size]) -> list[list[Move]]:
    """The moves in groups that can run at the same time. A node of Redis takes part in one migration at a time. Pure."""
    if method != "redis":
        return _small_batches(moves, sizes)
    groups: list[list[Move]] = []
    for move in moves:
        free = (group for group in groups if _nodes(group).isdisjoint(_nodes([move])))
        if (group := next(free, None)) is None:
            groups.append(group := [])
        group.append(move)
    return groups


def opening_moves(moves: Sequence[Move], owners: Mapping[int, str]) -> list[Move]:
    """The first slot of each move from a primary that is emptied to one without slots. Pure.

    These go ahead. A source that loses all its remaining slots to such a target takes that for a failover, and becomes a replica.
    """
    owned = Counter(owners.values())
    given = Counter(move.source for move in moves for _ in move.slots)
    whole = [move for move in moves if not owned[move.target] and 1 < given[move.source] == owned[move.source]]
    return [Move(move.source, move.target, move.slots[:1]) for move in whole]


def _small_batches(moves: Sequence[Move], sizes: Mapping[int, Size]) -> list[list[Move]]:
    """In each, a source gives away at most VALKEY_BATCH_KEYS and one more slot."""
    given: Counter[str] = Counter()
    numbered: dict[int, list[Move]] = {}
    for move in moves:
        parts: dict[int, list[int]] = {}
        for slot in move.slots:
            parts.setdefault(given[move.source] // VALKEY_BATCH_KEYS, []).append(slot)
            given[move.source] += sizes.get(slot, NOTHING).keys
        for number, slots in parts.items():
            numbered.setdefault(number, []).append(Move(move.source, move.target, tuple(slots)))
    return [numbered[number] for number in sorted(numbered)]


def _nodes(moves: Iterable[Move]) -> set[str]:
    return {name for move in moves for name in (move.source, move.target)}


def start_commands(method: Method, cluster: ClusterSlots, moves: Iterable[Move]) -> list[tuple[str, Command]]:
    """Which node gets which command to start the moves. Pure."""
    if method == "redis":
        return [(move.target, ["CLUSTER", "MIGRATION", "IMPORT", *_bounds(move)]) for move in moves]
    by_source: dict[str, list[str | int]] = {}
    for move in moves:
        command = by_source.setdefault(move.source, ["CLUSTER", "MIGRATESLOTS"])
        command += ["SLOTSRANGE", *_bounds(move), "NODE", cluster.node_id(move.target)]
    return list(by_source.items())


def _bounds(move: Move) -> list[int]:
    return [bound for pair in move.ranges for bound in pair]


def migrate(fleet: Fleet, method: Method, cluster: ClusterSlots, moves: Sequence[Move], meanwhile: Callable[[], None]) -> None:
    """Start the moves of one batch and wait until all have ended. `meanwhile` is called often, and may raise an error.

    Raises Unreachable with the server's reason when a migration fails, Undetermined when nothing changes any more.
    """
    try:
        _migrate(fleet, method, cluster, moves, meanwhile)
    except TimedOut, Busy:  # a node may only be busy with a large key, and the lock's new holder decides by itself
        raise
    except ToolkitError:
        if method == "redis":  # its targets would go on, or try again with a source that has restarted and lost its guards
            for move in moves:
                with suppress(ToolkitError):  # the next round waits for what still runs
                    _cancel_import(fleet, move)
        raise


def _cancel_import(fleet: Fleet, move: Move) -> None:
    """The source is cancelled too, so that its writes do not stay paused, but only once the target cannot take over."""
    _cancel(fleet, [move.target])
    me = next(node for node in cluster_nodes(text(fleet.links[move.target].ask("CLUSTER", "NODES"))) if "myself" in node.flags)
    if move.slots[0] not in slots_in(me.slots):
        _cancel(fleet, [move.source])


def _migrate(fleet: Fleet, method: Method, cluster: ClusterSlots, moves: Sequence[Move], meanwhile: Callable[[], None]) -> None:
    earlier = {migration.name for node in cluster.primaries for migration in _migrations(fleet, method, node)}
    commands = start_commands(method, cluster, moves)
    # Sent with each start, because a target that has restarted since the last one has its declared parameters again.
    guard = [("CONFIG", "SET", *setting) for setting in EXIT_AT_REFUSAL.items() if method == "redis"]
    for node, command in commands:
        fleet.links[node].ensure_ours()
        if refusals := [reply for reply in fleet.links[node].try_all([*guard, command]) if isinstance(reply, Refused)]:
            raise Unreachable(f"{node} did not start to move slots: {refusals[0]}")
    nodes = sorted(_nodes(moves) if method == "redis" else {node for node, _ in commands})
    ended = wait_until_idle(fleet, method, nodes, meanwhile)
    started = [migration for migration in ended if migration.name not in earlier]
    if not started:
        raise Unreachable(f"{', '.join(nodes)} have forgotten the migration that they began")
    if failed := [migration for migration in started if migration.state not in SUCCEEDED]:
        raise Unreachable("; ".join(f"a migration ended as {one.state}: {one.message.strip()}" for one in failed))


def wait_until_idle(fleet: Fleet, method: Method, nodes: Sequence[str], meanwhile: Callable[[], None]) -> list[Migration]:
    """Wait until all migrations of these nodes have ended, however they end; returns them. Raises Undetermined."""
    deadline = Deadline("migrations of slots to make progress", QUIET_SECONDS, POLL_SECONDS)
    seen: list[list[Migration]] = []
    while True:
        by_node = {node: _migrations(fleet, method, node) for node in nodes}
        now = [migration for migrations in by_node.values() for migration in migrations]
        running = sorted({migration.state for migration in now if migration.is_running})
        if not running:
            if method == "redis":  # it would start a failed import again and again
                _cancel(fleet, [node for node in nodes if any(each.state == "failed" for each in by_node[node])])
            return now
        if now not in seen:  # an import that is repeated goes through the same states
            seen.append(now)
            deadline.restart()
        meanwhile()
        if not deadline.pause(", ".join(running)):
            raise Undetermined(deadline.timeout_message, Remedy.STATUS())


def cancel_imports(fleet: Fleet, nodes: Iterable[str]) -> None:
    """Stop the migrations of Redis; the slots stay where they are, with all of their keys.

    Only targets are told. A source that is cancelled takes writes again, even if its target has just taken over, and those are
    lost. Valkey cancels only at the source, so its small batches are left to finish.
    """
    for node in nodes:
        if any(found.is_import and found.is_running for found in _migrations(fleet, "redis", node)):
            _cancel(fleet, [node])


def _cancel(fleet: Fleet, nodes: Iterable[str]) -> None:
    for node in nodes:
        fleet.links[node].ensure_ours()
        fleet.links[node].try_all([("CLUSTER", "MIGRATION", "CANCEL", "ALL")])


def _migrations(fleet: Fleet, method: Method, node: str) -> list[Migration]:
    """The migrations that a node knows of: those that run, and the last that ended."""
    question = ("CLUSTER", "GETSLOTMIGRATIONS") if method == "valkey" else ("CLUSTER", "MIGRATION", "STATUS", "ALL")
    found = [pairs(entry) for entry in items(fleet.links[node].ask(*question))]
    return [
        Migration(
            str(fields.get("name", fields.get("id", ""))),
            text(fields["state"]).lower(),
            str(fields.get("message", fields.get("last_error", ""))),
            text(fields["operation"]).lower() == "import",
        )
        for fields in found
    ]
