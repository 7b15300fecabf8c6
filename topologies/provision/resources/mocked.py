"""A component in a test that uses `pulumi.runtime.set_mocks`. It needs no Docker engine, no backend and no secrets."""

import copy
from collections.abc import Iterable, Mapping
from functools import partial
from typing import Any

import pulumi

from topologies.docker.engine.engine_state import EngineState, joined
from topologies.docker.images.image_recipes import ENDPOINT_IMAGE
from topologies.plan.nodes import CLIENT_IMAGE, Plan, image_of, make_plan
from topologies.provision.preflight.address_allocation import allocate, with_planned
from topologies.provision.resources.topology_args import TopologyArgs
from topologies.security.acl_rules import user_names
from topologies.spec.checks import check
from topologies.spec.engine_candidates import as_new_stack
from topologies.spec.fields.stack import Spec
from topologies.spec.host_names import LOCAL_HOST
lazy from topologies.security.node_certificates import renewed

OWNER = "0" * 12


def mocked_args(spec: Spec, stack: str, resource_prefix: str, others: Iterable[Plan]) -> TopologyArgs:
    """Plan a new stack on Docker hosts that have only the `others` of the program. Raises InvalidInput for an invalid spec."""
    spec = as_new_stack(spec)
    check(spec, stack).raise_if_invalid(f"the spec of stack {stack}")
    images = {name: name for name in (image_of(spec), CLIENT_IMAGE, ENDPOINT_IMAGE)}
    hosts = {name: EngineState("", images=images, docker_host=name) for name in spec.hosts or [LOCAL_HOST]}
    addressing = allocate(spec, stack, with_planned(joined(list(hosts.values())), others))
    plan = make_plan(spec, stack, addressing, owner=OWNER, resource_prefix=resource_prefix)
    return TopologyArgs(plan=plan, hosts=hosts, agent_host=EngineState("", images=images))


def with_mocked_outputs(
    opts: pulumi.ResourceOptions, plan: Plan, passwords: Mapping[str, pulumi.Input[str]]
) -> pulumi.ResourceOptions:
    """Options with which the outputs of our providers are inputs, too. Mocks return the inputs, unless a test sets others."""
    own = copy.copy(opts)
    own.transformations = [partial(_add_outputs, plan, passwords), *(own.transformations or ())]
    return own


def _add_outputs(
    plan: Plan, passwords: Mapping[str, pulumi.Input[str]], child: pulumi.ResourceTransformationArgs
) -> pulumi.ResourceTransformationResult | None:
    outputs: dict[str, Any]
    match child.type_.removeprefix("pulumi-python:dynamic/redis:"):
        case "Credentials":
            outputs = {"passwords": {user: passwords.get(user, f"mocked-{user}-password") for user in user_names(plan.spec)}}
        case "Certificates":
            issued = renewed({"stack": plan.stack, "names": child.props["names"]}, {})
            outputs = {"ca": issued["ca"], "nodes": issued["nodes"]}
        case "BusCertificate":
            outputs = {"file": "mocked-bus-certificate"}
        case "Convergence":
            outputs = {"version": plan.spec.engine.version}
        case "Primary":
            outputs = {"node": plan.primaries[0].name}
        case _:
            return None
    return pulumi.ResourceTransformationResult({**child.props, **outputs}, child.opts)
