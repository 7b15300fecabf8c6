"""Tells the monitoring container what is being done to a stack: for the live page, and so that nobody is alerted on purpose.

A marker lasts as long as the input of a `docker exec` that this process holds open. So it ends with the process, even by kill -9,
and only those who may use the Docker engine can write one.
"""

import atexit
import json
import subprocess
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress

from topologies.docker.engine.docker_cli import exec_command
from topologies.monitoring import image
from topologies.stack.inventory import Inventory

KEEP_MARKER = f"""\
marker=$(mktemp {image.OPERATIONS}/XXXXXX) || exit
trap 'rm -f "$marker"' EXIT
while IFS= read -r line; do printf '%s\\n' "$line" > "$marker"; done"""
END_SECONDS = 5


class OperationMarker:
    """Marks an operation as under way, until `end` or the end of this process. Without monitoring it has no effect."""

    def __init__(self, stack: str, operation: str) -> None:
        self._operation = {"stack": stack, "operation": operation}
        command = [*exec_command(image.CONTAINER), "sh", "-c", KEEP_MARKER]
        silent = subprocess.DEVNULL
        self._keeper: subprocess.Popen[bytes] | None = None
        with suppress(OSError):
            self._keeper = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=silent, stderr=silent, start_new_session=True)
        self.phase("")

    @classmethod
    def until_exit(cls, stack: str, operation: str) -> None:
        """Mark an operation that ends with this process."""
        atexit.register(cls(stack, operation).end)

    def phase(self, name: str) -> None:
        """What is being done now."""
        if self._keeper is not None and self._keeper.stdin is not None:
            with suppress(OSError):
                self._keeper.stdin.write(json.dumps({**self._operation, "phase": name}).encode() + b"\n")
                self._keeper.stdin.flush()

    def end(self) -> None:
        if self._keeper is not None and self._keeper.stdin is not None:
            with suppress(OSError, subprocess.TimeoutExpired):
                self._keeper.stdin.close()
                self._keeper.wait(END_SECONDS)


@contextmanager
def mark_operation(inventory: Inventory, operation: str) -> Iterator[Callable[[str], None]]:
    """Mark an operation on a stack while it is under way; what is yielded takes the names of its phases."""
    if inventory.declared.monitoring is None:
        yield lambda _: None
        return
    marker = OperationMarker(inventory.stack, operation)
    try:
        yield marker.phase
    finally:
        marker.end()
