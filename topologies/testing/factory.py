"""The value of the fixture `redis_sandbox_factory`."""

from collections.abc import Callable
from contextlib import AbstractContextManager, ExitStack
from pathlib import Path
from typing import Unpack

from topologies.testing.fields import SandboxFields
from topologies.testing.running import Sandbox
from topologies.testing.specs import SpecSource, source_in
from topologies.testing.start import sandbox


class SandboxFactory:
    """The type of the session-scoped pytest fixture `redis_sandbox_factory`."""

    def __init__(self, held: ExitStack, folder: Path, report_errors: Callable[[], AbstractContextManager[None]]) -> None:
        self._held, self._folder, self._report_errors = held, folder, report_errors
        self.sandboxes: list[Sandbox] = []

    def __call__(self, spec: SpecSource = None, /, **fields: Unpack[SandboxFields]) -> Sandbox:
        """Start a new sandbox from the arguments of `sandbox`. It lasts until the session ends, with no automatic reset."""
        source = source_in(self._folder, fields.pop("spec", spec))
        with self._report_errors():
            stack = self._held.enter_context(sandbox(source, **fields))
        self.sandboxes.append(stack)
        self._held.callback(self.sandboxes.remove, stack)
        return stack
