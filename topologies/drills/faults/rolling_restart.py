"""Restarts one node after the other; the next one only when the stack is healthy again."""

import time
from collections.abc import Callable, Sequence
from typing import ClassVar

from topologies.drills.faults.containers import StackContainers
from topologies.drills.faults.fault import Fault, Traits
from topologies.drills.faults.fault_failed import FaultFailed
from topologies.drills.faults.process import ensure_all_running, ensure_running
from topologies.operations.converge.restart import restart_in_place
from topologies.servers.node_connections import Fleet
from topologies.stack.inventory import Access, NodeEntry
from topologies.util.plural import plural
from topologies.util.progress import Report
from topologies.util.waiting import wait_until

HEALTHY_SECONDS = 60.0


class _Restart(Fault):
    """Base of the restart faults. Their evidence is that every target exited with code 0."""

    name: ClassVar[str] = "rolling-restart"
    traits: ClassVar[Traits] = Traits(ends_servers=True, takes_turns=True)

    def __init__(self, containers: StackContainers, targets: Sequence[NodeEntry]) -> None:
        super().__init__(containers, targets)
        self._exit_codes: dict[str, int] = {}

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


class RollingRestart(_Restart):
    """Restarts the nodes as `up` does for a parameter that servers read only at startup."""

    def __init__(self, containers: StackContainers, targets: Sequence[NodeEntry], access: Access, report: Report) -> None:
        super().__init__(containers, targets)
        self._access = access
        self._report = report

    def inject(self) -> str:
        began, waiting = time.monotonic(), dict.fromkeys(self.names, ("the drill",))
        with Fleet(self._access) as fleet:
            restart_in_place(self._access, fleet, waiting, self._report, self._restart)
        return f"{plural(len(self.targets), 'node')} restarted one after the other in {time.monotonic() - began:.1f} s"


class DockerRestart(_Restart):
    """`docker stop` and start in the order of the targets, without the checks of `up`: a node without files loses its data.

    `find_problem` returns what is wrong with the stack, or None.
    """

    def __init__(self, containers: StackContainers, targets: Sequence[NodeEntry], find_problem: Callable[[], str | None]) -> None:
        super().__init__(containers, targets)
        self._find_problem = find_problem

    def inject(self) -> str:
        for node in self.targets:
            self._restart(node)
            wait_until(
                f"a healthy stack after the restart of {node.name}", self._find_problem, HEALTHY_SECONDS, error=FaultFailed
            )
        return f"{', '.join(self.names)} restarted"
