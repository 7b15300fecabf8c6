"""The Pulumi program: configuration -> spec -> plan -> checks against the Docker hosts -> resources -> outputs."""

import asyncio
import atexit
import dataclasses
import gc
import os
from collections.abc import Collection, Mapping
from functools import partial
from typing import Any

import pulumi

from topologies.backup.lasting_volumes import agent_volumes, create_volumes
from topologies.docker.engine.agent_engine import this_engine
from topologies.docker.engine.docker_cli import require_no_other_context
from topologies.docker.engine.docker_client import address_of, clients_of
from topologies.docker.engine.docker_context import is_same_address
from topologies.docker.network.direct_addresses import require_route_from_container
from topologies.docker.volumes.data_volumes import create_data_volume
from topologies.docker.volumes.host_folders import require_shared_folder
from topologies.errors import InvalidInput, Unreachable
from topologies.plan.memory import too_much_for
from topologies.plan.nodes import CLIENT_IMAGE, Plan
from topologies.plan.shape import shape
from topologies.provision.directions import directions
from topologies.provision.preflight.existing_nodes import present_endpoints
from topologies.provision.preflight.imported_nodes import RecordedObjects, unknown_containers
from topologies.provision.preflight.open_containers import with_open_containers
from topologies.provision.preflight.server_checks import check_with_servers, require_fitting_data
from topologies.provision.preflight.survey import Clients, Instance, read_hosts, survey
from topologies.provision.preflight.update import Update, refusals, refuse
from topologies.provision.pulumi_errors import as_pulumi_errors
from topologies.provision.resources.as_deployed import receivers_as_deployed, spec_as_deployed
from topologies.provision.resources.continuity import begin_generation, with_continuity
from topologies.provision.resources.own_passwords import own_password_inputs
from topologies.provision.resources.owner import lasting_owner
from topologies.provision.resources.provider_engine import bind_to_engine, warn_about_proxy
from topologies.provision.resources.running_program import deployed_resources, running_home, running_settings
from topologies.provision.resources.stack_images import with_images
from topologies.provision.resources.topology import Topology
from topologies.provision.resources.topology_args import TopologyArgs
from topologies.remedies import Remedy, advised
from topologies.security import rotation_phases
from topologies.spec.changed_fields import changed_fields
from topologies.spec.checks import check
from topologies.spec.fields.stack import Spec
from topologies.spec.host_names import LOCAL_HOST
from topologies.spec.overrides import describe_overrides
from topologies.spec.problems import STRICT
from topologies.spec.spec_files import read_spec
from topologies.stack.absent_hosts import absent_hosts, name_of
from topologies.stack.deployed_spec import deployed_spec
from topologies.stack.inventory import Inventory
from topologies.stack.kept import CONVERGENCE_TYPE, stack_of
from topologies.stack.lock import UPDATE, Locks
from topologies.stack.other_state import of_former_name
from topologies.stack.pulumi_cli.failure_log import is_run_by_a_command
from topologies.stack.pulumi_cli.virtualenv import require_virtualenv
from topologies.stack.spec_project import PREVIEW_VARIABLE, SpecProject, overrides_in
from topologies.stack.stack_config import OWNER_KEY, PROJECT
from topologies.util.byte_sizes import format_bytes
lazy from topologies.monitoring.receiver_check import require_valid_receivers
lazy from topologies.provision.forecast.announce import announce_forecast


def run() -> None:
    """Register the stack."""
    gc.disable()  # the process is short-lived
    atexit.register(gc.freeze)  # skips the collection at exit, for which Pulumi would wait
    stack, settings = pulumi.get_stack(), running_settings(pulumi.get_project())
    with as_pulumi_errors():
        args = with_continuity(prepare(stack, settings), settings)
    topology = Topology(stack, args)
    pulumi.export("inventory", topology.inventory)
    pulumi.export("credentials", topology.credentials)
    pulumi.export("connection", topology.connection)
    if not (pulumi.runtime.is_dry_run() or is_run_by_a_command()):
        # `connection` resolves only after the servers have been found as declared.
        pulumi.Output.all(topology.inventory, topology.connection).apply(lambda known: _show_directions(*known))
    pulumi.run(_begin_registrations)


def _show_directions(inventory: Mapping[str, Any], connection: Mapping[str, Any]) -> None:
    pulumi.log.info(directions(Inventory.model_validate(inventory), connection))


async def _begin_registrations() -> None:
    """Yield to the event loop, so that all registrations start before the program ends and Pulumi awaits them in turn.

    Otherwise it rescans all pending values whenever one resolves: ten seconds of CPU time with a hundred nodes.
    """
    await asyncio.sleep(0)


def prepare(stack: str, settings: dict[str, str]) -> TopologyArgs:
    """The plan of a stack by its configuration, and what exists of it; raises ToolkitError like `prepare_spec`."""
    deployed = spec_as_deployed(stack)
    spec = deployed or _declared_spec(stack, settings)
    passwords = own_password_inputs(stack, spec)
    with lasting_owner(stack, stack, settings.get(OWNER_KEY)) as owner:
        instance = Instance(stack, owner, resources=deployed_resources())
        args = prepare_spec(spec, instance, is_deployed=deployed is not None)
    return dataclasses.replace(args, passwords=passwords)


def _declared_spec(name: str, settings: Mapping[str, str]) -> Spec:
    """The spec of the stack's file with its overrides, which are announced."""
    stack = SpecProject(running_home().workspace.folder).stack(name)
    spec = stack.spec_by(settings)
    if overrides := overrides_in(settings):
        pulumi.log.info(describe_overrides(name, overrides, read_spec(stack.spec_file(settings))))
    return spec


def prepare_spec(spec: Spec, instance: Instance, is_deployed: bool = False) -> TopologyArgs:
    """Do all that comes before the resources: provide the images, plan the stack, check the plan, and prepare its folders.

    Raises ToolkitError when the plan cannot be carried out. A spec that `is_deployed` has passed the checks of specs already.
    """
    stack = instance.stack
    _require_same_name(instance)
    _announce_changed_fields(spec, instance)
    require_virtualenv(running_home().workspace.folder)
    Locks(stack, running_home()).require_no_rival(UPDATE)
    clients = _connect_to_hosts(stack, spec)
    bind_to_engine(spec, stack, instance.owner)
    rotations = rotation_phases.parse(running_settings(PROJECT).get(rotation_phases.config_key(stack)), stack)
    generation = begin_generation(stack, instance.owner, clients.values(), spec.model_dump_json() + rotations.model_dump_json())

    spec, hosts = with_images(spec, stack, clients, read_hosts(spec, instance, clients), pulumi.log.info)
    if not is_deployed:
        _check_spec(spec, stack, memory_bytes=sum(host.memory_bytes for host in hosts))
    update = with_open_containers(survey(spec, instance, clients, hosts), clients, is_deployed)
    pulumi.log.info(f"stack {stack}: {shape(spec)}; at most {format_bytes(update.plan.memory_total_bytes)} of memory")

    refuse(stack, *refusals(update))
    _check_unknown_containers(update, instance.recorded)
    _check_retained_nodes(update, instance.recorded)
    if not (spec.network.publish or spec.hosts):
        require_route_from_container(stack, update.plan.subnet)
    update = check_with_servers(update, clients)
    _announce_open_and_moving(update)
    _prepare_folders(update.plan, clients, is_deployed)

    receivers = receivers_as_deployed(stack) if is_deployed and spec.monitoring else None
    return dataclasses.replace(
        topology_args(update),
        generation=generation,
        rotations=rotations,
        receivers=receivers,
        deployed=instance.resources,
        check_replacement=partial(_check_replacement, update, instance, clients),
        announce=partial(_announce, update, clients),
    )


def _check_replacement(update: Update, instance: Instance, clients: Clients, containers: Collection[str]) -> None:
    """Repeat the checks that depend on which nodes are replaced, after a transform has added `containers` to those."""
    update = update.also_replacing(containers)
    refuse(instance.stack, *refusals(update))
    _check_unknown_containers(update, instance.recorded)
    _check_retained_nodes(update, instance.recorded)
    require_fitting_data(update, clients)


def _announce(update: Update, clients: Clients, args: TopologyArgs, transformed: Collection[str]) -> None:
    """A preview always asks the servers. An update that has no known reason to stop a node saves that time."""
    if update.has_data_nodes and (pulumi.runtime.is_dry_run() or update.affects_data or transformed):
        announce_forecast(update, clients, args, transformed)


def topology_args(update: Update) -> TopologyArgs:
    change = update.shape_change
    return TopologyArgs(
        plan=update.plan,
        hosts={host.docker_host: host for host in update.hosts},
        absent_hosts=update.absent_hosts,
        agent_host=update.agent_host,
        agent_machine=this_engine() if update.agent_host else {},
        replacement_order=update.replacement_order,
        current_addresses=present_endpoints(update.plan, update.existing),
        leaving=(*change.leaving, *change.temporary),
        former_shards=change.shards,
        lowers_memory=update.lowers_memory,
        has_volumes=update.has_volumes,
        has_kept_data=update.has_kept_data,
    )


def _require_same_name(instance: Instance) -> None:
    """Raises InvalidInput after `pulumi stack rename`. The check of the credentials would come after a new network is created."""
    for resource in instance.resources:
        is_own = resource["type"] == CONVERGENCE_TYPE and name_of(resource) == f"{instance.resource_prefix}convergence"
        if is_own and (before := stack_of(resource)) != instance.stack:
            raise InvalidInput(of_former_name(str(before), instance.stack))


def _connect_to_hosts(stack: str, spec: Spec) -> Clients:
    """Raises Unreachable when a Docker host does not answer that is not known to be absent."""
    warn_about_proxy(spec)
    require_no_other_context([host.docker for host in spec.hosts.values()] or [LOCAL_HOST])
    if not spec.hosts:
        require_this_engine(pulumi.Config("docker").get("host"), "the setting docker:host of this Pulumi stack")
    absent = absent_hosts()
    try:
        return clients_of({name: host for name, host in spec.hosts.items() if name not in absent})
    except Unreachable as error:
        if not spec.hosts:
            raise
        raise Unreachable(error, Remedy.UP(stack, when="to change the other hosts meanwhile")) from None


def _check_spec(spec: Spec, stack: str, memory_bytes: int) -> None:
    """Log warnings; raises InvalidInput for a spec that cannot work, and with STRICT for one that has warnings."""
    findings = check(spec, stack)
    findings.raise_if_invalid(f"the spec of stack {stack}")
    if findings.warnings and os.environ.get(STRICT):
        raise InvalidInput(f"{STRICT} is set, and stack {stack} has warnings:", tuple(map(str, findings.warnings)))
    for warning in (*findings.warnings, *too_much_for(memory_bytes, spec)):
        pulumi.log.warn(str(warning))
    if spec.monitoring and spec.monitoring.alertmanager:
        require_valid_receivers(stack, spec.monitoring.alertmanager)


def _check_unknown_containers(update: Update, recorded: RecordedObjects) -> None:
    """Warn of containers that Pulumi's state lacks. Raises PlanRefused if the update would have to create or remove one.

    Our own `up` has imported them before the program runs, and its dry run says so itself.
    """
    unknown = list(unknown_containers(update.hosts, recorded))
    if not unknown or PREVIEW_VARIABLE in os.environ:
        return
    stack = update.plan.stack
    message = advised(
        f"Pulumi's state lacks the running containers {', '.join(unknown)}, as it does after another tool has re-created them",
        Remedy.UP(stack, when="to import them without a restart"),
    )
    if update.replaced or update.moved_from or update.shape_change.leaving or not recorded.names.issuperset(unknown):
        refuse(stack, message)
    pulumi.log.warn(str(message))


def _check_retained_nodes(update: Update, recorded: RecordedObjects) -> None:
    """Raises PlanRefused if Pulumi would leave a container that must go. It obeys the option in its state, not the new one."""
    removed = update.replaced.union(node.container for node in update.shape_change.leaving)
    if retained := sorted(removed & recorded.retained):
        stack = update.plan.stack
        reason = f"Pulumi's state has the option retain_on_delete for {', '.join(retained)}, and would not remove the container"
        refuse(stack, advised(reason, Remedy.UP(stack, when="to clear it", first="undo your change", then="make it again")))


def require_this_engine(address: str | None, source: str) -> None:
    """Raise InvalidInput if `address` is not the Docker engine that the plan is checked against."""
    if address and not is_same_address(address, address_of()):
        raise InvalidInput(
            f"{source} is {address}, but this environment uses the Docker engine at {address_of()}; set DOCKER_HOST={address}, "
            "which commands on the stack need, too"
        )


def _announce_changed_fields(spec: Spec, instance: Instance) -> None:
    resources = [resource for resource in instance.resources if "parent" in resource]  # an inline program knows no parents
    deployed = deployed_spec({"deployment": {"resources": resources}}, instance.stack)
    for change in changed_fields(deployed, spec) if deployed else ():
        pulumi.log.info(f"~ {change.path}: {change.old} => {change.new} (stack {instance.stack})")


def _announce_open_and_moving(update: Update) -> None:
    plan = update.plan
    if plan.left_open:
        reason = f"other machines can still connect to {', '.join(plan.left_open)}"
        pulumi.log.warn(str(advised(reason, Remedy.STATUS(plan.stack, when="to see what helps"))))
    for name, host in update.moved_from.items():
        pulumi.log.info(f"{name} moves from host {host} to {plan.host_of(name)} when all others are in sync")
    if temporary := update.shape_change.temporary:
        listed = ", ".join(node.name for node in temporary)
        pulumi.log.info(f"{listed} are temporary replicas of an interrupted replacement; they are removed at the end")


def _prepare_folders(plan: Plan, clients: Clients, is_deployed: bool) -> None:
    """Prepare the place of the backups, and create the volumes in the data's folder. Pulumi takes those over like kept ones."""
    spec = plan.spec
    if spec.backup.is_folder and spec.backup.needs_agent and not is_deployed:
        require_shared_folder(spec.backup.repository, "backup.repository", CLIENT_IMAGE)
    if spec.backup.needs_agent and not pulumi.runtime.is_dry_run():
        create_volumes(plan.stack, *agent_volumes(plan.stack, spec.backup))
    if spec.data.folder and not pulumi.runtime.is_dry_run():
        for host, client in clients.items():
            for node in plan.on_host(host).data_nodes:
                create_data_volume(client, node.volume, node.labels, spec.data.folder, plan.image)
