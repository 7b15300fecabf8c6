"""Asks for confirmation before `up` removes nodes or users. Pulumi runs without a preview, so it would not ask."""

import sys

from topologies.errors import Unreachable
from topologies.plan.addresses import addressing_of, preferred_index
from topologies.plan.nodes import make_plan
from topologies.provision.lifecycle.confirmation import confirm
from topologies.security.acl_rules import user_names
from topologies.spec.fields.stack import Spec
from topologies.stack.inventory import Inventory
from topologies.stack.stack import Stack


def removals(deployed: Inventory, spec: Spec) -> list[str]:
    """List the nodes and users that deploying `spec` would remove, one line for each kind. Pure."""
    planned = {node.name for node in make_plan(spec, deployed.stack, addressing_of(spec, preferred_index(deployed.stack))).nodes}
    gone = {
        "nodes": [node.name for node in deployed.nodes if node.name not in planned],
        "users": [user for user in deployed.users.get("data", {}) if user not in user_names(spec)],
    }
    return [f"{kind}: {', '.join(names)}" for kind, names in gone.items() if names]


def confirm_removals(stack: Stack, spec: Spec, yes: bool) -> None:
    """At a terminal, name what the update removes, and ask. Raises Declined."""
    if yes or not sys.stdin.isatty():
        return
    try:
        lines = removals(stack.access().inventory, spec)
    except Unreachable:  # the stack is not up; any other cause will stop the update too
        return
    if lines:
        confirm("\n  ".join((f"up: this update removes from stack {stack}", *lines)), "Remove them?", yes)
