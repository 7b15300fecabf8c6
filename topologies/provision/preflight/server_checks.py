"""The third step of an update: the checks that ask running or temporary servers, or read the user's files.

Imports are local because they load the Redis client or cryptography, and few updates need those.
"""

import dataclasses

import docker
import pulumi

from topologies.plan.certificates import certified_names
from topologies.plan.nodes import Plan
from topologies.provision.preflight import entry_trial, parameter_trial
from topologies.provision.preflight.existing_nodes import own_containers
from topologies.provision.preflight.imported_nodes import nodes_with_other_storage
from topologies.provision.preflight.survey import Clients
from topologies.provision.preflight.update import PlanRefused, Update, refuse
from topologies.remedies import Remedy, advised
from topologies.stack.consent import has_consent
lazy from topologies.health.observing.interpretation import NotAsWritten
lazy from topologies.operations.converge.standby_links import require_source
lazy from topologies.provision.preflight import stored_data
lazy from topologies.provision.preflight.change_preview import data_refusal, kept_files_refusal, preview_change, unseen_nodes
lazy from topologies.security.ca_folder import ca_folder, read_ca_folder


def check_with_servers(update: Update, clients: Clients) -> Update:
    """Raise a ToolkitError if the update would fail or cost data, and describe a change of the topology.

    Returns the update, whose plan has what a server makes of the parameters and users.
    """
    plan = update.plan
    client = _client_with_passwords(update, clients)
    if plan.spec.tls.is_on:
        _require_valid_authority(plan)
    if plan.spec.standby_of and update.is_new:  # an existing standby must come up even if its source is lost
        require_source(plan.stack, plan.spec)
    _require_own_volumes(update)
    if update.affects_data or update.has_kept_data or update.lowers_memory:
        require_fitting_data(update, clients)
    if update.replaced or parameter_trial.is_due(plan, update.existing):
        update = _after_trial(update, client)
    if update.shape_change.leaving or update.moved_from:
        _require_merged_files(update)
    if update.has_kept_data:
        _require_readable_entries(update, clients)
    if update.shape_change.is_needed(plan):
        _require_safe_shape_change(update, client)
    return update


def _after_trial(update: Update, client: docker.DockerClient) -> Update:
    plan = update.plan
    try:
        interpretation = parameter_trial.try_plan(client, plan)
    except NotAsWritten as refusal:
        raise PlanRefused(plan.stack, refusal.reasons) from None
    return dataclasses.replace(update, plan=plan.interpreted(interpretation))


def _client_with_passwords(update: Update, clients: Clients) -> docker.DockerClient:
    """The client of a host that has containers of the stack, and therefore its configuration volume."""
    containers = own_containers(update.plan, update.existing)
    return clients[containers[0].docker_host if containers else update.hosts[0].docker_host]


def _require_valid_authority(plan: Plan) -> None:
    """Raises InvalidInput when clients would refuse the certificates from the folder of `tls.ca`."""
    if folder := ca_folder(plan.spec):
        for warning in read_ca_folder(folder, certified_names(plan)).warnings:
            pulumi.log.warn(warning)


def _require_own_volumes(update: Update) -> None:
    """Raises PlanRefused when a new container would bring back older files, and no replica has the current data."""
    plan = update.plan
    if plan.spec.replica_count or plan.spec.change.accept_loss or has_consent(plan.stack):
        return
    if names := list(nodes_with_other_storage(update.hosts, plan)):
        reason = f"{', '.join(names)} was re-created without its data volume, so a new container would start with older data"
        save = Remedy.CREATE_BACKUP(plan.stack, when="to save the current data", then="`restore` after the update")
        refuse(plan.stack, advised(reason, save, Remedy.UP_WITH_LOSS(plan.stack, when="to update all the same")))


def require_fitting_data(update: Update, clients: Clients) -> None:
    """Raises PlanRefused when the plan would cost data: in the memory of running nodes, or on the volumes of all others."""
    plan = update.plan
    client = _client_with_passwords(update, clients)
    if refusal := data_refusal(client, update.existing, plan, update.replaced):
        refuse(plan.stack, refusal)
    unseen = unseen_nodes(client, update.existing, plan)
    for host in update.hosts:
        for problem in stored_data.problems(clients[host.docker_host], host, plan, unseen, update.former_maxmemory):
            refuse(plan.stack, problem)  # at the first one, because each takes a temporary server


def _require_merged_files(update: Update) -> None:
    plan = update.plan
    if plan.spec.change.accept_loss or has_consent(plan.stack):
        return
    if refusal := kept_files_refusal(update.existing, plan, update.shape_change, update.moved_from):
        refuse(plan.stack, refusal)


def _require_readable_entries(update: Update, clients: Clients) -> None:
    """Raises PlanRefused when the planned server has a bug that makes some of the stack's data unreadable."""
    plan = update.plan
    for host in update.hosts:
        for problem in entry_trial.problems(clients[host.docker_host], host, plan):
            refuse(plan.stack, problem)  # at the first one, because each takes a snapshot


def _require_safe_shape_change(update: Update, client: docker.DockerClient) -> None:
    plan = update.plan
    change = preview_change(client, update.existing, plan, update.shape_change)
    accepts_loss = plan.spec.change.accept_loss or has_consent(plan.stack)
    if change.losses and not accepts_loss:
        override = advised(Remedy.UP_WITH_LOSS(plan.stack, when="to continue all the same"))
        refuse(plan.stack, *change.problems, *change.losses, override)
    refuse(plan.stack, *change.problems)
    for line in change.losses:
        pulumi.log.warn(f"accepted: {line}")
    pulumi.log.info("\n  ".join((f"stack {plan.stack} changes online:", *change.lines)))
