"""Tells how to take back the overrides of a failed `up`. They are stored first, so every later `up` would fail alike."""

import shlex
from collections.abc import Iterator
from contextlib import contextmanager

from topologies.errors import CheckFailed, InvalidInput, Unreachable
from topologies.stack.stack import Changes, Stack
from topologies.stack.stack_config import OWNER_KEY, SPEC_KEY


def undo_advice(stack: Stack, changes: Changes) -> str:
    """A sentence with the command that undoes `changes`; empty if they change nothing. Call it before they are stored."""
    fields = {path: value for path, value in changes.items() if path not in (SPEC_KEY, OWNER_KEY)}
    before = stack.overrides() if fields else {}
    options = [
        word
        for path, value in fields.items()
        if before.get(path) != value
        for word in (("--set", f"{path}={before[path]}") if path in before else ("--unset", path))
    ]
    return f"Your change stays stored; `redis-topologies up --stack {stack} {shlex.join(options)}` undoes it" if options else ""


@contextmanager
def with_advice(advice: str) -> Iterator[None]:
    """Add a line to the refusals that are raised in the block."""
    try:
        yield
    except (CheckFailed, InvalidInput, Unreachable) as error:
        if advice:
            error.args = (f"{error}\n{advice}",)
        raise
