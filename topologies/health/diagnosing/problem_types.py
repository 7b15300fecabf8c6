"""What can be wrong with a stack, as values: a kind, the nodes concerned and a sentence. Pure.

Most problems are no more than their sentence. Those of a cluster's slots have a type each, with what `repair` needs to know;
`problems.py` and its neighbours find them, and `causes.py` says what helps.
"""

from collections.abc import Iterable, Iterator, Sequence
from dataclasses import dataclass
from enum import StrEnum
from functools import cached_property
from typing import Protocol

from topologies.health.diagnosing.problem_kinds import ProblemKind
from topologies.remedies import Advice
from topologies.servers.replies import format_slots, ranges_of
from topologies.util.plural import plural

MOST_RANGES = 8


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
    """Something that is wrong with a stack. `state` is that of the stack because of it."""

    @property
    def kind(self) -> ProblemKind: ...
    @property
    def nodes(self) -> tuple[str, ...]: ...
    @property
    def text(self) -> str: ...
    @property
    def state(self) -> StackState: ...


@dataclass(frozen=True)
class PlainProblem:
    """A problem that needs no more than its sentence."""

    kind: ProblemKind
    nodes: tuple[str, ...]
    text: str
    state: StackState = StackState.DEGRADED


Found = Iterator[tuple[Problem, Sequence[Advice]]]
"""Causes, each with its advice."""


def shorten(slots: Iterable[int]) -> str:
    """Slots for people, not more than fit in a line."""
    ranges = ranges_of(slots)
    more = f" and {len(ranges) - MOST_RANGES} more ranges" if len(ranges) > MOST_RANGES else ""
    return format_slots(ranges[:MOST_RANGES]) + more


@dataclass(frozen=True)
class SlotsWithoutPrimary:
    """Slots whose primary is gone while no replica (name, offset; the best first) took over.

    `majority`: enough primaries are left to elect one. `is_replaced`: a blank node has taken its address, and all of its
    replicas answer. `is_outdated`: none of them has been in sync since its start.
    """

    kind = ProblemKind.LEADERLESS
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

    @cached_property
    def text(self) -> str:
        why = "" if self.majority else "; more than half of the primaries are gone, so that no replica is elected"
        if self.is_replaced and self.replicas:
            held = f"{self.replicas[0][0]} holds {'a copy that may lack the latest writes' if self.is_outdated else 'their keys'}"
            return f"slots {shorten(self.slots)} are not served: their primary {self.label} came back empty; {held}"
        return f"slots {shorten(self.slots)} are not served: their primary {self.label} does not answer{why}"


@dataclass(frozen=True)
class UnassignedSlots:
    """Slots that no node claims. `owner` shall get them: who holds their keys, else whom the others take for the owner.

    `keys` is None when nobody has counted them. `lost_with` is the node that had them and is gone, with their keys.
    """

    kind = ProblemKind.UNOWNED_SLOTS
    owner: str
    slots: tuple[int, ...]
    keys: int | None
    lost_with: str | None = None
    state = StackState.DOWN

    @property
    def nodes(self) -> tuple[str, ...]:
        return (self.owner,)

    @cached_property
    def text(self) -> str:
        where = ""
        if self.lost_with:
            where = f": {self.lost_with}, which had them, is gone with its data"
        elif self.keys is not None:
            where = f": {self.owner} holds {plural(self.keys, 'key')} of them" if self.keys else ": no node holds a key of them"
        return f"slots {shorten(self.slots)} are not served and have no owner{where}"


@dataclass(frozen=True)
class SlotsClaimedTwice:
    """Slots that `loser` claims as well as `winner`, whose claim has the higher epoch; `keys` of them are on the loser."""

    kind = ProblemKind.SLOTS_CLAIMED_TWICE
    state = StackState.DEGRADED
    winner: str
    loser: str
    slots: tuple[int, ...]
    keys: int | None

    @property
    def nodes(self) -> tuple[str, ...]:
        return (self.winner, self.loser)

    @cached_property
    def text(self) -> str:
        held = "" if self.keys is None else f"; {self.loser} holds {plural(self.keys, 'key')} of them"
        return f"slots {shorten(self.slots)} are claimed by two primaries, {self.winner} and {self.loser}{held}"


@dataclass(frozen=True)
class UnfinishedSlotMove:
    """Slots in mid-move, by their marks or by the journal; `target` None for stale marks."""

    kind = ProblemKind.OPEN_SLOTS
    state = StackState.DEGRADED
    source: str
    target: str | None
    slots: tuple[int, ...]

    @property
    def nodes(self) -> tuple[str, ...]:
        return (self.source, *([self.target] if self.target else []))

    @cached_property
    def text(self) -> str:
        if self.target:
            return f"slots {shorten(self.slots)} are in mid-move from {self.source} to {self.target}"
        return f"slots {shorten(self.slots)} have stale MIGRATING or IMPORTING marks on {self.source}"
