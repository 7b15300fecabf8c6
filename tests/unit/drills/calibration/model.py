"""Servers whose downtime and data loss are known, and seeded accidents for them. Times are seconds since the fault's command."""

import math
import random
from dataclasses import dataclass, field

TIMEOUT = 12.0
"""Of the drill's waits. Every accident begins within this time, or the case says how long to watch."""
SETUPS = ("server", "proxy", "sentinel", "cluster")
"""A proxy hides three shards behind one address."""
OPTIONAL_COMMANDS = ("INFO", "HELLO", "DBSIZE")


@dataclass(frozen=True)
class Stop:
    """A shard takes no write. It is `dead`, `frozen` or `readonly`."""

    shard: int
    start: float
    end: float
    how: str


@dataclass(frozen=True)
class Removal:
    """At the moment `at`, a shard forgets what is written from `start` to `end`."""

    shard: int
    at: float
    start: float
    end: float
    is_eviction: bool = False


@dataclass(frozen=True)
class NewPrimary:
    """New connections reach another server process. The former one still takes the writes of old ones until `demoted`."""

    shard: int
    at: float
    demoted: float


@dataclass(frozen=True)
class Misrouting:
    """For `seconds` from the first read, new connections lead to a former primary that lacks all writes from `since` on."""

    shard: int
    since: float
    seconds: float


@dataclass
class Case:
    setup: str
    denied: frozenset[str]
    latency: float
    stops: list[Stop] = field(default_factory=list)
    removals: list[Removal] = field(default_factory=list)
    new_primaries: list[NewPrimary] = field(default_factory=list)
    misrouting: Misrouting | None = None
    watch: float | None = None
    max_downtime: float | None = None
    max_loss: float | None = None

    @property
    def shards(self):
        return range(3 if self.setup in ("proxy", "cluster") else 1)

    @property
    def downtime(self):
        return max(sum(stop.end - stop.start for stop in self.stops if stop.shard == shard) for shard in self.shards)

    @property
    def loss(self):
        losses = [removal for removal in self.removals if not removal.is_eviction]
        return max(sum(loss.end - loss.start for loss in losses if loss.shard == shard) for shard in self.shards)

    @property
    def breaks_a_limit(self):
        pairs = ((self.downtime, self.max_downtime), (self.loss, self.max_loss))
        return any(limit is not None and truth > limit for truth, limit in pairs)

    @property
    def shows_everything(self):
        evicts = any(removal.is_eviction for removal in self.removals)
        hides_a_primary = self.setup == "server" and any(change.at < change.demoted for change in self.new_primaries)
        return not (self.setup == "proxy" or self.denied or evicts or hides_a_primary)


def failover(case, chance, shard, at):
    """The primary dies, and its successor lacks the last writes, or all data."""
    end = at + chance.choice((0.6, 2.0, 5.0))
    reach = chance.choice((0.0, 0.5, 1.5, 4.0, 40.0, math.inf)) if not case.stops else chance.choice((0.0, 0.5))
    case.stops.append(Stop(shard, at, end, chance.choice(("dead", "frozen", "readonly"))))
    case.removals.append(Removal(shard, end, at - reach, at))
    case.new_primaries.append(NewPrimary(shard, end, demoted=end))
    return end


def second_primary(case, chance, shard, at):
    """The former primary does not know that it was replaced, and all that it takes is lost."""
    end = at + chance.choice((1.0, 6.0, 11.0))
    case.removals.append(Removal(shard, at, at, end))
    case.new_primaries.append(NewPrimary(shard, at, demoted=end))
    return end


def stalls(case, chance, shard, at):
    """The primary freezes again and again, for less or more than the clients' timeout of 0.5 s."""
    seconds = chance.choice((0.25, 0.4, 0.9))
    for _ in range(chance.choice((4, 8))):
        case.stops.append(Stop(shard, at, at + seconds, "frozen"))
        at += seconds + 0.15
    return at


def wipe(case, _chance, shard, at):
    case.removals.append(Removal(shard, at, -math.inf, at))
    return at


def eviction(case, _chance, shard, at):
    case.stops.append(Stop(shard, at, at + 0.6, "readonly"))
    case.removals.append(Removal(shard, at, -math.inf, at, is_eviction=True))
    return at + 0.6


def hiccup(case, _chance, shard, at):
    case.stops.append(Stop(shard, at, at + 0.7, "frozen"))
    return at + 0.7


ACCIDENTS = (failover, failover, failover, second_primary, second_primary, stalls, stalls, wipe, eviction)


def generate(seed):
    chance = random.Random(seed)  # noqa: S311 - no secret
    setup = SETUPS[seed % len(SETUPS)]
    denied = [command for command in OPTIONAL_COMMANDS if chance.random() < 0.6] if chance.random() < 0.4 else []
    case = Case(setup, frozenset(denied), latency=chance.choice((0.001, 0.001, 0.03)))
    shard = chance.choice(case.shards)
    at = 0.1
    if chance.random() < 0.4:  # the real fault is late
        at = hiccup(case, chance, shard, at) + chance.uniform(2.0, 3.0)
    at = chance.choice(ACCIDENTS)(case, chance, shard, at)
    if chance.random() < 0.25:  # only the user knows that another one comes
        case.watch = failover(case, chance, shard, at + 4.0) + 1.0
    case.max_downtime = limit_around(case.downtime, chance)
    case.max_loss = limit_around(case.loss, chance)
    if setup in ("server", "proxy") and case.new_primaries and chance.random() < 0.5:  # the former primary returns
        case.misrouting = Misrouting(shard, case.new_primaries[-1].at, seconds=chance.choice((1.0, 10.0)))
    return case


def limit_around(truth, chance):
    """No limit, or one that is clearly kept or clearly broken: the time between two writes is the instrument's resolution."""
    if truth > 10:
        return chance.choice((None, 0, 5, 5))
    kept = round(1.2 * truth + 0.5, 1) if truth else chance.choice((0, 2))
    return chance.choice((None, kept, kept, round(0.5 * truth, 2)))
