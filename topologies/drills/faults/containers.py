"""The containers of a stack's nodes, and the helper containers that drills put beside them."""

from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from secrets import token_hex
from typing import Any

from docker.errors import APIError, NotFound
from docker.models.containers import Container

from topologies.docker.containers import owned_objects
from topologies.docker.containers.container import ROOT, ContainerDescription
from topologies.docker.containers.node_containers import TRIES, run_script
from topologies.docker.engine.stack_engines import StackEngines
from topologies.drills.faults.fault_failed import FaultFailed
from topologies.remedies import Remedy
from topologies.stack.inventory import Inventory, NodeEntry

PURPOSE = "drill"
"""Label of everything that a drill creates for itself."""
HELPER_IMAGE = "redis-topologies/client:1"
KILLED = 137
"""Status of a process that SIGKILL ended, as the shell and Docker report it."""


class StackContainers:
    """Access to the containers of a stack. Every error is a FaultFailed or Unreachable with one sentence."""

    def __init__(self, inventory: Inventory) -> None:
        self.inventory = inventory
        self.engines = StackEngines(inventory)

    @property
    def client(self) -> Any:
        """The engine for containers that belong to no node."""
        return self.engines.helper

    def of(self, node: NodeEntry) -> Container:
        """The container of a node, read anew; raises FaultFailed if there is none."""
        try:
            container: Container = self.engines.of(node).containers.get(node.container)
        except NotFound:
            raise FaultFailed(f"there is no container {node.container}", Remedy.UP(self.inventory.stack)) from None
        return container

    def state(self, node: NodeEntry) -> dict[str, Any]:
        """Docker's state of a container: Status, Running, Paused, Restarting, ExitCode, StartedAt, Pid."""
        state: dict[str, Any] = self.of(node).attrs["State"]
        return state

    def order(self, node: NodeEntry, command: str, *arguments: Any, **options: Any) -> None:
        """Have Docker `stop`, `start`, `kill`, `pause`, … the container of a node; raises FaultFailed."""
        try:
            getattr(self.of(node), command)(*arguments, **options)
        except APIError as error:
            raise FaultFailed(f"`docker {command}` of {node.container} failed: {error.explanation or error}") from None

    def run(self, node: NodeEntry, script: str, check: bool = True, may_die: bool = False) -> str:
        """The output of a shell script in the container of a node. Raises FaultFailed if it fails and `check` is set.

        With `may_die`, the container may end during the script, which ends the script too.
        """
        try:
            code, text = run_script(self.of(node), script, tries=1 if may_die else TRIES)
        except APIError as error:
            raise FaultFailed(f"nothing can be run in {node.container}: {error.explanation or error}") from None
        if check and code != 0 and not (may_die and code == KILLED):
            raise FaultFailed(f"a step in {node.container} failed: {text or f'status {code}'}")
        return text

    def each[T](self, nodes: Sequence[NodeEntry], job: Callable[[NodeEntry], T]) -> list[T]:
        """Run `job` for all nodes at the same time; the first error is raised after all have ended."""
        if len(nodes) == 1:
            return [job(nodes[0])]
        with ThreadPoolExecutor(max(1, len(nodes))) as pool:
            return [future.result() for future in [pool.submit(job, node) for node in nodes]]

    def helper(self, name: str, command: Sequence[str], **privileges: Any) -> ContainerDescription:
        """A helper container that runs as root, with the capabilities, mounts and network in `privileges`."""
        return ContainerDescription(image=HELPER_IMAGE, command=command, user=ROOT, **self.helper_options(name), **privileges)

    def helper_options(self, name: str) -> dict[str, Any]:
        """Name and labels of a new helper container, so that `heal` finds it."""
        stack = self.inventory.stack
        return {"name": f"redis-{stack}-drill-{name}-{token_hex(3)}", "labels": owned_objects.labels(PURPOSE, stack)}
