"""Asks for confirmation before `up` removes nodes or users. Pulumi runs without a preview, so it would not ask."""

import sys
from collections.abc import Sequence

from topologies.errors import Unreachable
from topologies.plan.addresses import addressing_of, preferred_index
from topologies.plan.nodes import make_plan
from topologies.security.acl_rules import user_names
from topologies.spec.fields.stack import Spec
from topologies.stack.inventory import Inventory
from topologies.stack.stack import Stack

YES_OPTIONS = frozenset({"--yes", "--yes=true", "-y"})


def removals(deployed: Inventory, spec: Spec) -> list[str]:
    """List the nodes and users that deploying `spec` would remove, one line for each kind. Pure."""
    planned = {node.name for node in make_plan(spec, deployed.stack, addressing_of(spec, preferred_index(deployed.stack))).nodes}
    gone = {
        "nodes": [node.name for node in deployed.nodes if node.name not in planned],
        "users": [user for user in deployed.users.get("data", {}) if user not in user_names(spec)],
    }
    return [f"{kind}: {', '.join(names)}" for kind, names in gone.items() if names]


def may_go_on(stack: Stack, spec: Spec, options: Sequence[str]) -> bool:
    """Ask to confirm any removals, and return False if the user declines. Does not ask with --yes or without a terminal."""
    if YES_OPTIONS & {*options} or not (sys.stdin.isatty() and sys.stdout.isatty()):
        return True
    try:
        lines = removals(stack.access().inventory, spec)
    except Unreachable:  # the stack is not up; any other cause will stop the update too
        return True
    if not lines:
        return True
    print("\n  ".join((f"up: this update removes from stack {stack}", *lines)))
    try:
        return input("Remove them? [y/N] ").strip().lower() in ("y", "yes")
    except EOFError:
        return False
