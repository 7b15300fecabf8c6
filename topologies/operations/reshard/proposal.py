"""What would move for a goal, and what speaks against it. Looks at the cluster once and changes nothing."""

from collections import Counter
from collections.abc import Collection, Mapping
from dataclasses import dataclass

from topologies.errors import CheckFailed, InvalidInput
from topologies.health.diagnosing.problem_types import shorten
from topologies.health.observing.observation import observe_fleet
from topologies.health.observing.shards import live_shards
from topologies.health.observing.slots import ClusterSlots, cluster_slots, require_all_slots
from topologies.operations.reshard import large_keys
from topologies.operations.reshard.cost import Headroom, arriving_bytes, estimated_seconds, memory_problems
from topologies.operations.reshard.journal import Journal
from topologies.operations.reshard.method import Method, choose_method, method_for
from topologies.operations.reshard.module_state import index_problems, method_beside_indexes, unchecked_modules, would_lose_rules
from topologies.operations.reshard.readiness import read_headroom
from topologies.operations.reshard.slot_contents import find_large_keys, slot_sizes
from topologies.operations.reshard.slot_plan import Measure, Move, moves_to, plan_moves, total
from topologies.operations.reshard.snapshots import LOG_NOTE, has_only_snapshots
from topologies.operations.reshard.throttle import Limits
from topologies.remedies import Message, Remedy, advised
from topologies.servers.node_connections import Fleet
from topologies.servers.slot_keys import LargeKey, Size
from topologies.stack.inventory import Access

TIGHT_PART = 0.75
"""A sample can overlook a large key among very many small ones. So every key is measured if a target gets fuller than this."""


class Unfinished(CheckFailed):
    """A move is under way, or was interrupted and has to be finished first."""


@dataclass(frozen=True)
class Proposal:
    """What would be done. `problems` forbid it; `seconds` is an estimate. `to_restart` are sources that would lose compaction
    rules until they have restarted."""

    goal: str
    method: Method
    owners: Mapping[int, str]
    moves: tuple[Move, ...]
    sizes: Mapping[int, Size]
    large_keys: tuple[LargeKey, ...]
    memory: Mapping[str, Headroom]
    seconds: float
    problems: tuple[str | Message, ...]
    to_restart: tuple[str, ...] = ()
    notes: tuple[str, ...] = ()

    @property
    def total(self) -> Size:
        return total(self.moves, self.sizes)

    @property
    def slots(self) -> int:
        return sum(len(move.slots) for move in self.moves)

    @property
    def owners_afterwards(self) -> frozenset[str]:
        """Primaries that own slots after the move."""
        target_of = {slot: move.target for move in self.moves for slot in move.slots}
        return frozenset(target_of.get(slot, owner) for slot, owner in self.owners.items())

    @property
    def emptied(self) -> tuple[str, ...]:
        """Primaries that give their last slot away."""
        return tuple(sorted(set(self.owners.values()) - self.owners_afterwards))


def weights_for(cluster: ClusterSlots, declared: Mapping[str, float]) -> dict[str, float]:
    """The weight of each shard's primary: 1, or what `declared` says for one of its nodes or for its number.

    A shard has one share, however many of its nodes call themselves primary: a replica that has lost its volume does so too.
    A second primary that owns slots gives them away. Raises UsageError for an unknown node, InvalidInput for an unknown shard.
    """
    leaders = _leaders(cluster, emptied={name for name, weight in declared.items() if not weight})
    owners = set(cluster.owners.values())
    weights = {name: float(name in leaders.values()) for name in cluster.primaries if name in owners or name in leaders.values()}
    for word, weight in declared.items():
        if word.isdigit():
            if int(word) not in leaders:
                raise InvalidInput(f"stack {cluster.inventory.stack} has no primary in shard {word}; name a node instead")
            weights[leaders[int(word)]] = weight
            continue
        cluster.inventory.node(word)
        name = cluster.current_primary_for(word)
        if name in leaders.values():
            weights[name] = weight
        elif weight:
            number, stack = cluster.shard_of[name].number, cluster.inventory.stack
            raise InvalidInput(
                advised(
                    f"{name} gets no slots, because it is a second primary in shard {number}",
                    Remedy.STATUS(stack, when="to see what makes it a replica again"),
                )
            )
    return weights


def _leaders(cluster: ClusterSlots, emptied: Collection[str]) -> dict[int, str]:
    """One primary for each shard that has any, by the shard's number. Of several, it is the one that keeps most slots."""
    counts = Counter(cluster.owners.values())
    shards = live_shards(cluster.observation, cluster.inventory).values()
    found = {shard.number: [name for name in shard.primaries if name in cluster.primaries] for shard in shards}
    return {
        number: max(names, key=lambda name: (0 if name in emptied else counts[name], counts[name]))
        for number, names in found.items()
        if names
    }


def propose(
    access: Access,
    weights: Mapping[str, float] | None = None,
    measure: Measure = "slots",
    placement: Mapping[int, str] | None = None,
    method: Method | None = None,
    joining: Mapping[str, Headroom] | None = None,
    limits: Limits | None = None,
    may_restart: bool = False,
) -> Proposal:
    """The plan for a goal; nothing is changed.

    `placement` (slot to primary) takes the place of weights. `joining` are primaries that do not exist yet, with the memory that
    they use from the start: a preview of new shards, which cannot be carried out before they are there. A caller that
    `may_restart` restarts the nodes `to_restart` itself. Raises Unfinished while a move is under way or slots are half moved.
    """
    inventory, limits = access.inventory, limits or Limits()
    with Fleet(access, inventory.data_nodes) as fleet:
        cluster = cluster_slots(observe_fleet(fleet, inventory), inventory)
        cluster.observation.require_open("moving slots")
        require_all_slots(cluster)
        _refuse_unfinished(Journal(fleet, inventory), cluster)
        chosen: Method = "keys" if limits.needs_key_by_key else method or choose_method(fleet, cluster)
        memory = {name: read_headroom(fleet.links[name]) for name in cluster.primaries} | dict(joining or {})
    sizes = slot_sizes(access, cluster, cluster.owners) if measure != "slots" else {}
    if placement is not None:
        moves, goal = moves_to(cluster.owners, placement), "the given placement"
    else:
        shares = weights_for(cluster, weights or {}) | dict.fromkeys(joining or {}, 1.0)
        moves, goal = plan_moves(cluster.owners, shares, measure, sizes), _goal(shares, measure)
    moving = [slot for move in moves for slot in move.slots]
    sizes = sizes or slot_sizes(access, cluster, moving)
    is_tight = any(memory[name].is_exceeded(size, TIGHT_PART) for name, size in arriving_bytes(moves, sizes).items())
    if is_tight and not inventory.may_evict:
        sizes |= slot_sizes(access, cluster, moving, every_key=True)
    chosen = method_for(chosen, moving, sizes)
    if not joining:
        chosen = method_beside_indexes(access, moves, chosen)
    large = find_large_keys(access, cluster, moving) if chosen == "keys" else ()
    to_restart = would_lose_rules(access, moves)
    notes = unchecked_modules(access, moves)
    if moves and has_only_snapshots(inventory):
        notes.append(LOG_NOTE)
    return Proposal(
        goal=goal,
        method=chosen,
        owners=cluster.owners,
        moves=moves,
        sizes=sizes,
        large_keys=large,
        memory=memory,
        seconds=estimated_seconds(moves, sizes, chosen, limits.bytes_per_second),
        problems=(
            *(() if inventory.may_evict else memory_problems(moves, sizes, memory, large)),
            *large_keys.problems(large),
            *index_problems(access, moves, chosen, joining or ()),
            *([_restart_first(to_restart, inventory.stack)] if to_restart and not may_restart else []),
        ),
        to_restart=tuple(to_restart),
        notes=tuple(notes),
    )


def _restart_first(nodes: Collection[str], stack: str) -> Message:
    return advised(
        f"time series would lose their compaction rules, because an earlier release has started {', '.join(nodes)}",
        Remedy.UP(stack),
        Remedy.ROLLING_RESTART(stack, when="after that"),
    )


def _goal(shares: Mapping[str, float], measure: Measure) -> str:
    emptied = [name for name, weight in shares.items() if not weight]
    if len({weight for weight in shares.values() if weight}) == 1:
        return f"equal shares of {measure}" + (f", none for {', '.join(emptied)}" if emptied else "")
    return f"{measure} in shares of " + ", ".join(f"{name} {weight:g}" for name, weight in shares.items())


def _refuse_unfinished(journal: Journal, cluster: ClusterSlots) -> None:
    journal.start_at(cluster.observation)
    entry = journal.read().entry
    stack = cluster.inventory.stack
    if entry is not None:
        raise Unfinished(
            f"a slot migration in stack {stack}, started at {entry.since} by {entry.by}, has not ended",
            Remedy.RESUME_RESHARD(stack, when="to continue it"),
            Remedy.ABORT_RESHARD(stack, when="to leave slots where they are"),
        )
    if cluster.open_marks:
        slots = shorten(slot for _, slot in cluster.open_marks)
        raise Unfinished(
            f"slots {slots} of stack {stack} are marked as moving", Remedy.RESUME_RESHARD(stack, when="if nobody moves them now")
        )
