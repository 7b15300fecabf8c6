"""The loss of a whole site. Its data comes back from the standby, so the final read shows what a forced promotion loses."""

import time
from collections.abc import Sequence

from topologies.drills.faults.fault import Declaration, Scene, Traits, wait_for
from topologies.drills.faults.fault_failed import FaultFailed
from topologies.drills.faults.plan import FaultPlan
from topologies.drills.faults.process import START_SECONDS, Crash, ensure_all_running
from topologies.errors import ToolkitError
from topologies.health.diagnosing.problems import find_problems
from topologies.health.observing.observation import observe_stack
from topologies.operations.converge.actions import Action
from topologies.operations.converge.standby_links import await_links
from topologies.operations.converge.standby_roles import MARK, SAVE_ROLE, send, stop_watching
from topologies.operations.promotion import prepare_to_follow, promote, promote_by_force
from topologies.operations.standby.site import Site, other_site
from topologies.remedies import Remedy, guide
from topologies.servers.node_connections import Fleet
from topologies.spec.checks.standby import can_be_site
from topologies.stack.inventory import Inventory, NodeEntry
from topologies.stack.lock import SWITCHOVER
from topologies.stack.stack import locks_of


class LoseSite(Crash):
    """The nodes are marked to restart as a standby, so the two sites never both take writes, even if the drill is killed."""

    declaration = Declaration("lose-site", kind="quorum")
    traits = Traits(needs_pulumi=True, changes_other_stack=True)

    @classmethod
    def misfit(cls, drill: str, inventory: Inventory) -> str | None:
        if not can_be_site(inventory.declared):
            return f"{drill} needs a standby at a second site, and {inventory.stack} has none"
        return None

    def __init__(self, scene: Scene, targets: Sequence[NodeEntry], plan: FaultPlan | None = None) -> None:
        super().__init__(scene, targets, plan)
        self._site = Site(self.access)
        self._report = scene.report_progress
        self._is_lost = False
        self._nodes = [node.name for node in self.access.inventory.data_nodes]
        standby = other_site(self.access, self._site.read(self._nodes))
        if standby is None:
            raise FaultFailed(f"stack {self._site.name} has no standby in this project; see {guide('standby')}")
        self._standby = standby

    def prepare(self) -> None:
        there = observe_stack(self._standby.access)
        if not there.is_standby or find_problems(there, self._standby.inventory):
            raise FaultFailed(f"{there.stack} is no healthy standby", Remedy.STATUS(there.stack))
        self._before = observe_stack(self._site.access)
        prepare_to_follow(self._site, self._before, self._standby)

    def inject(self) -> str:
        self._is_lost, access = True, self._site.access
        with Fleet(access) as fleet:
            send(fleet, access, stop_watching(self._before, access.inventory))
            send(fleet, access, [Action(name, (MARK, SAVE_ROLE), None) for name in self._nodes])
        return super().inject()

    def evidence(self) -> str:
        ended, began = super().evidence(), time.monotonic()
        with locks_of(self._standby.access).hold(SWITCHOVER):
            done = promote_by_force(self._standby.access, self._report)
        return f"{ended}; {done.primary} of {self._standby.name} was promoted in {time.monotonic() - began:.1f} s"

    def heal(self) -> str:
        if not self._is_lost:
            return "nothing to heal"
        self._is_lost = False
        try:
            self._come_back()
        except ToolkitError as error:
            raise FaultFailed(error, Remedy.PROMOTE(self._site.name, when="to move the writes back")) from None
        return f"{self._site.name} takes the writes again, and {self._standby.name} follows it"

    def _come_back(self) -> None:
        access = self._site.access
        ensure_all_running(self.containers, self.targets)
        wait_for(
            "all nodes", lambda: "up" if all(node.reachable for node in observe_stack(access).nodes) else None, START_SECONDS
        )
        if not observe_stack(self._standby.access).is_standby:
            with Fleet(access) as fleet:
                await_links(self._site, fleet, self._nodes, self._standby.name, self._report)
        else:  # the drill ended before the promotion
            promote_by_force(access, self._report)
        promote(access, self._report)
