"""The verdict on a stack: one word, the reasons for it, warnings, and one word for each node. Pure."""

from collections.abc import Iterator
from dataclasses import dataclass

from topologies.health.certificates import certificate_warnings, day, first_expiry
from topologies.health.hosts import majority_warnings, shared_hosts
from topologies.health.observation import Observation
from topologies.health.problem_types import Problem, StackState
from topologies.health.problems import WORST_FIRST, find_problems
from topologies.health.replication_problems import sentinel_view_problems
from topologies.health.standby_problems import link_summary
from topologies.servers.replies import SLOT_COUNT
from topologies.stack.inventory import Inventory

NEARLY_FULL = 0.9
"""Share of maxmemory from which a node that evicts nothing is worth a warning."""


@dataclass(frozen=True)
class StackVerdict:
    """A stack's health. `problems` determine the state and `warnings` do not; `summary` describes a healthy stack."""

    problems: tuple[Problem, ...]
    warnings: tuple[str, ...] = ()
    summary: str = ""

    @property
    def state(self) -> StackState:
        """The state of the worst problem; OK if there is none."""
        return min((problem.state for problem in self.problems), key=WORST_FIRST.index, default=StackState.OK)

    @property
    def reasons(self) -> tuple[str, ...]:
        return tuple(problem.text for problem in self.problems)

    @property
    def line(self) -> str:
        """The verdict in one line."""
        if not self.problems:
            return f"ok: {self.summary}"
        more = f" (and {len(self.problems) - 1} more)" if len(self.problems) > 1 else ""
        return f"{self.state}: {self.reasons[0]}{more}"


def verdict(observation: Observation, inventory: Inventory) -> StackVerdict:
    """Judge a stack's health from one observation."""
    problems = find_problems(observation, inventory)
    return StackVerdict(problems, tuple(_warnings(observation, inventory)), _summary(observation, inventory))


def node_health(observation: Observation, inventory: Inventory, name: str) -> str:
    """One or two words about one node, for tables."""
    node = observation.of(name)
    link = node.replication
    broken = link is not None and link.role == "replica" and not link.link_up
    primaries = _primaries(observation)
    view = None if observation.is_standby else node.sentinel
    checks = (
        (node.foreign, "not ours"),
        (not node.reachable, "unreachable"),
        (node.loading, "loading"),
        (node.info is not None and not node.info.persistence.is_ok, "cannot persist"),
        (node.is_unplaced, "blank"),
        (node.is_primary and node.unconfirmed, "refuses writes"),
        (broken and link is not None and link.sync_in_progress, "synchronising"),
        (broken, "link down"),
        (node.cluster is not None and not node.cluster.state_ok, "cluster fail"),
        (view is not None and any(sentinel_view_problems(name, view, inventory, primaries)), "incomplete view"),
    )
    return next((word for is_so, word in checks if is_so), "ok")


def _warnings(observation: Observation, inventory: Inventory) -> Iterator[str]:
    yield from certificate_warnings(observation)
    yield from majority_warnings(observation, inventory)
    yield from shared_hosts(observation, inventory)
    for node in observation.answering:
        info = node.info
        if info is None:
            continue
        if info.maxmemory_bytes and info.eviction == "noeviction":
            share = info.used_memory_bytes / info.maxmemory_bytes
            if share >= NEARLY_FULL:
                yield f"{node.name} uses {share:.0%} of its maxmemory and evicts nothing: it refuses writes at 100 %"
        if info.version != inventory.engine.version and not info.version.startswith(inventory.engine.version + "."):
            yield f"{node.name} runs {info.engine} {info.version}, provisioned was {inventory.engine.version}"


def _summary(observation: Observation, inventory: Inventory) -> str:
    parts = []
    data = [node for node in observation.nodes if node.info]
    if inventory.topology == "cluster":
        shards = sum(1 for n in data if n.cluster and n.cluster.slots)
        parts.append(f"{shards} shards serve all {SLOT_COUNT} slots, all {len(data)} nodes agree")
    elif observation.is_standby:
        parts.append(link_summary(observation))
    else:
        replicas = len(data) - 1
        primary = ", ".join(_primaries(observation)) or "nobody"
        parts.append(f"{primary} is primary" + (f" with {replicas} replicas in sync" if replicas else ""))
    if inventory.sentinels and not observation.is_standby:
        parts.append(f"{len(inventory.sentinels)} sentinels agree, quorum reached")
    if expires := first_expiry(observation):
        parts.append(f"certificates are valid until {day(expires)}")
    return "; ".join(parts)


def _primaries(observation: Observation) -> tuple[str, ...]:
    return tuple(node.name for node in observation.nodes if node.is_primary)
