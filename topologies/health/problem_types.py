"""What can be wrong with a stack, as values: a kind, the nodes concerned, a sentence, and what to do about it. Pure.

Most problems are no more than their sentence. Those of a cluster that `redis-topologies repair` mends have a type each, with what
the repair needs to know; `problems.py` and its neighbours find them all.
"""

from collections.abc import Iterable
from dataclasses import dataclass
from enum import StrEnum
from typing import Protocol

from topologies.servers.replies import format_slots, ranges_of

MOST_RANGES = 8

UP = "redis-topologies up --stack {stack}"
REPAIR = "redis-topologies repair --stack {stack}"
CLUSTER_TAKEOVER = f"{REPAIR} --accept-loss"


class StackState(StrEnum):
    """What the stack does for its clients.

    ok: as declared. degraded: all data is served, but not as declared. down: some data is not served. unknown: no node could be
    asked, or a stranger answered.
    """

    OK = "ok"
    DEGRADED = "degraded"
    UNKNOWN = "unknown"
    DOWN = "down"


class Problem(Protocol):
    """Something that is wrong with a stack. `state` is that of the stack because of it; `remedy` is a command for `{stack}`."""

    @property
    def kind(self) -> str: ...
    @property
    def nodes(self) -> tuple[str, ...]: ...
    @property
    def text(self) -> str: ...
    @property
    def state(self) -> StackState: ...
    @property
    def remedy(self) -> str: ...


@dataclass(frozen=True)
class PlainProblem:
    """A problem that needs no more than its sentence."""

    kind: str
    nodes: tuple[str, ...]
    text: str
    state: StackState = StackState.DEGRADED
    remedy: str = UP


def with_remedy(problem: Problem, remedy: str) -> PlainProblem:
    """The same problem with other advice, for when its own cannot work yet."""
    return PlainProblem(problem.kind, problem.nodes, problem.text, problem.state, remedy)


def shorten(slots: Iterable[int]) -> str:
    """Slots for people, not more than fit in a line."""
    ranges = ranges_of(slots)
    more = f" and {len(ranges) - MOST_RANGES} more ranges" if len(ranges) > MOST_RANGES else ""
    return format_slots(ranges[:MOST_RANGES]) + more


class _ClusterProblem:
    """What the problems below have in common. Their `kind` is part of the `--json` output, so it stays."""

    state = StackState.DEGRADED
    remedy = REPAIR


@dataclass(frozen=True)
class UnreachableNode(_ClusterProblem):
    """A node that does not answer; `hangs` when its process works all the same, and the cluster has given it up."""

    kind = "silent"
    node: str
    problem: str
    hangs: bool = False
    remedy = UP

    @property
    def nodes(self) -> tuple[str, ...]:
        return (self.node,)

    @property
    def text(self) -> str:
        hangs = "; its process works all the same, and the others have given it up: it hangs" if self.hangs else ""
        return f"{self.problem}{hangs}"


@dataclass(frozen=True)
class SlotsWithoutPrimary(_ClusterProblem):
    """Slots whose primary is gone while no replica (name, offset; the best first) took over.

    `majority`: enough primaries are left to elect one. `is_replaced`: a blank node has taken its address, and all of its
    replicas answer. `is_outdated`: none of them has been in sync since its start.
    """

    kind = "leaderless"
    label: str
    slots: tuple[int, ...]
    replicas: tuple[tuple[str, int], ...]
    majority: bool
    is_replaced: bool = False
    is_outdated: bool = False
    state = StackState.DOWN

    @property
    def nodes(self) -> tuple[str, ...]:
        return (self.label, *(name for name, _ in self.replicas))

    @property
    def text(self) -> str:
        why = "" if self.majority else "; more than half of the primaries are gone, so that no replica is elected"
        if self.is_replaced and self.replicas:
            held = f"{self.replicas[0][0]} holds {'a copy that may lack the latest writes' if self.is_outdated else 'their keys'}"
            return f"slots {shorten(self.slots)} are not served: their primary {self.label} came back empty; {held}"
        return f"slots {shorten(self.slots)} are not served: their primary {self.label} does not answer{why}"

    @property
    def remedy(self) -> str:  # type: ignore[override]
        return CLUSTER_TAKEOVER if self.is_replaced and self.is_outdated else UP


@dataclass(frozen=True)
class UnassignedSlots(_ClusterProblem):
    """Slots that no node claims. `owner` shall get them: who holds their keys, else whom the others take for the owner.

    `keys` is None when nobody has counted them. `lost_with` is the node that had them and is gone, with their keys.
    """

    kind = "unowned"
    owner: str
    slots: tuple[int, ...]
    keys: int | None
    lost_with: str | None = None
    state = StackState.DOWN

    @property
    def nodes(self) -> tuple[str, ...]:
        return (self.owner,)

    @property
    def text(self) -> str:
        where = ""
        if self.lost_with:
            where = f": {self.lost_with}, which had them, is gone with its data"
        elif self.keys is not None:
            where = f": {self.owner} holds {self.keys:,} keys of them" if self.keys else ": no node holds a key of them"
        return f"slots {shorten(self.slots)} are not served and have no owner{where}"


@dataclass(frozen=True)
class SlotsClaimedTwice(_ClusterProblem):
    """Slots that `loser` claims as well as `winner`, whose claim has the higher epoch; `keys` of them are on the loser."""

    kind = "doubled"
    winner: str
    loser: str
    slots: tuple[int, ...]
    keys: int | None

    @property
    def nodes(self) -> tuple[str, ...]:
        return (self.winner, self.loser)

    @property
    def text(self) -> str:
        held = "" if self.keys is None else f"; {self.loser} holds {self.keys:,} keys of them"
        return f"slots {shorten(self.slots)} are claimed by two primaries, {self.winner} and {self.loser}{held}"


@dataclass(frozen=True)
class OutdatedSlotMap(_ClusterProblem):
    """Slots that `owner` serves, while `by` send clients elsewhere."""

    kind = "disbelieved"
    owner: str
    slots: tuple[int, ...]
    by: tuple[str, ...]

    @property
    def nodes(self) -> tuple[str, ...]:
        return self.by

    @property
    def text(self) -> str:
        return f"{', '.join(self.by)} do not know that {self.owner} owns slots {shorten(self.slots)}"


@dataclass(frozen=True)
class MissingPeer(_ClusterProblem):
    """`node` does not know `other`."""

    kind = "forgotten"
    node: str
    other: str

    @property
    def nodes(self) -> tuple[str, ...]:
        return (self.node, self.other)

    @property
    def text(self) -> str:
        return f"{self.node} does not know {self.other}"


@dataclass(frozen=True)
class StaleNodeEntry(_ClusterProblem):
    """An id of no node of the stack, failing and without slots, that `by` still list."""

    kind = "ghost"
    node_id: str
    by: tuple[str, ...]

    @property
    def nodes(self) -> tuple[str, ...]:
        return self.by

    @property
    def text(self) -> str:
        return f"{', '.join(self.by)} list {self.node_id[:8]}, which is no node of this stack and is gone"


@dataclass(frozen=True)
class ForeignNode(_ClusterProblem):
    """A living node of another cluster that this one is connected to."""

    kind = "stranger"
    node_id: str
    where: str
    nodes: tuple[str, ...] = ()

    @property
    def text(self) -> str:
        return f"{self.node_id[:8]} at {self.where} is no node of this stack, but lives and is connected: two clusters have met"


@dataclass(frozen=True)
class UnfinishedSlotMove(_ClusterProblem):
    """Slots in mid-move, by their marks or by the journal; `target` None for stale marks."""

    kind = "open"
    source: str
    target: str | None
    slots: tuple[int, ...]

    @property
    def nodes(self) -> tuple[str, ...]:
        return (self.source, *([self.target] if self.target else []))

    @property
    def text(self) -> str:
        if self.target:
            return f"slots {shorten(self.slots)} are in mid-move from {self.source} to {self.target}"
        return f"slots {shorten(self.slots)} have stale MIGRATING or IMPORTING marks on {self.source}"


@dataclass(frozen=True)
class InterruptedReshard(_ClusterProblem):
    """A move of slots in the journal that has not ended; perhaps its mover lives."""

    kind = "interrupted"
    by: str
    since: str
    goal: str
    nodes: tuple[str, ...] = ()

    @property
    def text(self) -> str:
        return f"a move of slots ({self.goal}), begun by {self.by} at {self.since}, has not ended"


@dataclass(frozen=True)
class MisplacedKeys(_ClusterProblem):
    """Keys on `node` of slots that `owner` owns."""

    kind = "orphans"
    node: str
    owner: str
    slots: tuple[int, ...]
    keys: int

    @property
    def nodes(self) -> tuple[str, ...]:
        return (self.node, self.owner)

    @property
    def text(self) -> str:
        return (
            f"{self.node} holds {self.keys:,} keys of slots {shorten(self.slots)}, which {self.owner} owns: no client finds them"
        )


ClusterProblem = (
    UnreachableNode
    | SlotsWithoutPrimary
    | SlotsClaimedTwice
    | UnassignedSlots
    | OutdatedSlotMap
    | MissingPeer
    | StaleNodeEntry
    | ForeignNode
    | UnfinishedSlotMove
    | InterruptedReshard
    | MisplacedKeys
)
"""What a repair of a cluster acts on."""

PASSING = (SlotsWithoutPrimary, SlotsClaimedTwice, OutdatedSlotMap, UnassignedSlots)
"""What a healthy cluster ends by itself within moments: worth a second look."""
