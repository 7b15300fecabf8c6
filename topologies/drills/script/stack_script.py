"""A script on one of our stacks, deployed or a sandbox."""

import os
from collections.abc import Iterator
from contextlib import contextmanager

from topologies.drills import steady_state
from topologies.drills.judge.evaluate import Criteria
from topologies.drills.judge.objectives import policy_of
from topologies.drills.kept_files import remove_own_kept_files, undecided_folders
from topologies.drills.load.load_plan import Load, adapt_load, with_declared_writes
from topologies.drills.lock import drill_lock
from topologies.drills.repetition import Remarks
from topologies.drills.script.active_faults import HEALTHY_SECONDS, ActiveFaults
from topologies.drills.script.block import KIND, Scenario, run_script
from topologies.drills.script.request import ScriptRequest
from topologies.drills.script.result import ScriptedDrill
from topologies.drills.script.steps import Steps
from topologies.drills.stack_target import Clients, StackTarget, drift_notes, restore_published_primary, restore_spread
from topologies.errors import CheckFailed, UsageError
from topologies.health.observing.observation import observe_stack
from topologies.servers.announcements import announced_operation
from topologies.spec.objectives import Objectives
from topologies.stack.inventory import Access
from topologies.stack.lock import OWN_DRILL
from topologies.stack.stack import DeployedAccess
from topologies.util.interruption import termination_as_interrupt


class StackScenario(Scenario):
    target: StackTarget

    def __init__(self, access: Access, faults: ActiveFaults, request: ScriptRequest) -> None:
        inventory = access.inventory
        # A script's own work may restart a node with older data at any time, so a read that goes back would prove nothing.
        load = Load(clients=request.clients, rate=request.rate, read_every=0)
        load = adapt_load(with_declared_writes(load, inventory), inventory)
        target = StackTarget(access, drill=request.name, clients=Clients(load=load), report_progress=request.report_progress)
        super().__init__(target, load, Remarks())
        self._faults = faults
        self._report_progress = request.report_progress
        self._first_shards = inventory.shards
        self._have_slots_moved = False
        self._kept_before = undecided_folders(access)
        self.remarks.notes += drift_notes(access, observe_stack(access), request.report_progress)

    def begin(self, steps: Steps) -> None:
        self._faults.record_in(steps)

    def conclude(self) -> None:
        self._have_slots_moved = self._faults.has_resharded
        if self._faults.is_failover_due():
            try:
                self._faults.wait_for_failover(HEALTHY_SECONDS)
            except CheckFailed as error:  # a finding: the outage goes on until the heal
                self.remarks.notes.append(f"No failover came before the heal: {error!s}")
        self._faults.heal()
        access = self.target.access
        if isinstance(access, DeployedAccess):  # the script may have deployed a change
            self.target.access = access.origin.reread()

    def heal(self) -> None:
        try:
            self._faults.heal()
        finally:
            self._faults.record_in(None)

    def after_load(self) -> None:
        access = self.target.access
        if steady_state.current_slots(observe_stack(access), access.inventory) != self.target.slots:
            self._have_slots_moved = True
        self.remarks.notes += restore_spread(access, self._report_progress)
        self.remarks.notes += restore_published_primary(access, self._report_progress)
        self.remarks.notes += remove_own_kept_files(access, self._kept_before)

    def criteria(self, objectives: Objectives) -> Criteria:
        inventory = self.target.access.inventory
        return Criteria(
            kind=KIND,
            shards=tuple(shard for shard in inventory.shards if shard in self._first_shards),
            nodes=tuple(node.name for node in inventory.data_nodes),
            observers=tuple(node.name for node in inventory.nodes),
            objectives=objectives,
            policy=policy_of(inventory),
            slots_move=self._have_slots_moved,
        )


@contextmanager
def script_on_stack(access: Access, faults: ActiveFaults, request: ScriptRequest) -> Iterator[ScriptedDrill]:
    """Raises CheckFailed before the load begins if the stack is not healthy."""
    if faults.is_recorded:
        raise UsageError(f"a drill runs on {access.inventory.stack} already; end its block first")
    with run_script(request, StackScenario(access, faults, request)) as drill:
        yield drill


@contextmanager
def reserved_for_script(access: Access, name: str) -> Iterator[None]:
    """Keep other operations away from a deployed stack, except for the commands that this process starts."""
    former = os.environ.get(OWN_DRILL)
    with termination_as_interrupt(), drill_lock(access, name), announced_operation(access):
        os.environ[OWN_DRILL] = access.inventory.stack
        try:
            yield
        finally:
            del os.environ[OWN_DRILL]
            if former is not None:
                os.environ[OWN_DRILL] = former
