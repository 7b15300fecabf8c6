"""The second step of an update: what follows from the plan and from what exists, and why it may be refused. Pure."""

import dataclasses
import math
from collections.abc import Collection, Iterator, Mapping
from functools import cached_property

from topologies.docker.engine.engine_state import EngineState, FoundContainer, joined
from topologies.errors import InvalidInput
from topologies.plan.nodes import Plan
from topologies.provision.preflight import conflicts, parameter_trial
from topologies.provision.preflight.address_allocation import with_planned
from topologies.provision.preflight.existing_nodes import ShapeChange, own_containers, shape_change
from topologies.provision.preflight.replacement_order import changes_engine, joining_problem, outdated_nodes, replacement_order
from topologies.remedies import Message
from topologies.util.byte_sizes import MIB


class PlanRefused(InvalidInput):
    """The plan does not fit what exists on the Docker hosts; nothing was changed."""

    def __init__(self, stack: str, reasons: tuple[str | Message, ...]) -> None:
        super().__init__(f"stack {stack} was not changed, because:", reasons)


def refuse(stack: str, *reasons: str | Message) -> None:
    """Raise PlanRefused if there is a reason."""
    if reasons:
        raise PlanRefused(stack, reasons)


@dataclasses.dataclass(frozen=True, kw_only=True)
class Update:
    """A plan, with what exists of its stack."""

    plan: Plan
    hosts: tuple[EngineState, ...]
    """The Docker hosts that answer."""
    absent_hosts: frozenset[str] = frozenset()
    agent_host: EngineState | None = None
    """This environment's Docker engine, if a stack on several hosts has its backup agent there."""
    moved_from: Mapping[str, str] = dataclasses.field(default_factory=dict)
    """The current hosts of the nodes that move."""
    former_maxmemory: int | None = None

    @cached_property
    def existing(self) -> EngineState:
        """What exists on all hosts that answer, as one value."""
        return joined(self.hosts)

    @cached_property
    def _assumed(self) -> EngineState:
        """`existing`, and the nodes on absent hosts, which are taken to be there as planned."""
        unseen: list[FoundContainer] = []
        for name in sorted(self.absent_hosts):
            unseen += with_planned(EngineState("", docker_host=name), [self.plan.on_host(name)]).containers
        return dataclasses.replace(self.existing, containers=(*self.existing.containers, *unseen))

    @cached_property
    def shape_change(self) -> ShapeChange:
        return shape_change(self.plan, self._assumed)

    @cached_property
    def replacement_order(self) -> tuple[str, ...]:
        return replacement_order(self.plan, self._assumed)

    @cached_property
    def replaced(self) -> frozenset[str]:
        """The containers of the nodes that are replaced on their hosts."""
        return outdated_nodes(self.plan, self.hosts)

    def also_replacing(self, containers: Collection[str]) -> "Update":
        hosts = tuple(dataclasses.replace(host, edited=host.edited.union(containers)) for host in self.hosts)
        return dataclasses.replace(self, hosts=hosts)

    @property
    def affects_data(self) -> bool:
        """Whether nodes are replaced, get other parameters, or get less maxmemory."""
        lowers_maxmemory = (self.former_maxmemory or 0) > self.plan.spec.memory.maxmemory
        return bool(self.replaced) or parameter_trial.has_changed(self.plan, self.existing) or lowers_maxmemory

    @cached_property
    def lowers_memory(self) -> bool:
        """Whether the container of a data node gets a lower memory limit than it has."""
        for host in self.hosts:
            for node in self.plan.data_nodes:
                inspection = host.inspections.get(node.container)
                current_mib = inspection["HostConfig"].get("Memory", 0) / MIB if inspection else 0
                if current_mib > math.ceil(node.memory_limit_bytes / MIB):
                    return True
        return False

    @property
    def has_kept_data(self) -> bool:
        """Whether a data volume is known to have been used."""
        return any(volume.identity for volume in self.existing.volumes)

    @property
    def has_volumes(self) -> bool:
        names = {volume.name for volume in self.existing.volumes}
        return self.has_kept_data or any(node.volume in names for node in self.plan.data_nodes)

    @property
    def has_data_nodes(self) -> bool:
        """Whether a planned data node has a container on a host that answers."""
        names = {container.name for container in own_containers(self.plan, self.existing)}
        return any(node.container in names for node in self.plan.data_nodes)

    @property
    def is_new(self) -> bool:
        return not (self.has_kept_data or own_containers(self.plan, self.existing))


def refusals(update: Update) -> Iterator[str | Message]:
    """Every reason against the update that can be found without asking a server."""
    plan = update.plan
    if update.replaced and (away := plan.hosts_with_nodes(update.absent_hosts)):
        yield f"nodes are replaced only while all hosts answer; undo the change, or wait for {' and '.join(away)}"
        return
    yield from conflicts.problems(plan, *update.hosts, own=update.agent_host)
    if any(changes_engine(plan, host) for host in update.hosts):
        problem = joining_problem(update.shape_change, update.existing)
        if problem:
            yield problem
