"""What the resources of a stack are declared from: its plan, and facts about what exists already."""

import json
import math
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field
from functools import cached_property
from typing import Any

import pulumi

from topologies.docker.containers.node_description import node_description
from topologies.docker.containers.revision import is_outdated
from topologies.docker.engine.engine_state import EngineState
from topologies.plan import outputs
from topologies.plan.certificates import certified_names
from topologies.plan.endpoints import planned_endpoints
from topologies.plan.nodes import Plan, PlannedNode
from topologies.provision.lifecycle.deployed_objects import CONTAINER_TYPE, PRIMARY_TYPE
from topologies.security.rotation_phases import NO_ROTATIONS, Rotations
from topologies.spec.fields.monitoring import MonitoringSettings
from topologies.stack.deployed_settings import Deployed
from topologies.stack.inventory import NodeEntry
from topologies.stack.state_resources import Resource
from topologies.util.byte_sizes import MIB
lazy from topologies.security.ca_folder import ca_folder


@dataclass(frozen=True, kw_only=True)
class TopologyArgs:
    plan: Plan
    hosts: Mapping[str, EngineState]
    """What exists on each Docker host that answers."""
    absent_hosts: Collection[str] = ()
    """The Docker hosts that do not answer."""
    agent_host: EngineState | None = None
    """This environment's Docker engine, if a stack on several hosts has its backup agent there."""
    agent_machine: Mapping[str, str] = field(default_factory=dict)
    """What tells that engine from those of other machines."""

    replacement_order: Sequence[str] = ()
    """The containers of the nodes that exist. The other nodes start at once."""
    current_addresses: Mapping[str, Mapping[str, Any]] = field(default_factory=dict)
    """Where nodes are reached until they are replaced, as far as that differs from the plan."""
    leaving: Sequence[NodeEntry] = ()
    """Nodes that exist and are no longer planned."""
    former_shards: int | None = None
    """The number of shards that the last update aimed for."""
    lowers_memory: bool = False
    has_volumes: bool = False
    has_kept_data: bool = False
    """A data volume is known to have been used."""
    deployed: Sequence[Resource] = field(default=(), repr=False)
    """The resources in Pulumi's state."""
    check_replacement: Callable[[Collection[str]], None] = lambda _containers: None
    """Raises ToolkitError if these nodes cannot be replaced, although the spec leaves them alone."""
    announce: Callable[["TopologyArgs", Collection[str]], None] = lambda _args, _containers: None
    """Tells what the update does to the running nodes, once it is known which containers a transform replaces."""

    generation: str = ""
    """That of this update, see `stack/generation.py`."""
    rotations: Rotations = NO_ROTATIONS
    receivers: MonitoringSettings | None = None
    """The alert receivers of a deployed spec, in which their secrets are masked."""
    passwords: Mapping[str, Any] = field(default_factory=dict, repr=False)
    """The inputs from `own_passwords.py`."""

    # `continuity.py` adds these.
    pulumi_stack: str = ""
    settings: Deployed | None = None
    kept_secrets: Mapping[str, Any] = field(default_factory=dict, repr=False)
    was_down: bool = False
    """The stack was down, with its data on its volumes."""

    @property
    def image_id(self) -> str:
        """The id of the nodes' image on the first host that answers."""
        return self.hosts[min(self.hosts)].images[self.plan.image]

    def is_replaced(self, node: PlannedNode) -> bool:
        """Whether the container of a node on a host that answers is outdated, or on another host than planned."""
        host = self.hosts[node.docker_host]
        moves = node.container in self.replacement_order and node.container not in host.inspections
        return moves or is_outdated(node_description(self.plan, node), host)

    def replaced_nodes(self, transformed: Collection[str] = ()) -> list[str]:
        """The names of the nodes whose gates are due, in their order. `transformed` are containers that a transform replaces."""
        nodes = {node.container: node for node in self.plan.nodes if node.docker_host in self.hosts}
        existing = [nodes[container] for container in self.replacement_order if container in nodes]
        return [node.name for node in existing if self.is_replaced(node) or node.container in transformed]

    def keeps_memory_limit(self, node: PlannedNode) -> bool:
        """Whether Pulumi leaves the memory limit of a node to the convergence, which lowers it after the server has shrunk.

        Pulumi's state then has the higher limit for as long as the container stays, and no preview may show that as a change.
        """
        if self.lowers_memory:
            return True
        inspection = self.hosts[node.docker_host].inspections.get(node.container)
        recorded_mib = self._recorded_memory_mib.get(inspection["Id"], 0) if inspection else 0
        return recorded_mib > math.ceil(node.memory_limit_bytes / MIB) and not self.is_replaced(node)

    @cached_property
    def _recorded_memory_mib(self) -> dict[str, float]:
        """By the id of each container in Pulumi's state."""
        containers = [resource.get("outputs") or {} for resource in self.deployed if resource["type"] == CONTAINER_TYPE]
        return {found["id"]: found["memory"] for found in containers if isinstance(found.get("memory"), int | float)}

    @property
    def published_primary(self) -> str | None:
        """The node to which the URL of a plain replication has led so far."""
        name = f"{PRIMARY_TYPE}::{self.plan.resource_name('primary')}"
        published = (resource["outputs"].get("node") for resource in self.deployed if resource["urn"].endswith(name))
        return next(published, None)

    @property
    def certificate_inputs(self) -> dict[str, Any]:
        """The plain inputs of the resource `Certificates`."""
        folder = ca_folder(self.plan.spec)
        optional = {"ca_folder": str(folder) if folder else None, "rotation": self.rotations.for_certificates}
        given = {name: value for name, value in optional.items() if value}
        return {"stack": self.plan.stack, "names": certified_names(self.plan), **given}

    def kept(self, *names: str) -> pulumi.Output[str] | None:
        """Some of the kept secrets as an input; None without any."""
        found = {name: self.kept_secrets[name] for name in names if name in self.kept_secrets}
        return pulumi.Output.secret(json.dumps(found)) if found else None

    @property
    def absence(self) -> dict[str, list[str]]:
        """The `absent` input: unreachable hosts with nodes or an endpoint. Empty in ordinary updates."""
        with_endpoint = {entry.docker_host for entry in planned_endpoints(self.plan)}.intersection(self.absent_hosts)
        hosts = sorted(with_endpoint.union(self.plan.hosts_with_nodes(self.absent_hosts)))
        return {"absent": hosts} if hosts else {}

    def at_gate(self, node: PlannedNode, later: Sequence[PlannedNode], stack: Mapping[str, Any]) -> str:
        """The stack as a node's gate sees it, with this node and the `later` ones not yet replaced.

        It is a JSON string, because Pulumi would otherwise convert every value of the inventory again for each node.
        """
        unreplaced = {waiting.name for waiting in (node, *later)}
        addresses = {name: address for name, address in self.current_addresses.items() if name in unreplaced}
        moves = {"moves": True} if "docker_host" in addresses.get(node.name, {}) else {}
        inventory = outputs.as_present(stack["inventory"], addresses)
        leaving = [entry.model_dump() for entry in self.leaving]
        return json.dumps({**stack, "inventory": inventory, "leaving": leaving, **moves, **self.absence})
