"""Asks the running servers what the forecast needs, with the functions by which the update itself decides."""

from collections.abc import Collection, Mapping, Sequence
from dataclasses import dataclass, field
from typing import Any

import docker

from topologies.docker.containers.revision import is_outdated
from topologies.endpoint.container import endpoint_description
from topologies.errors import ToolkitError
from topologies.health.observing.observation import Observation, observe_fleet
from topologies.operations.converge.containers import out_of_control
from topologies.operations.converge.due_restarts import due_restarts
from topologies.operations.converge.encryption import is_outdated as is_outdated_sentinel
from topologies.operations.converge.leaving_nodes import with_extra_nodes
from topologies.operations.converge.shrinking import has_to_shrink
from topologies.operations.reshard.module_state import without_rule_dumps
from topologies.plan.endpoints import planned_endpoints
from topologies.providers import has_other_trust
from topologies.provision.preflight.change_preview import admin_access, declared_inventory, moves_slots
from topologies.provision.preflight.update import Update
from topologies.provision.resources.running_program import running_home
from topologies.provision.resources.topology_args import TopologyArgs
from topologies.servers.node_connections import Fleet, Link
from topologies.servers.tls_handshake import fingerprint
from topologies.stack.inventory import Access, Inventory, NodeEntry
from topologies.stack.kept import CERTIFICATES_TYPE, CONVERGENCE_TYPE, stack_of
from topologies.stack.pulumi_cli.failure_log import is_run_by_a_command
from topologies.stack.pulumi_cli.state_file import revealed
from topologies.stack.state_resources import outputs_of, own_resources
lazy from topologies.security.node_certificates import renewed


@dataclass(frozen=True)
class NextCertificates:
    """The trusted certificates after the update, and the fingerprint of each node's own."""

    ca: str
    fingerprints: Mapping[str, str]


@dataclass(frozen=True, kw_only=True)
class Facts:
    """An update, and what its stack says about it. Nodes are known by their names."""

    update: Update
    declared: Inventory
    present: Inventory
    """The nodes that exist, with those that leave."""
    observation: Observation
    deployed: Inventory | None = None
    """The inventory of the last update that was completed."""
    replaced: Sequence[str] = ()
    """In the order of their gates."""
    is_for_a_transform: bool = False
    """Without the transforms of the program, no node would be replaced."""
    start_parameters: Mapping[str, Sequence[str]] = field(default_factory=dict)
    """By node, the parameters that wait for its restart."""
    unasked: Sequence[str] = ()
    """The data nodes that did not tell their parameters."""
    locked_out: Sequence[str] = ()
    shrinking: Sequence[str] = ()
    without_rule_dumps: Sequence[str] = ()
    """The nodes that restart before slots with compaction rules move. Empty if no slot moves."""
    outdated_sentinels: Sequence[str] | None = ()
    """None if the certificates after the update are not known."""
    is_other_trust: bool = False
    replaced_endpoints: Sequence[str] = ()
    published_primary: str | None = None
    """The node of a plain replication that this update makes the primary again."""


def gather(client: docker.DockerClient, update: Update, args: TopologyArgs, transformed: Collection[str]) -> Facts | None:
    """`transformed` are the containers that only a transform replaces. None if no password is left to ask the servers with."""
    update = update.also_replacing(transformed)
    plan, change = update.plan, update.shape_change
    replaced = args.replaced_nodes(transformed)
    declared = declared_inventory(plan)
    staying, present = staying_and_present(update, declared)
    access = admin_access(client, update.existing, plan, present)
    if access is None:
        return None
    with Fleet(access) as fleet:
        observation = observe_fleet(fleet, present)
        answering = tuple(node for node in staying.data_nodes if observation.of(node.name).reachable)
        unreplaced = tuple(node for node in answering if node.name not in replaced)
        restarts = due_restarts(fleet, staying.model_copy(update={"nodes": unreplaced}))
        locked, _hung = out_of_control(fleet)
        shrinking = _shrinking(fleet, update, answering)
    silent = [node.name for node in staying.data_nodes if node not in answering]
    following = _next_certificates(args) if declared.tls and staying.sentinels else NextCertificates("", {})
    converged = _last_convergence(args)
    is_other_trust = bool(following and following.ca and has_other_trust(converged, following.ca))
    return Facts(
        update=update,
        declared=declared,
        present=present,
        observation=observation,
        deployed=Inventory.model_validate(converged["inventory"]) if converged else None,
        replaced=replaced,
        is_for_a_transform=not args.replaced_nodes(),
        start_parameters={name: answer for name, answer in restarts.items() if not isinstance(answer, ToolkitError)},
        unasked=silent + [name for name, answer in restarts.items() if isinstance(answer, ToolkitError)],
        locked_out=locked,
        shrinking=shrinking,
        without_rule_dumps=_without_rule_dumps(access, observation) if moves_slots(plan, change, observation) else (),
        outdated_sentinels=_outdated_sentinels(access.inventory, following, is_other_trust) if following else None,
        is_other_trust=is_other_trust,
        replaced_endpoints=_replaced_endpoints(update),
        published_primary=_primary_to_restore(update, args),
    )


def staying_and_present(update: Update, declared: Inventory) -> tuple[Inventory, Inventory]:
    """The declared nodes that exist on the hosts that answer, without and with those that leave. Pure."""
    existing = {container.name for container in update.existing.containers}
    staying = declared.model_copy(update={"nodes": tuple(node for node in declared.nodes if node.container in existing)})
    return staying, with_extra_nodes(staying, (*update.shape_change.leaving, *update.shape_change.temporary))


def _shrinking(fleet: Fleet, update: Update, nodes: Sequence[NodeEntry]) -> list[str]:
    inspections = {name: inspection for host in update.hosts for name, inspection in host.inspections.items()}

    def shrinks(link: Link) -> bool:
        return has_to_shrink(link, inspections[link.node.container], update.plan.spec)

    names = [node.name for node in nodes if node.container in inspections]
    return [name for name, answer in fleet.each(shrinks, names).items() if answer is True]


def _without_rule_dumps(access: Access, observation: Observation) -> list[str]:
    answering = tuple(node for node in access.inventory.nodes if observation.of(node.name).reachable)
    inventory = access.inventory.model_copy(update={"nodes": answering})
    return list(without_rule_dumps(access.model_copy(update={"inventory": inventory})))


def _outdated_sentinels(present: Inventory, following: NextCertificates, is_other_trust: bool) -> list[str]:
    names = []
    for node in present.sentinels:
        certificate = following.fingerprints.get(node.name)  # a sentinel that leaves gets none
        if certificate and is_outdated_sentinel(node.model_copy(update={"certificate": certificate}), is_other_trust):
            names.append(node.name)
    return names


def _replaced_endpoints(update: Update) -> list[str]:
    hosts = {host.docker_host: host for host in update.hosts}
    names = []
    for entry in planned_endpoints(update.plan):
        if entry.docker_host in hosts and is_outdated(endpoint_description(update.plan, entry), hosts[entry.docker_host]):
            names.append(entry.name)
    return names


def _last_convergence(args: TopologyArgs) -> dict[str, Any]:
    """Its outputs; empty if no update was completed."""
    for resource in args.deployed:
        if resource["type"] == CONVERGENCE_TYPE and stack_of(resource) == args.plan.stack:
            return dict(resource["outputs"])
    return {}


def _next_certificates(args: TopologyArgs) -> NextCertificates | None:
    """None if the program cannot decrypt its state, as when Pulumi has asked for the passphrase."""
    try:
        known = revealed(outputs_of(own_resources(running_home().state, args.plan.stack), CERTIFICATES_TYPE))
    except ToolkitError:
        return None
    following = renewed(args.certificate_inputs, known)
    return NextCertificates(following["ca"], {node: fingerprint(pem) for node, pem in following["nodes"].items()})


def _primary_to_restore(update: Update, args: TopologyArgs) -> str | None:
    """Plain Pulumi gives the role back only in an update that creates containers; `redis-topologies up` always does."""
    spec = update.plan.spec
    if spec.topology != "replication" or spec.endpoint:
        return None
    has_other_containers = update.replaced or update.moved_from or update.shape_change.is_needed(update.plan)
    return args.published_primary if has_other_containers or is_run_by_a_command() else None
