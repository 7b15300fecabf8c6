"""Asks at a terminal before `up` removes nodes or users. It runs Pulumi without a preview, so nothing else would."""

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
    """What a stack has and `spec` does not, one line for nodes and one for users. Pure."""
    planned = {node.name for node in make_plan(spec, deployed.stack, addressing_of(spec, preferred_index(deployed.stack))).nodes}
    gone = {
        "nodes": [node.name for node in deployed.nodes if node.name not in planned],
        "users": [user for user in deployed.users.get("data", {}) if user not in user_names(spec)],
    }
    return [f"{kind}: {', '.join(names)}" for kind, names in gone.items() if names]


def may_go_on(stack: Stack, spec: Spec, options: Sequence[str]) -> bool:
    """False when the update would remove something, and the user at the terminal does not agree."""
    if YES_OPTIONS & {*options} or not (sys.stdin.isatty() and sys.stdout.isatty()):
        return True
    try:
        lines = removals(stack.access().inventory, spec)
    except Unreachable:  # it is not up; any other reason stops the update, too
        return True
    if not lines:
        return True
    print("\n  ".join((f"up: this update removes from stack {stack}", *lines)))
    try:
        return input("Remove them? [y/N] ").strip().lower() in ("y", "yes")
    except EOFError:
        return False
