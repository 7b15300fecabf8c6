"""Moves whole slots by the servers' own migration: they copy the keys, pause writes for a moment and switch over.

Valkey 9 has CLUSTER MIGRATESLOTS, sent to the source; Redis 8.4 has CLUSTER MIGRATION IMPORT, sent to the target. The code for
Redis follows the documentation and has not been tried on a server. When this process dies, the servers finish by themselves.
"""

import time
from collections.abc import Callable, Iterable, Sequence
from dataclasses import dataclass

from topologies.errors import Undetermined, Unreachable
from topologies.health.slots import ClusterSlots
from topologies.reshard.method import Method
from topologies.reshard.slot_plan import Move
from topologies.servers.node_connections import Command, Fleet, Refused
from topologies.servers.replies import items, pairs, text

POLL_SECONDS = 0.05
QUIET_SECONDS = 120.0
"""How long to wait for a migration whose state does not change."""
SUCCEEDED = frozenset({"success", "completed"})
ENDED = SUCCEEDED | {"failed", "cancelled", "canceled"}


@dataclass(frozen=True)
class Migration:
    """A migration as a server reports it; `state` is the server's own word."""

    name: str
    state: str
    message: str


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


def migrate(fleet: Fleet, method: Method, cluster: ClusterSlots, moves: Sequence[Move], keep_lock: Callable[[], None]) -> None:
    """Start the moves and wait until all have ended; `keep_lock` is called meanwhile.

    Raises Unreachable with the server's reason when a migration fails, Undetermined when nothing changes any more.
    """
    earlier = {migration.name for node in cluster.primaries for migration in _migrations(fleet, method, node)}
    commands = start_commands(method, cluster, moves)
    for node, command in commands:
        fleet.links[node].ensure_ours()
        try:
            fleet.links[node].ask(*command)
        except Refused as error:
            raise Unreachable(f"{node} did not start to move slots: {error}") from None
    nodes = sorted({node for node, _ in commands})
    last: list[Migration] = []
    deadline = time.monotonic() + QUIET_SECONDS
    while True:
        now = [found for node in nodes for found in _migrations(fleet, method, node) if found.name not in earlier]
        if now and all(migration.state in ENDED for migration in now):
            failed = [migration for migration in now if migration.state not in SUCCEEDED]
            if failed:
                raise Unreachable("; ".join(f"a migration ended as {one.state}: {one.message.strip()}" for one in failed))
            return
        if now != last:
            last, deadline = now, time.monotonic() + QUIET_SECONDS
        if time.monotonic() > deadline:
            states = ", ".join(sorted({migration.state for migration in now})) or "none"
            raise Undetermined(f"migrations of slots make no progress (states: {states}); look with redis-topologies status")
        keep_lock()
        time.sleep(POLL_SECONDS)


def wait_until_idle(fleet: Fleet, method: Method, nodes: Sequence[str], keep_lock: Callable[[], None]) -> None:
    """Wait until migrations that somebody started have ended, however they end."""
    deadline = time.monotonic() + QUIET_SECONDS
    while running := {one.name for node in nodes for one in _migrations(fleet, method, node) if one.state not in ENDED}:
        if time.monotonic() > deadline:
            raise Undetermined(f"{len(running)} migrations of slots still run after {QUIET_SECONDS:.0f} s")
        keep_lock()
        time.sleep(POLL_SECONDS)


def cancel(fleet: Fleet, method: Method, nodes: Iterable[str]) -> None:
    """Stop all migrations; the slots stay where they are, with all of their keys."""
    command = ("CLUSTER", "CANCELSLOTMIGRATIONS") if method == "valkey" else ("CLUSTER", "MIGRATION", "CANCEL", "ALL")
    for node in nodes:
        fleet.links[node].ensure_ours()
        fleet.links[node].ask_all([command])


def _migrations(fleet: Fleet, method: Method, node: str) -> list[Migration]:
    """The migrations that a node knows of: those that run, and the last that ended."""
    question = ("CLUSTER", "GETSLOTMIGRATIONS") if method == "valkey" else ("CLUSTER", "MIGRATION", "STATUS", "ALL")
    found = [pairs(entry) for entry in items(fleet.links[node].ask(*question))]
    return [
        Migration(
            str(fields.get("name", fields.get("id", ""))),
            text(fields["state"]).lower(),
            str(fields.get("message", fields.get("last_error", ""))),
        )
        for fields in found
    ]
