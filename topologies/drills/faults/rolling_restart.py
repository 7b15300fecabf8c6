"""Restarts one node after the other; the next one only when the stack is healthy again."""

import time
from collections.abc import Callable, Sequence

from topologies.drills.faults.fault import Declaration, Fault, Scene, Traits
from topologies.drills.faults.fault_failed import FaultFailed
from topologies.drills.faults.plan import FaultPlan
from topologies.drills.faults.process import ensure_all_running, ensure_running
from topologies.operations.converge.restart import restart_in_place
from topologies.servers.node_connections import Fleet
from topologies.stack.inventory import NodeEntry
from topologies.util.plural import plural
from topologies.util.waiting import wait_until

HEALTHY_SECONDS = 60.0


class RollingRestart(Fault):
    """Restarts the nodes as `up` does for a parameter that servers read only at startup. Each must exit with code 0."""

    declaration = Declaration(
        "rolling-restart",
        kind="stop",
        summary="the nodes are stopped cleanly and started, one after the other",
        default_target="all",
    )
    traits = Traits(ends_servers=True, takes_turns=True)

    def __init__(self, scene: Scene, targets: Sequence[NodeEntry], plan: FaultPlan | None = None) -> None:
        super().__init__(scene, targets, plan)
        self._exit_codes: dict[str, int] = {}

    def inject(self) -> str:
        began, waiting = time.monotonic(), dict.fromkeys(self.names, ("the drill",))
        with Fleet(self.access) as fleet:
            restart_in_place(self.access, fleet, waiting, self.scene.report_progress, self._restart)
        return f"{plural(len(self.targets), 'node')} restarted one after the other in {time.monotonic() - began:.1f} s"

    def _restart(self, node: NodeEntry) -> None:
        self.containers.order(node, "stop")
        self._exit_codes[node.name] = int(self.containers.state(node)["ExitCode"])
        ensure_running(self.containers, node)

    def evidence(self) -> str:
        wrong = [f"{name} ended with {code}" for name, code in self._exit_codes.items() if code != 0]
        if wrong or len(self._exit_codes) != len(self.targets):
            raise FaultFailed(f"not every node shut down properly: {', '.join(wrong) or 'some were not stopped'}")
        return f"{', '.join(self._exit_codes)} shut down properly, each with 0"

    def heal(self) -> str:
        return ensure_all_running(self.containers, self.targets)


class DockerRestart(RollingRestart):
    """`docker stop` and start in the order of the targets, without the checks of `up`: a node without files loses its data.

    `find_problem` returns what is wrong with the stack, or None.
    """

    def __init__(self, scene: Scene, targets: Sequence[NodeEntry], find_problem: Callable[[], str | None]) -> None:
        super().__init__(scene, targets)
        self._find_problem = find_problem

    def inject(self) -> str:
        for node in self.targets:
            self._restart(node)
            wait_until(
                f"a healthy stack after the restart of {node.name}", self._find_problem, HEALTHY_SECONDS, error=FaultFailed
            )
        return f"{', '.join(self.names)} restarted"
