"""One of our stacks as the target of a drill."""

from collections.abc import Callable, Collection, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass, field

from topologies.drills import steady_state
from topologies.drills.events import State
from topologies.drills.faults.containers import StackContainers
from topologies.drills.leftover_keys import remove_leftover_keys
from topologies.drills.load.load_plan import Load
from topologies.drills.load.processes import LoadProcesses, LoadRequest, start_load
from topologies.drills.lock import mark_unhealed
from topologies.drills.steady_state import STEADY_SECONDS
from topologies.drills.target import Description, LoadStart, Target
from topologies.errors import ToolkitError
from topologies.health.diagnosing.hosts import majority_warnings
from topologies.health.observing.drift import settings_drift
from topologies.health.observing.observation import Observation, observe_stack
from topologies.monitoring.operations import mark_operation
from topologies.operations.converge.hand_back import hand_back
from topologies.operations.converge.spread_primaries import spread_primaries
from topologies.remedies import Remedy, advised
from topologies.servers.node_connections import Fleet
from topologies.stack.inventory import Access, Inventory
from topologies.util.progress import Report

TIDY_SECONDS = 20.0
"""Timeout for removing the keys of a drill that ended early."""


@dataclass(frozen=True, kw_only=True)
class Clients:
    """The load on a stack. `LoadRequest` explains the fields."""

    load: Load
    in_network: bool = True
    workloads: Sequence[str] = ()
    seed: int = 0
    origin_url: str = field(default="", repr=False)


class StackTarget(Target):
    """Creating it raises CheckFailed unless the stack is healthy. A scenario replaces `access` when a fault has changed it."""

    def __init__(self, access: Access, *, drill: str, clients: Clients, report_progress: Report) -> None:
        observation = steady_state.require_steady(access)
        self.access = steady_state.with_live_shards(access, observation)
        self.roles = steady_state.current_roles(observation, self.access.inventory)
        self.slots = steady_state.current_slots(observation, self.access.inventory)
        self._drill = drill
        self._clients = clients
        self._report_progress = report_progress
        self._cut_off_shards: Sequence[int] = ()
        self._run_id = ""
        self._show_phase: Callable[[str], None] = lambda _name: None

    def keep_clients_off(self, hosts: Collection[str]) -> None:
        """Run the clients on another Docker host than these."""
        self.access = self.access.model_copy(update={"inventory": self.access.inventory.with_helpers_beside(hosts)})

    def add_cut_off_clients(self, shards: Sequence[int]) -> None:
        """Add clients of these shards in a container of their own, which a partition can take to the other side."""
        self._cut_off_shards = shards

    def probe_key(self, shard: int) -> str:
        return steady_state.probe_key(shard, self.slots, self._run_id)

    @property
    def description(self) -> Description:
        return describe_stack(self.access.inventory)

    @property
    def shards(self) -> tuple[int, ...]:
        return self.access.inventory.shards

    @contextmanager
    def start_load(self, start: LoadStart) -> Iterator[LoadProcesses]:
        self._run_id = start.run_id
        request = LoadRequest(
            access=self.access,
            load=self._clients.load,
            run=start.run_id,
            slots=self.slots,
            in_network=self._clients.in_network,
            first_lane=start.first_lane,
            cut_off_shards=self._cut_off_shards,
            workloads=self._clients.workloads,
            seed=self._clients.seed,
            origin_url=self._clients.origin_url,
        )
        containers = StackContainers(self.access.inventory)
        with (
            mark_operation(self.access.inventory, f"drill {self._drill}") as self._show_phase,
            start_load(request, containers, start.history, start.origin) as load,
        ):
            yield load

    def wait_until_healthy(self, settle_seconds: float) -> str | None:
        problem = steady_state.wait_until_steady(self.access, STEADY_SECONDS, self._report_progress, settle_seconds)
        return f"the stack was not healthy {STEADY_SECONDS:g} s after the heal: {problem}" if problem else None

    def node_states(self, moment: str, at: int) -> list[State]:
        return steady_state.node_states(self.access, moment, at, slots=self.slots, run=self._run_id)

    def count_keys(self) -> int | None:
        primaries = [node for node in observe_stack(self.access).nodes if node.is_primary]
        return sum(node.keys for node in primaries) if len(primaries) == len(self.shards) else None

    def show_phase(self, name: str) -> None:
        self._show_phase(name)

    def note_unhealed(self, fault: str, error: ToolkitError) -> str:
        mark_unhealed(StackContainers(self.access.inventory), fault)
        return advised(f"{fault} could not be healed: ", error, Remedy.HEAL_DRILL(self.access.inventory.stack)).text

    def remove_leftovers(self) -> list[str]:
        found = remove_leftover_keys(self.access, TIDY_SECONDS)
        left = [name for name, answer in found.items() if isinstance(answer, ToolkitError)]
        if not left:
            return []
        heal = Remedy.HEAL_DRILL(self.access.inventory.stack, when="to remove them")
        return [f"Keys of the drill may be left on {', '.join(left)}; {heal!s}"]


def describe_stack(inventory: Inventory) -> Description:
    return Description(
        name=inventory.stack,
        topology=inventory.topology,
        engine=f"{inventory.engine.name} {inventory.engine.version}",
        versions={"image": inventory.engine.image},
        spec=inventory.spec,
    )


def drift_notes(access: Access, observation: Observation, report_progress: Report) -> list[str]:
    """Say which settings differ from the spec, because a drill tests the stack as it runs."""
    with Fleet(access) as fleet:
        notes = [f"Not as declared: {drift}" for drift in settings_drift(fleet, access, observation)]
    for note in notes:
        report_progress(note)
    return notes


def restore_published_primary(access: Access, report_progress: Report) -> list[str]:
    """Switch back to the node that the URL of a plain replication points at. Returns a note if that fails."""
    published = access.inventory.published_primary
    if published is None:
        return []
    try:
        hand_back(access, published, report_progress)
    except ToolkitError as error:
        return [f"{published} could not take the role of primary back: {error!s}"]
    return []


def restore_spread(access: Access, report_progress: Report) -> list[str]:
    """Spread the primaries again if failovers have left the majority on one Docker host. Returns a note if that fails."""
    if not access.inventory.is_on_hosts or not list(majority_warnings(observe_stack(access), access.inventory)):
        return []
    try:
        spread_primaries(access, report_progress)
    except ToolkitError as error:
        return [f"The primaries could not be spread over the hosts again: {error!s}"]
    return []
