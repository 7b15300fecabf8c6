"""Repairs what an interrupted Pulumi left behind, so that the next `up` or `down` of the stack can go on.

usage: redis-topologies recover --stack STACK

Data volumes are never touched. A lock that is held by a running process is respected.
"""

from topologies.commands._command import StackOption
from topologies.provision.recovery import recover
from topologies.stack.lock import UPDATE


def main(stack: StackOption) -> None:
    """Repair what an interrupted Pulumi left behind. Data volumes are never touched."""
    with stack.locks.hold(UPDATE):
        recover(stack)
    print(f"recover: stack {stack} can go on")
