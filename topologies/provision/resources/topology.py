"""The Pulumi resources of a stack.

All topologies share one component type, so that a stack can change its topology without replacing its nodes. `component.py` has
the classes for programs.
"""

import sys
from collections.abc import Collection, Iterator, Mapping, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Any

import pulumi
import pulumi_docker as docker
from pulumi.dynamic import Resource

from topologies.endpoint.files import endpoint_files
from topologies.plan import outputs
from topologies.plan.certificates import NodeCertificates
from topologies.plan.config_files import files_on_host, stack_files
from topologies.plan.nodes import Plan, PlannedNode
from topologies.providers import (
    BusCertificateProvider,
    CertificatesProvider,
    ClosingProvider,
    ConvergenceProvider,
    CredentialsProvider,
    GateProvider,
    RestorationProvider,
)
from topologies.provision.resources.config_volume import config_files, digest
from topologies.provision.resources.docker_hosts import HostResources, delayed, host_resources, stack_network
from topologies.provision.resources.endpoint import endpoint_containers
from topologies.provision.resources.node_resources import data_volume, node_container
from topologies.provision.resources.own_passwords import announce_grace
from topologies.provision.resources.primary import published_primary
from topologies.provision.resources.topology_args import TopologyArgs
from topologies.provision.resources.transforms import Outcome, Transforms
from topologies.security.acl_rules import user_names
from topologies.security.password_generations import with_server_hashes
from topologies.servers.tls_handshake import fingerprint
from topologies.spec.host_names import LOCAL_HOST
from topologies.stack.program_state import COMPONENT_TYPE
from topologies.stack.stack_config import StackConfig
lazy from topologies.provision.resources.backup_agent import backup_agent
lazy from topologies.provision.resources.backup_agent_files import agent_files, file_server_files
lazy from topologies.provision.resources.file_servers import file_servers
lazy from topologies.provision.resources.monitoring import watch
lazy from topologies.provision.resources.spreaders import announce_update, spreader_files, spreaders

KEPT_FRAMES = 8
"""Enough stack frames for Pulumi's own calls and the line that declares the resource."""


class Credentials(Resource, module="redis", name="Credentials"):
    """Passwords of the stack's users. `logins` holds non-secret password metadata; stacks of earlier releases have none.

    The nodes depend on this resource, so it also rejects a renamed stack, a change of Docker hosts and outdated settings before
    they change. `inputs` are the optional ones of `CredentialsProvider`.
    """

    passwords: pulumi.Output[dict[str, str]]
    logins: pulumi.Output[dict[str, Any] | None]

    def __init__(
        self,
        name: str,
        stack: str,
        users: Sequence[str],
        rotation: Mapping[str, Any],
        inputs: Mapping[str, Any],
        opts: pulumi.ResourceOptions,
    ) -> None:
        props = {
            "stack": stack,
            "users": list(users),
            "rotation": rotation or None,
            "passwords": None,
            "valid": None,
            "logins": None,
        }
        super().__init__(CredentialsProvider(), name, {**props, **{name: value for name, value in inputs.items() if value}}, opts)


class Certificates(Resource, module="redis", name="Certificates"):
    """The certificate authority of the stack, and a certificate for each node."""

    ca: pulumi.Output[str]
    nodes: pulumi.Output[dict[str, str]]

    def __init__(self, name: str, props: dict[str, Any], opts: pulumi.ResourceOptions) -> None:
        super().__init__(
            CertificatesProvider(), name, {**props, "ca": None, "nodes": None, "authority": None, "authorities": None}, opts
        )


class BusCertificate(Resource, module="redis", name="BusCertificate"):
    """The certificate that the nodes of a cluster without `tls` share on their bus."""

    file: pulumi.Output[str]

    def __init__(self, name: str, props: dict[str, Any], opts: pulumi.ResourceOptions) -> None:
        super().__init__(BusCertificateProvider(), name, {**props, "file": None, "valid": None}, opts)


class Convergence(Resource, module="redis", name="Convergence"):
    """The servers as declared: cluster formed, replicas in sync, sentinels watching."""

    version: pulumi.Output[str]

    def __init__(self, name: str, props: dict[str, Any], opts: pulumi.ResourceOptions) -> None:
        super().__init__(ConvergenceProvider(), name, {**props, "version": None}, opts)


class Gate(Resource, module="redis", name="Gate"):
    """Delays the replacement of a node's container until `earlier` ones are done and the stack can do without the node."""

    def __init__(
        self, name: str, node: str, props: dict[str, Any], earlier: Sequence[pulumi.Resource], opts: pulumi.ResourceOptions
    ) -> None:
        super().__init__(GateProvider(), name, {"node": delayed(earlier, node), **props}, opts)


class Closing(Resource, module="redis", name="Closing"):
    """Applications are kept out of a new stack until it has the data of its backup."""

    def __init__(self, name: str, props: dict[str, Any], opts: pulumi.ResourceOptions) -> None:
        super().__init__(ClosingProvider(), name, props, opts)


class Restoration(Resource, module="redis", name="Restoration"):
    """The backup that a new stack starts with."""

    outcome: pulumi.Output[str]

    def __init__(self, name: str, props: dict[str, Any], opts: pulumi.ResourceOptions) -> None:
        super().__init__(RestorationProvider(), name, {**props, "outcome": None}, opts)


@contextmanager
def _short_stack_traces() -> Iterator[None]:
    """Truncate the stack trace that Pulumi stores with each resource. Full traces take up a sixth of the state."""
    before = getattr(sys, "tracebacklimit", None)
    sys.tracebacklimit = KEPT_FRAMES
    try:
        yield
    finally:
        if before is None:
            del sys.tracebacklimit
        else:
            sys.tracebacklimit = before


class Topology(pulumi.ComponentResource):
    """A stack: network, volumes, carrier, nodes, convergence. What uses `connection` or `network` waits until it is ready."""

    inventory: pulumi.Output[dict[str, Any]]
    """Nodes, addresses and settings, without secrets; every command starts from it."""
    credentials: pulumi.Output[dict[str, str]]
    """Passwords by user; a secret."""
    connection: pulumi.Output[dict[str, Any]]
    """What an application needs to connect, `inside` the stack's network and on the Docker `host`; a secret."""
    network: pulumi.Output[str]
    """Name of the stack's Docker network, which containers of applications join."""

    @_short_stack_traces()
    def __init__(self, name: str, args: TopologyArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        self._transforms = Transforms(self, args)
        with self._transforms.declaring(opts or pulumi.ResourceOptions()) as own_opts:
            super().__init__(COMPONENT_TYPE, name, None, own_opts)
            self._declare_children(args)

    def _declare_children(self, args: TopologyArgs) -> None:
        plan = args.plan
        base = _foundation(args, self._transforms.outcome, self)
        containers = _nodes(args, base, self)
        endpoints = endpoint_containers(plan, base.hosts, base.network, base.configurations, self)
        convergence = _convergence(args, base, [*containers, *endpoints], self)
        _back_up(args, base, convergence, self)
        _spread(args, base, convergence, self)
        primary = published_primary(plan, base.stack, containers, convergence, self)
        passwords = base.credentials.passwords
        found = pulumi.Output.all(convergence.version, base.ca, base.fingerprints, base.credentials.logins, primary)
        self.inventory = _with_transformed(
            found.apply(lambda known: outputs.inventory(plan, args.image_id, *known)), base.transforms
        )
        last = _restoration(plan, self.inventory, passwords, convergence, self) or convergence
        if plan.spec.monitoring is not None:
            watch(plan, args.receivers or plan.spec.monitoring, base.hosts, self.inventory, passwords, convergence, self)
        self.credentials = pulumi.Output.secret(passwords)
        # A URN is known in previews, too, so a change of the stack does not look like a change of what uses it.
        # After a failure it raises, and Pulumi keeps the stack's previous outputs.
        self.network = last.urn.apply(lambda _urn: delayed([last], plan.network))
        ready = pulumi.Output.all(passwords, base.ca, primary, self.network)
        self.connection = pulumi.Output.secret(ready.apply(lambda known: outputs.connection(plan, *known[:3])))
        self.register_outputs({"inventory": self.inventory, "credentials": self.credentials, "connection": self.connection})


@dataclass(frozen=True)
class _Foundation:
    """The resources and values that must exist before any container starts.

    `configurations` copy `files` to each Docker host. `declared` is the inventory without what only running servers can tell.
    `stack` is a secret with that and the passwords, as gates need it.
    """

    credentials: Credentials
    hosts: Mapping[str, HostResources]
    network: docker.Network
    ca: pulumi.Output[str]
    fingerprints: pulumi.Output[dict[str, str]]
    files: pulumi.Output[dict[str, str]]
    agent_files: pulumi.Output[dict[str, str]]
    configurations: Sequence[pulumi.Resource]
    declared: pulumi.Output[dict[str, Any]]
    stack: pulumi.Output[dict[str, Any]]
    transforms: pulumi.Output[Outcome]


def _foundation(args: TopologyArgs, transforms: pulumi.Output[Outcome], parent: pulumi.Resource) -> _Foundation:
    plan = args.plan
    credentials = _credentials(args, parent)
    passwords, logins = credentials.passwords, credentials.logins
    hosts = host_resources(plan, args.hosts, credentials, parent)
    network = stack_network(plan, args.hosts, credentials, parent)
    ca, certificates = _certificates(args, parent)
    # Fingerprints are public, although derived from a secret.
    shown = pulumi.Output.unsecret(certificates.apply(lambda known: {node: fingerprint(pem) for node, pem in known.items()}))
    files = pulumi.Output.all(passwords, ca, certificates, logins, _bus_certificate(args, parent)).apply(
        lambda known: (
            stack_files(plan, known[0], NodeCertificates(known[1], known[2], known[4]), with_server_hashes(known[3], known[0]))
            | endpoint_files(plan)
        )
    )
    of_agent, beside_nodes = _agent_files(plan, passwords, ca)
    declared = pulumi.Output.all(ca, shown, logins).apply(lambda known: outputs.inventory(plan, "", "", *known))
    declared = _with_transformed(declared, transforms)
    of_spreaders = declared.apply(partial(_spreader_files, plan))
    all_files = pulumi.Output.all(files, beside_nodes, of_spreaders).apply(lambda known: known[0] | known[1] | known[2])
    # The carrier's labels record this update's target for the next one, so a refused update must not replace it.
    guards = [credentials] if args.replacement_order else []
    stored = {next(iter(hosts)): declared}  # one copy in the state is enough
    configurations = [
        config_files(plan, name, host, all_files.apply(partial(files_on_host, plan, name)), parent, guards, stored.get(name))
        for name, host in hosts.items()
    ]
    # Once for all gates: `Output.all` makes an output of every single value in it.
    stack = pulumi.Output.all(inventory=declared, credentials=passwords, surge=_surge(plan), image=plan.image)
    return _Foundation(
        credentials, hosts, network, ca, shown, files, of_agent, configurations, declared, pulumi.Output.secret(stack), transforms
    )


def _with_transformed(
    inventory: pulumi.Output[dict[str, Any]], transforms: pulumi.Output[Outcome]
) -> pulumi.Output[dict[str, Any]]:
    """Add the field `transformed`, so that what a transform sets does not count as drift."""

    def add(outcome: Outcome) -> pulumi.Output[dict[str, Any]]:
        return inventory.apply(lambda known: {**known, "transformed": list(outcome.inputs)}) if outcome.inputs else inventory

    return transforms.apply(add)


def _surge(plan: Plan) -> list[dict[str, Any]]:
    return [outputs.entry(node) for node in plan.surge]


def _nodes(args: TopologyArgs, base: _Foundation, parent: pulumi.Resource) -> list[docker.Container]:
    """Volume, gate and container of each node. Missing nodes start first, all at once; existing ones follow one by one."""
    plan, hosts = args.plan, base.hosts
    positions = {container: position for position, container in enumerate(args.replacement_order, start=1)}
    reachable = [node for node in plan.replacement_order if node.docker_host in hosts]
    nodes = sorted(reachable, key=lambda node: positions.get(node.container, 0))
    volumes = {node.name: data_volume(plan, node, parent, hosts[node.docker_host].provider) for node in nodes}
    before_nodes = [*base.configurations, *_closing(args, volumes, parent)]
    at_gates = base.transforms.apply(lambda outcome: _at_gates(args, nodes, base.stack, outcome.outdated))
    created: dict[str, docker.Container] = {}
    missing: list[docker.Container] = []
    previous: list[docker.Container] = []
    for node in nodes:
        exists = node.container in positions
        gate = Gate(
            plan.resource_name(f"{node.name}-gate"),
            node.name,
            {"container": node.container, **_inputs_of(node, at_gates)},
            # A gate may start temporary replicas, which need their files.
            [*base.configurations, *missing, *previous] if exists else [],
            pulumi.ResourceOptions(parent=parent, depends_on=[base.credentials]),
        )
        created[node.name] = node_container(
            plan,
            node,
            host=hosts[node.docker_host],
            network=base.network,
            volume=volumes[node.name],
            depends_on=[*before_nodes, gate],
            parent=parent,
            keeps_memory_limit=args.keeps_memory_limit(node),
        )
        if exists:
            previous = [created[node.name]]
        else:
            missing.append(created[node.name])
    # Always in the same order: the convergence runs again when this list changes.
    return [created[node.name] for node in reachable]


def _convergence(
    args: TopologyArgs, base: _Foundation, containers: Sequence[docker.Container], parent: pulumi.Resource
) -> Convergence:
    props: dict[str, Any] = {
        "inventory": base.declared,
        "credentials": pulumi.Output.secret(base.credentials.passwords),
        "revisions": {"containers": [container.id for container in containers], "files": base.files.apply(digest)},
        # Leaving nodes are no resources any more. Pulumi deletes them last, after the convergence has emptied them.
        "standing": {
            "leaving": [node.model_dump() for node in args.leaving],
            "shards": args.former_shards,
            "surge": _surge(args.plan),
            **args.absence,
            **({"was_down": True} if args.was_down else {}),
            **({"published": args.published_primary} if args.published_primary else {}),
        },
        **({"pulumi_stack": args.pulumi_stack} if args.pulumi_stack else {}),
    }
    # The program lists the fields that change. These inputs repeat them in hundreds of lines.
    opts = pulumi.ResourceOptions(parent=parent, depends_on=list(containers), hide_diffs=list(props))
    return Convergence(args.plan.resource_name("convergence"), props, opts)


def _restoration(
    plan: Plan,
    inventory: pulumi.Output[dict[str, Any]],
    passwords: pulumi.Output[dict[str, str]],
    convergence: pulumi.Resource,
    parent: pulumi.Resource,
) -> Restoration | None:
    source = plan.spec.restore_from
    if source is None:
        return None
    props: dict[str, Any] = {
        "inventory": inventory,
        "credentials": pulumi.Output.secret(passwords),
        "source": source.model_dump(mode="json"),
    }
    return Restoration(plan.resource_name("restoration"), props, pulumi.ResourceOptions(parent=parent, depends_on=[convergence]))


def _credentials(args: TopologyArgs, parent: pulumi.Resource) -> Credentials:
    plan = args.plan
    credentials = Credentials(
        plan.resource_name("credentials"),
        plan.stack,
        user_names(plan.spec),
        args.rotations.for_passwords,
        {
            "docker_hosts": {node.name: node.docker_host for node in plan.nodes} if plan.spec.hosts else {},
            "agent_engine": dict(args.agent_machine),
            "settings": args.settings and args.settings.model_dump_json(),
            "spec": args.generation and plan.spec.model_dump_json(),
            "generation": args.generation,
            "kept": args.kept("passwords", "valid", "logins"),
            **args.passwords,
        },
        pulumi.ResourceOptions(parent=parent, additional_secret_outputs=["passwords", "valid"], hide_diffs=["spec", "settings"]),
    )
    credentials.logins.apply(partial(announce_grace, plan.stack))
    if (settings := args.settings) and not pulumi.runtime.is_dry_run():
        # Once this resource exists, the state has the settings.
        credentials.id.apply(lambda _id: StackConfig(plan.stack, Path.cwd()).note_base(settings.values))
    return credentials


def _at_gates(
    args: TopologyArgs, nodes: Sequence[PlannedNode], stack: pulumi.Output[dict[str, Any]], transformed: Collection[str]
) -> dict[str, dict[str, Any]]:
    """The inputs of each node's gate, see `GateProvider`. All gates see the same stack, unless hosts or ports change."""
    inputs: dict[str, dict[str, Any]] = {}
    first_due: str | None = None
    for number, node in enumerate(nodes, start=1):
        is_due = args.is_replaced(node) or args.plan.resource_name(node.name) in transformed
        inputs[node.name] = {"is_due": is_due}
        if not is_due:
            continue
        if first_due is None or args.current_addresses:
            inputs[node.name]["stack"] = stack.apply(partial(args.at_gate, node, nodes[number:]))
            first_due = node.container
        else:
            inputs[node.name]["stack_of"] = first_due
    return inputs


def _inputs_of(node: PlannedNode, at_gates: pulumi.Output[dict[str, dict[str, Any]]]) -> dict[str, pulumi.Output[Any]]:
    """Pulumi omits an input whose value is None."""

    def input_named(name: str) -> pulumi.Output[Any]:
        return at_gates.apply(lambda gates: gates[node.name].get(name))

    return {name: input_named(name) for name in ("is_due", "stack", "stack_of")}


def _closing(args: TopologyArgs, volumes: Mapping[str, docker.Volume], parent: pulumi.Resource) -> list[pulumi.Resource]:
    """Declare the resource that locks applications out of a new stack with `restore_from`."""
    plan = args.plan
    source = plan.spec.restore_from
    if source is None:
        return []
    inputs: dict[str, Any] = {
        "volumes": [] if args.replacement_order else [volumes[node.name].name for node in plan.data_nodes],
        "image": args.image_id,
        "source": source.model_dump(mode="json"),
    }
    if plan.spec.hosts:
        inputs["engines"] = {node.volume: plan.spec.hosts[node.docker_host].docker for node in plan.data_nodes}
    return [Closing(plan.resource_name("closing"), inputs, pulumi.ResourceOptions(parent=parent))]


def _back_up(args: TopologyArgs, base: _Foundation, convergence: pulumi.Resource, parent: pulumi.Resource) -> None:
    """Start the backup agent, if the spec needs one."""
    plan = args.plan
    if not plan.spec.backup.needs_agent:
        return
    # An agent that archives reads the nodes' volumes, and starts when the servers write their files as declared.
    after = [*base.configurations, convergence] if plan.spec.backup.point_in_time else base.configurations
    host = args.agent_host or args.hosts[LOCAL_HOST]
    backup_agent(
        plan, host=host, network=base.network, files=base.agent_files, after=after, guard=base.credentials, parent=parent
    )
    if plan.file_server_port:
        file_servers(plan, base.hosts, after, parent)


def _spread(args: TopologyArgs, base: _Foundation, convergence: pulumi.Resource, parent: pulumi.Resource) -> None:
    """Start the spreaders, if the spec has them."""
    if not args.plan.spec.has_spreaders:
        return
    if args.replacement_order and not pulumi.runtime.is_dry_run():
        base.stack.apply(announce_update)
    spreaders(args.plan, base.hosts, base.network, convergence, parent)


def _spreader_files(plan: Plan, inventory: Mapping[str, Any]) -> dict[str, str]:
    if not plan.spec.has_spreaders:
        return {}
    return spreader_files(inventory)


def _certificates(args: TopologyArgs, parent: pulumi.Resource) -> tuple[pulumi.Output[str], pulumi.Output[dict[str, str]]]:
    """The trusted certificates, and each node's own with its private key; nothing without TLS."""
    plan = args.plan
    if not plan.spec.tls.is_on:
        return pulumi.Output.from_input(""), pulumi.Output.from_input({})
    kept = args.kept("authority", "authorities")
    issued = Certificates(
        plan.resource_name("certificates"),
        {**args.certificate_inputs, **({"kept": kept} if kept else {})},
        pulumi.ResourceOptions(parent=parent, additional_secret_outputs=["nodes", "authority", "authorities"]),
    )
    return issued.ca, issued.nodes


def _bus_certificate(args: TopologyArgs, parent: pulumi.Resource) -> pulumi.Output[str]:
    """Its file; empty if the stack has none."""
    if not args.plan.spec.has_bus_certificate:
        return pulumi.Output.from_input("")
    opts = pulumi.ResourceOptions(parent=parent, additional_secret_outputs=["file", "valid"])
    props = {"stack": args.plan.stack, "rotation": args.rotations.for_certificates.get("ca")}
    return BusCertificate(args.plan.resource_name("bus-certificate"), props, opts).file


def _agent_files(
    plan: Plan, passwords: pulumi.Output[dict[str, str]], ca: pulumi.Output[str]
) -> tuple[pulumi.Output[dict[str, str]], pulumi.Output[dict[str, str]]]:
    """The files of the backup agent, and what backups need beside the nodes. Without `hosts` the agent itself is there."""
    nothing: pulumi.Output[dict[str, str]] = pulumi.Output.from_input({})
    if not plan.spec.backup.needs_agent:
        return nothing, nothing
    files: pulumi.Output[dict[str, str]] = pulumi.Output.all(passwords, ca).apply(lambda known: agent_files(plan, *known))
    if not plan.spec.hosts:
        return files, files
    return files, passwords.apply(file_server_files) if plan.file_server_port else nothing
