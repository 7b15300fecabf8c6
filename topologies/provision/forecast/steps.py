"""Which nodes an update stops, and which primaries hand over, in the order of `operations/converge/scaling.py`. Pure."""

from collections.abc import Collection, Iterator, Sequence
from dataclasses import dataclass
from enum import Enum, auto

from topologies.health.observing.shards import live_shards
from topologies.operations.converge.leaving_nodes import departure
from topologies.operations.converge.shard_ids import RESTART_REASON as SHARD_LISTS
from topologies.operations.converge.shard_ids import gains_shard_ids
from topologies.operations.converge.shrinking import RESTART_REASON as LOWER_LIMIT
from topologies.operations.reshard.module_state import RESTART_REASON as COMPACTION_RULES
from topologies.plan.stop_order import stop_order
from topologies.provision.forecast.facts import Facts


class Way(Enum):
    REPLACE = auto()
    RESTART = auto()


@dataclass(frozen=True)
class Stops:
    """Nodes that stop one after the other for one reason. Unless that `is_certain`, only the update can tell."""

    way: Way
    nodes: Sequence[str]
    reason: str = ""
    is_certain: bool = True


@dataclass(frozen=True)
class Handover:
    """A change of primary. The servers choose among several `successors`: the most advanced one takes over."""

    primary: str
    successors: Sequence[str]
    is_certain: bool = True


@dataclass(frozen=True)
class HandBack:
    """A node of a plain replication becomes the primary again, because applications have its address."""

    node: str
    predecessors: Sequence[str]
    is_certain: bool = True


@dataclass(frozen=True)
class Starts:
    """Nodes that start, besides those that join the stack."""

    nodes: Sequence[str]
    reason: str


Step = Starts | Stops | Handover | HandBack


def changes_primary(steps: Sequence[Step]) -> bool:
    return any(isinstance(step, Handover | HandBack) for step in steps)


class _Roles:
    """Follows who can be the primary of each shard while the steps happen."""

    def __init__(self, facts: Facts) -> None:
        leaving = {node.name for node in (*facts.update.shape_change.leaving, *facts.update.shape_change.temporary)}
        self._members: dict[int, list[str]] = {}
        self._primaries: dict[int, set[str]] = {}
        self._shard_of: dict[str, int] = {}
        for number, shard in live_shards(facts.observation, facts.present).items():
            joining = [node.name for node in facts.update.shape_change.joining if node.shard == number]
            self._members[number] = [name for name in (*shard.nodes, *joining) if name not in leaving]
            self._shard_of |= dict.fromkeys((*shard.nodes, *joining), number)
            # Where no primary answers, any node may be one by the time that its turn comes.
            self._primaries[number] = set() if facts.observation.is_standby else set(shard.primaries or shard.nodes)

    @property
    def primaries(self) -> set[str]:
        return set().union(*self._primaries.values())

    def follow(self, stops: Stops) -> Iterator[Step]:
        if not stops.nodes:
            return
        yield stops
        for name in stops.nodes:
            shard = self._shard_of.get(name)
            if shard is not None and (others := [member for member in self._members[shard] if member != name]):
                yield from self.hand_over(name, others, stops.is_certain)

    def hand_over(self, name: str, successors: Sequence[str], is_certain: bool = True) -> Iterator[Step]:
        primaries = self._primaries[self._shard_of[name]]
        if name not in primaries:
            return
        yield Handover(name, successors, is_certain and primaries == {name})
        primaries.update(successors)
        if is_certain:
            primaries.discard(name)

    def hand_back(self, name: str) -> Iterator[Step]:
        shard = self._shard_of[name]
        if self._primaries[shard] and self._primaries[shard] != {name}:
            yield HandBack(name, sorted(self._primaries[shard] - {name}), is_certain=name not in self._primaries[shard])
            self._primaries[shard] = {name}


def steps(facts: Facts) -> list[Step]:
    roles = _Roles(facts)
    reason = "for a transform" if facts.is_for_a_transform else ""
    found: list[Step] = [starts for starts in _starts(facts) if starts.nodes]
    found += roles.follow(Stops(Way.REPLACE, facts.replaced, reason))
    found += _departures(facts, roles)
    if not facts.update.absent_hosts.intersection(facts.declared.docker_hosts):  # no node stops while others are away
        for stops in _restarts(facts):
            found += _restart(facts, roles, stops)
    for node in facts.declared.data_nodes:
        if node.name == facts.published_primary:
            found += roles.hand_back(node.name)
    return found


def _starts(facts: Facts) -> Iterator[Starts]:
    plan = facts.update.plan
    stopped = {container.name for container in facts.update.existing.containers if not container.running}
    yield Starts([node.name for node in plan.nodes if node.container in stopped and node.name not in facts.replaced], "again")
    if any(node.name in facts.replaced for node in plan.data_nodes):
        present = {node.name for node in facts.present.nodes}
        yield Starts([node.name for node in plan.surge if node.name not in present], "for the time of the replacement")


def _departures(facts: Facts, roles: _Roles) -> Iterator[Step]:
    change = facts.update.shape_change
    leaving = [node for node in (*change.leaving, *change.temporary) if not node.is_sentinel]
    found = departure(facts.observation, facts.declared, leaving)
    for primary, successor in (*found.switches.items(), *found.unsynced.items()):
        yield from roles.hand_over(primary, [successor])


def _restarts(facts: Facts) -> Iterator[Stops]:
    """A node in a new container has read the declared files already."""
    staying = {node.name for node in facts.declared.nodes}.difference(facts.replaced)

    def restart(names: Collection[str], reason: str, is_certain: bool = True) -> Stops:
        return Stops(Way.RESTART, [name for name in names if name in staying], reason, is_certain)

    yield restart(facts.without_rule_dumps, f"for {COMPACTION_RULES}", is_certain=False)
    yield restart(facts.locked_out, "to let the user admin in again")
    staying.difference_update(facts.locked_out)
    if facts.outdated_sentinels is None:
        yield restart([node.name for node in facts.present.sentinels], "for new certificates", is_certain=False)
    elif facts.is_other_trust:  # a new sentinel does not show which certificates it trusts
        yield Stops(Way.RESTART, facts.outdated_sentinels, "for new certificates")
    else:
        yield restart(facts.outdated_sentinels, "for new ports or certificates")
    parameters = {parameter for name in staying for parameter in facts.start_parameters.get(name, ())}
    yield restart(facts.start_parameters, f"for {', '.join(sorted(parameters))}")
    yield restart(facts.unasked, "(no answer, so that is not known yet)", is_certain=False)
    yield Stops(Way.RESTART, facts.shrinking, f"for {LOWER_LIMIT}", is_certain=False)
    if facts.deployed and gains_shard_ids(facts.declared, [facts.deployed.declared.engine.version]):
        yield Stops(Way.RESTART, [node.name for node in facts.declared.data_nodes], f"for {SHARD_LISTS}", is_certain=False)


def _restart(facts: Facts, roles: _Roles, stops: Stops) -> Iterator[Step]:
    """The steps of `restart_in_place`."""
    primaries = roles.primaries
    nodes = stop_order([node for node in facts.declared.nodes if node.name in stops.nodes], primaries)
    yield from roles.follow(Stops(stops.way, [node.name for node in nodes], stops.reason, stops.is_certain))
    if facts.declared.topology == "replication" and len(primaries) == 1:
        yield from roles.hand_back(*primaries)
