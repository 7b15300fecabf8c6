"""The lock of a restore into a running stack."""

from contextlib import AbstractContextManager

from topologies.stack.lock import RESTORE, UPDATE, alone


def restoring(stack: str, within_up: bool = False) -> AbstractContextManager[None]:
    """Hold the lock; raises Busy like `alone`. `within_up`: `pulumi up` is what restores."""
    return alone(stack, RESTORE, within=UPDATE if within_up else None)
