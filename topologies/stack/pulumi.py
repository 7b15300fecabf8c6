"""For applications and scripts: the nodes and passwords of a stack, by its name."""

from topologies.stack.find_project import find_project
from topologies.stack.inventory import Access


def load_access(stack: str) -> Access:
    """The inventory and the credentials of a stack, found as `--stack` finds it. Raises Unreachable when it is not up."""
    return find_project(stack).stack(stack).access()
