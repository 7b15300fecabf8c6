"""Who wants to know when this process takes a lock of a stack. It imports nothing, so that `--help` stays fast."""

from collections.abc import Callable
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from topologies.stack.stack import Stack

watchers: "list[Callable[[Stack, str], None]]" = []
"""Each is called with the stack and the task once the lock is held, which is before the work on that stack begins."""
