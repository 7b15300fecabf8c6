"""The resource that records which node of a plain replication the published URL points to."""

import json
from collections.abc import Sequence
from functools import partial
from typing import Any

import pulumi
import pulumi_docker as docker
from pulumi.dynamic import Resource

from topologies.plan.nodes import Plan
from topologies.providers import PrimaryProvider


class Primary(Resource, module="redis", name="Primary"):
    """The published primary.

    It is separate from the convergence, whose outputs are unknown in most previews: every user of the URL would show a change.
    """

    node: pulumi.Output[str]

    def __init__(self, name: str, props: dict[str, Any], opts: pulumi.ResourceOptions) -> None:
        super().__init__(PrimaryProvider(), name, {**props, "node": None}, opts)


def published_primary(
    plan: Plan,
    stack: pulumi.Output[dict[str, Any]],
    containers: Sequence[docker.Container],
    convergence: pulumi.Resource,
    parent: pulumi.Resource,
) -> pulumi.Output[str]:
    """The published primary's name; empty for other topologies or with an endpoint. `stack` has inventory and credentials."""
    if plan.spec.topology != "replication" or plan.spec.endpoint:
        return pulumi.Output.from_input("")
    props = {
        "stack": stack.apply(partial(json.dumps, sort_keys=True)),
        "nodes": [node.name for node in plan.data_nodes],
        "containers": pulumi.Output.all(*(container.id for container in containers)).apply(" ".join),
    }
    opts = pulumi.ResourceOptions(parent=parent, depends_on=[convergence])
    return Primary(plan.resource_name("primary"), props, opts).node
