"""Chooses the files that bring each shard to a second T, or says why that is not possible. Pure.

All times are Unix seconds of the servers' clocks. The state "at T" holds everything up to the end of second T: that is how
`redis-check-aof --truncate-to-timestamp` cuts.
"""

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from datetime import UTC, datetime
from itertools import accumulate, pairwise
from typing import Any

from topologies.errors import InvalidInput, Unreachable
from topologies.servers.replies import Slots, format_slots, uncovered
from topologies.stack.inventory import DEFAULT_DATABASES

CRON_SECONDS = 0.1
"""The server reads the clock for annotations ten times a second (`hz 10`)."""


class OutsideArchive(Unreachable):
    """The archive does not contain this second; the message names the nearest ones."""


@dataclass(frozen=True)
class Base:
    """A base file. `made` is the second in which it was made; `first_increment` the sequence of what follows it."""

    name: str
    sequence: int
    made: int
    first_increment: int


@dataclass(frozen=True)
class Increment:
    """An incremental AOF with its first and last timestamp annotation.

    `leads`: it begins with an annotation. `clock_back`: the seconds that occur twice because the clock was set back.
    """

    name: str
    sequence: int
    first: int | None
    last: int | None
    leads: bool
    clock_back: tuple[int, int] | None = None
    whole_bytes: int = 0
    """Size up to the end of the last complete command."""
    damaged: bool = False
    """The data after `whole_bytes` is corrupt."""


@dataclass(frozen=True)
class RoleRecord:
    """The role of a node from the moment `at` on. `primary`: it served writes. `moving`: slots were on the move."""

    at: float
    primary: bool
    slots: Slots = ()
    moving: bool = False


@dataclass(frozen=True)
class NodeArchive:
    """The archive of one node. `looks` is its role history; the archive is complete up to `covered`."""

    node: str
    shard: int
    bases: tuple[Base, ...]
    increments: tuple[Increment, ...]
    looks: tuple[RoleRecord, ...]
    covered: float
    clock_offset_seconds: float = 0.0
    folder: str = ""
    """The folder of its files in the archive."""
    databases: int = DEFAULT_DATABASES
    """The server's database count. A server with fewer would load commands into the wrong database."""

    def role_at(self, moment: float) -> RoleRecord | None:
        return next((look for look in reversed(self.looks) if look.at <= moment), None)


@dataclass(frozen=True)
class NodeRestorePlan:
    """Files that bring a node to a moment: a base and increments, of which the last is cut at that second."""

    node: str
    shard: int
    base: Base
    increments: tuple[Increment, ...]
    at: int
    folder: str = ""
    databases: int = DEFAULT_DATABASES
    slots: Slots = ()
    """The slots that the node served at that time, in a cluster."""


@dataclass(frozen=True)
class StackRestorePlan:
    """One plan for each node that served anything. `skew_seconds`: how far apart the shards' cuts can be."""

    nodes: tuple[NodeRestorePlan, ...]
    at: int
    skew_seconds: float


def write_manifest(plan: NodeRestorePlan) -> str:
    """Render the AOF manifest for a plan's files."""
    lines = [f"file {plan.base.name} seq {plan.base.sequence} type b"]
    lines += [f"file {one.name} seq {one.sequence} type i" for one in plan.increments]
    return "".join(f"{line}\n" for line in lines)


def chain(archive: NodeArchive, base: Base) -> tuple[Increment, ...]:
    """The increments that follow a base without a gap; the last may be damaged."""
    known = {one.sequence: one for one in archive.increments}
    found, number = [], base.first_increment
    while number in known:
        found.append(known[number])
        if known[number].damaged:
            break
        number += 1
    return tuple(found)


def reach(archive: NodeArchive, base: Base) -> float:
    """The time up to which a base and its increments are complete."""
    following = chain(archive, base)
    if not following:
        return base.made
    newest = max(one.sequence for one in archive.increments)
    if following[-1].sequence == newest and not following[-1].damaged:
        return archive.covered
    return max([base.made, *(one.last for one in following if one.last is not None)])  # the rest of that second may be missing


def file_ranges(archive: NodeArchive) -> tuple[tuple[int, int], ...]:
    """The inclusive ranges of seconds that a node's files cover, regardless of its role."""
    return _joined((base.made, int(reach(archive, base)) - 1) for base in archive.bases)


def ranges(archives: Iterable[NodeArchive]) -> tuple[tuple[int, int], ...]:
    """Seconds that can be restored from the files of the nodes that were primary then."""
    return _joined((one.low, one.high) for archive in archives for one in _serving(archive))


@dataclass(frozen=True)
class _Serving:
    """Seconds in which a node served writes for `slots`, and which its files can restore."""

    low: int
    high: int
    slots: Slots


def _serving(archive: NodeArchive) -> Iterator[_Serving]:
    # If the clock was set back, a later record has an earlier time, and cuts the preceding records short.
    ends = list(accumulate([archive.covered, *(look.at for look in reversed(archive.looks[1:]))], min))
    for look, end in zip(archive.looks, reversed(ends), strict=False):
        if look.primary and not look.moving:
            for first, last in file_ranges(archive):
                low, high = max(first, _up(look.at)), min(last, int(end) - 1)
                if low <= high:
                    yield _Serving(low, high, look.slots)


def restorable(archives: Iterable[NodeArchive]) -> tuple[tuple[int, int], ...]:
    """The ranges of seconds to which the whole stack can be restored. In a cluster, every slot must be covered."""
    stretches = [one for archive in archives for one in _serving(archive)]
    marks = sorted({one.low for one in stretches} | {one.high + 1 for one in stretches})
    return _joined((low, end - 1) for low, end in pairwise(marks) if _is_whole([one for one in stretches if _holds(one, low)]))


def _holds(one: _Serving, moment: int) -> bool:
    return one.low <= moment <= one.high


def _is_whole(serving: Sequence[_Serving]) -> bool:
    slots = [one.slots for one in serving if one.slots]
    return bool(serving) and (not slots or not uncovered(slots))


def choose_archive(known: Mapping[str, Sequence[NodeArchive]], own: str, moment: int) -> str:
    """Choose the archive to restore a moment from, and return its owner id.

    The stack's own archive is preferred. For a moment before its start, as after the loss of a machine, another archive that has
    the moment is used. Raises InvalidInput if several do.
    """
    possible = restorable(known.get(own, ()))
    if possible and moment >= possible[0][0]:
        return own  # even if it refuses this second: another machine's data would be other data
    having = [owner for owner, archives in known.items() if _has(restorable(archives), moment)]
    if own in known and not having:
        return own
    if len(having) > 1:
        raise InvalidInput(
            f"{format_second(moment)} is in the archives of several stacks with this name; choose one by its owner, with "
            f"--owner {' or '.join(owner or repr('') for owner in having)}"
        )
    return next(iter(having or known), "")


def other_archive_warnings(known: Mapping[str, Sequence[NodeArchive]], own: str) -> list[str]:
    """Warn about same-named stacks' archives: a lost machine's replacement archives empty nodes, so the data may be there."""
    return [
        f"warning: this second comes from this stack's own archive. Another stack of this name has archived until "
        f"{format_second(periods[-1][1])}; for its data, use `restore --at {periods[-1][1]} --owner {owner or repr('')}`"
        for owner, archives in known.items()
        if owner != own and (periods := restorable(archives))
    ]


def _has(possible: Iterable[tuple[int, int]], moment: int) -> bool:
    return any(low <= moment <= high for low, high in possible)


def plan_stack(archives: Sequence[NodeArchive], moment: int) -> StackRestorePlan:
    """Plan the restore of each node that served writes at `moment`. Raises OutsideArchive, naming the nearest alternatives."""
    if not archives:
        raise OutsideArchive("nothing is archived; set backup.point_in_time to true")
    possible = restorable(archives)
    if not _has(possible, moment):
        raise OutsideArchive(_refusal(moment, possible, archives))
    plans: list[NodeRestorePlan] = []
    for one, slots in sorted(_in_charge(archives, moment), key=lambda found: (found[0].shard, found[0].node)):
        number = one.shard
        while number in {plan.shard for plan in plans}:  # a replica that came from another shard was promoted
            number += 1
        plans.append(replace(plan_node(one, moment), shard=number, slots=slots))
    offsets = [one.clock_offset_seconds for one in archives]
    return StackRestorePlan(tuple(plans), moment, CRON_SECONDS + max(offsets) - min(offsets))


def _in_charge(archives: Iterable[NodeArchive], moment: int) -> list[tuple[NodeArchive, Slots]]:
    """The nodes that served writes at `moment`, with their slots.

    If two claimed the same slots, the one promoted later wins. Raises OutsideArchive if that leaves slots uncovered.
    """
    serving = [(one, stretch.slots) for one in archives for stretch in _serving(one) if _holds(stretch, moment)]
    chosen: list[tuple[NodeArchive, Slots]] = []
    for one, slots in sorted(serving, key=lambda found: _since(found[0], moment), reverse=True):
        if not any(_meet(slots, others) for _, others in chosen):
            chosen.append((one, slots))
    served = [slots for _, slots in chosen if slots]
    if served and (lost := uncovered(served)):
        explanation = f"nodes disagreed about who served slots {format_slots(lost)} then"
        raise OutsideArchive(f"{format_second(moment)} cannot be restored: {explanation}; use another second")
    return chosen


def _meet(one: Slots, other: Slots) -> bool:
    """Whether two sets of slots overlap. Outside a cluster they are empty, which counts as overlapping."""
    return not (one and other) or any(low <= last and first <= high for low, high in one for first, last in other)


def plan_node(archive: NodeArchive, moment: int) -> NodeRestorePlan:
    """Choose the newest base before a moment, and the increments up to it. Raises OutsideArchive."""
    fitting = [base for base in archive.bases if base.made <= moment < int(reach(archive, base))]
    if not fitting:
        raise OutsideArchive(_refusal(moment, file_ranges(archive), [archive]))
    base = max(fitting, key=lambda one: one.sequence)
    taken: list[Increment] = []
    clock = base.made
    for one in chain(archive, base):
        # Commands before a file's first annotation belong to the second of the previous annotation.
        start = one.first if one.leads and one.first is not None else clock
        if taken and start > moment:
            break
        if one.clock_back and one.clock_back[0] <= moment <= one.clock_back[1]:
            low, high = one.clock_back
            raise OutsideArchive(
                f"the clock of {archive.node} was set back from {format_second(high)} to {format_second(low)}: seconds between "
                f"them occur twice and name no moment; use {low - 1} or {high + 1}"
            )
        taken.append(one)
        clock = one.last if one.last is not None else clock
    return NodeRestorePlan(archive.node, archive.shard, base, tuple(taken), moment, archive.folder, archive.databases)


def _since(archive: NodeArchive, moment: int) -> float:
    """Since when a node had been primary without a break."""
    since = float("-inf")
    for look in archive.looks:
        if look.at > moment:
            break
        since = (since if since > float("-inf") else look.at) if look.primary else float("-inf")
    return since


def _refusal(moment: int, possible: Sequence[tuple[int, int]], archives: Sequence[NodeArchive]) -> str:
    moving = any((look := one.role_at(moment)) and look.moving for one in archives)
    why = "slots were moving then" if moving else "it is outside the archive"
    if not possible:
        return f"{format_second(moment)} cannot be restored: {why}, and there is no second that all shards have"
    before = max((high for _, high in possible if high < moment), default=None)
    after = min((low for low, _ in possible if low > moment), default=None)
    nearest = " or ".join(format_second(one) for one in (before, after) if one is not None)
    explanation = ", ".join(f"{low} to {high}" for low, high in possible)
    return f"{format_second(moment)} cannot be restored: {why}; the archive has {explanation}. The nearest is {nearest}"


def format_second(second: int) -> str:
    """Format a time as Unix seconds followed by ISO 8601."""
    try:
        return f"{second} ({datetime.fromtimestamp(second, UTC):%Y-%m-%dT%H:%M:%SZ})"
    except (ValueError, OverflowError, OSError):  # outside datetime's range
        return str(second)


def _joined(stretches: Iterable[tuple[int, int]]) -> tuple[tuple[int, int], ...]:
    """Sort ranges, and merge those that overlap or touch."""
    join_adjacent: list[tuple[int, int]] = []
    for low, high in sorted((low, high) for low, high in stretches if low <= high):
        if join_adjacent and low <= join_adjacent[-1][1] + 1:
            join_adjacent[-1] = (join_adjacent[-1][0], max(join_adjacent[-1][1], high))
        else:
            join_adjacent.append((low, high))
    return tuple(join_adjacent)


def _up(moment: float) -> int:
    return -int(-moment // 1)


def obsolete(archive: NodeArchive, since: float) -> list[str]:
    """Names of files that no second from `since` on needs: those before the newest base that was made earlier."""
    older = [base for base in archive.bases if base.made <= since]
    if not older:
        return []
    kept = max(older, key=lambda base: base.sequence)
    names = [base.name for base in archive.bases if base.sequence < kept.sequence]
    return names + [one.name for one in archive.increments if one.sequence < kept.first_increment]


def role_of_data(data: Mapping[str, Any]) -> RoleRecord:
    """A role from JSON."""
    return RoleRecord(data["at"], data["primary"], tuple((low, high) for low, high in data["slots"]), data["moving"])


def of_data(data: Mapping[str, Any]) -> NodeArchive:
    """A node's archive from JSON, as `dataclasses.asdict` makes it."""

    def increment(one: Mapping[str, Any]) -> Increment:
        return Increment(**{**one, "clock_back": tuple(one["clock_back"]) if one["clock_back"] else None})

    return NodeArchive(
        data["node"],
        data["shard"],
        tuple(Base(**one) for one in data["bases"]),
        tuple(map(increment, data["increments"])),
        tuple(map(role_of_data, data["looks"])),
        data["covered"],
        data["clock_offset_seconds"],
        data["folder"],
        data.get("databases", DEFAULT_DATABASES),
    )
