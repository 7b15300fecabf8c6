"""Handles a full-sync loop during a wait: applies the declared sync settings if they differ, and fails otherwise.

Parameters are otherwise set only when all replicas are in sync, so a spec that would end the loop could never be applied.
"""

from topologies.docker.engine.stack_engines import StackEngines
from topologies.health.observing.observation import Observation
from topologies.health.observing.parameters import differing, expected_parameters, live_values
from topologies.health.observing.sync_loops import SyncLoop, find_sync_loops
from topologies.remedies import Message, advised
from topologies.servers.node_connections import Fleet
from topologies.stack.inventory import Inventory
from topologies.util.progress import Report

CHECK_SECONDS = 3.0
SYNC_PARAMETERS = ("client-output-buffer-limit", "repl-timeout")


class LoopingReplicas:
    """Tracks full-sync loops. Only failures during the wait count: the current attempt may succeed if the load has dropped."""

    def __init__(self, fleet: Fleet, inventory: Inventory, report: Report) -> None:
        self._fleet, self._inventory, self._report = fleet, inventory, report
        self._engines = StackEngines(inventory)
        self._checked_at: float | None = None
        self._failed_at: dict[str, float] = {}

    def check(self, observation: Observation) -> Message | None:
        """Return an error message if a loop persists with the declared settings; None to keep waiting."""
        if self._checked_at is None:
            self._checked_at = observation.at
        if observation.at - self._checked_at < CHECK_SECONDS:
            return None
        self._checked_at = observation.at
        for loop in find_sync_loops(observation, self._inventory, self._engines):
            if loop.replica not in self._failed_at:
                self._failed_at[loop.replica] = loop.failed_at
                self._report(f"the full sync of {loop.replica} has failed repeatedly; waiting for one more attempt")
            elif loop.failed_at > self._failed_at[loop.replica]:
                if not self._apply_declared(loop):
                    return advised(loop.text, loop.advice(self._inventory.stack))
                self._failed_at.clear()  # other replicas of this primary get a new attempt, too
        return None

    def _apply_declared(self, loop: SyncLoop) -> bool:
        """Set the declared sync parameters on the loop's nodes. Returns whether any changed."""
        declared, has_changed = expected_parameters(self._inventory), False
        for node in loop.nodes:
            link = self._fleet.links[node]
            for name, value in differing(declared, live_values(link, SYNC_PARAMETERS)).items():
                link.ask("CONFIG", "SET", name, value)
                self._report(f"{name} set live on {node}")
                has_changed = True
        return has_changed
