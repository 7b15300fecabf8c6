"""Tells how to take back the overrides of a failed `up`. They are stored first, so every later `up` would fail alike."""

from collections.abc import Iterator
from contextlib import contextmanager

from topologies.errors import CheckFailed, InvalidInput, Unreachable
from topologies.remedies import Message, Remedy, advised
from topologies.stack.deployed_settings import SECRET
from topologies.stack.stack import Changes, Stack
from topologies.stack.stack_config import OWNER_KEY, SPEC_KEY


def undo_advice(stack: Stack, changes: Changes) -> str | Message:
    """A sentence with the command that undoes `changes`, and the overrides that were refused earlier; empty if there are none.

    Call it before the changes are stored.
    """
    before = stack.deployed_overrides()
    fields = dict.fromkeys(before) | stack.overrides() | dict(changes)
    options = [
        word
        for path, value in fields.items()
        if before.get(path) != value and path not in (SPEC_KEY, OWNER_KEY) and SECRET not in (before.get(path), value)
        for word in (("--set", f"{path}={before[path]}") if path in before else ("--unset", path))
    ]
    return advised("Your change stays stored", Remedy.UP(stack, *options, when="to undo it")) if options else ""


@contextmanager
def with_advice(advice: str | Message) -> Iterator[None]:
    """Add a line to the refusals that are raised in the block."""
    try:
        yield
    except (CheckFailed, InvalidInput, Unreachable) as error:
        if advice:
            error.add("\n", advice)
        raise
