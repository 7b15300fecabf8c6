"""Restarts one node after the other, as for maintenance; the next one only when the stack is healthy again."""

import time
from collections.abc import Callable, Sequence
from typing import ClassVar

from topologies.drills.faults.containers import StackContainers
from topologies.drills.faults.fault import Fault
from topologies.drills.faults.fault_failed import FaultFailed
from topologies.drills.faults.process import ensure_all_running, ensure_running
from topologies.stack.inventory import NodeEntry
from topologies.waiting import wait_until

HEALTHY_SECONDS = 60.0


def restart_order(targets: Sequence[NodeEntry], primaries: Sequence[str]) -> tuple[NodeEntry, ...]:
    """Sentinels, then replicas, then primaries: each shard changes its primary once, to a node that was already restarted."""
    return tuple(sorted(targets, key=lambda node: (node.name in primaries, not node.is_sentinel)))


class RollingRestart(Fault):
    """`docker stop` and start of every target. `find_problem` returns what is wrong with the stack, or None."""

    name: ClassVar[str] = "rolling-restart"

    def __init__(
        self, containers: StackContainers, targets: Sequence[NodeEntry], primaries: Sequence[str],
        find_problem: Callable[[], str | None], report_progress: Callable[[str], None],
    ) -> None:  # fmt: skip
        super().__init__(containers, restart_order(targets, primaries))
        self._find_problem = find_problem
        self._report_progress = report_progress
        self._exit_codes: dict[str, int] = {}

    def inject(self) -> str:
        began = time.monotonic()
        for number, node in enumerate(self.targets, 1):
            node_began = time.monotonic()
            self.containers.order(node, "stop")
            stopped = time.monotonic() - node_began
            self._exit_codes[node.name] = int(self.containers.state(node)["ExitCode"])
            ensure_running(self.containers, node)
            wait_until(
                f"a healthy stack after the restart of {node.name}", self._find_problem, HEALTHY_SECONDS, error=FaultFailed
            )
            healthy = time.monotonic() - node_began
            self._report_progress(
                f"  {number} of {len(self.targets)}: {node.name} stopped in {stopped:.1f} s, all healthy after {healthy:.1f} s"
            )
        return f"{len(self.targets)} nodes restarted one after the other in {time.monotonic() - began:.1f} s"

    def evidence(self) -> str:
        wrong = [f"{name} ended with {code}" for name, code in self._exit_codes.items() if code != 0]
        if wrong or len(self._exit_codes) != len(self.targets):
            raise FaultFailed(f"not every node shut down properly: {', '.join(wrong) or 'some were not stopped'}")
        return f"{', '.join(self._exit_codes)} shut down properly, each with 0"

    def heal(self) -> str:
        return ensure_all_running(self.containers, self.targets)
