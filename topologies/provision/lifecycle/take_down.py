"""Takes stacks down: repairs after an interrupted run, then `pulumi destroy`. Data volumes stay unless they are given up."""

from collections.abc import Mapping, Sequence
from dataclasses import replace
from itertools import product
from typing import Any, Literal

from docker.errors import APIError, NotFound

from topologies.docker.containers.forwarders import find_forwarders, has_config_volume
from topologies.docker.containers.node_containers import Containers
from topologies.docker.engine.docker_client import is_without_engine
from topologies.docker.engine.engine_affinity import forget_engine
from topologies.docker.network.remove_network import NetworkInUse, remove_network
from topologies.docker.state.state_guard import require_current_state
from topologies.docker.volumes.data_volumes import delete_volume
from topologies.errors import CheckFailed, ExitCode, ToolkitError, Unreachable, UsageError
from topologies.health.observing.observation import Observation, observe_fleet
from topologies.health.observing.shards import live_shards
from topologies.migration.release import give_up, require_complete_source
from topologies.operations.converge.data_files import may_hide_changes, save_changes
from topologies.operations.converge.restart_order import accepts_loss, data_in_memory_only, newer_replicas
from topologies.operations.converge.temporary_replicas import temporary_primaries
from topologies.provision.lifecycle.confirmation import confirm, describe, has_yes
from topologies.provision.lifecycle.deployment import Deployment, locked
from topologies.provision.lifecycle.other_owners import namesakes
from topologies.provision.lifecycle.recovery import (
    Engines,
    finish_interrupted,
    remove_helpers,
    volumes_of,
)
from topologies.provision.lifecycle.unknown_objects import (
    StackObject,
    import_unknown,
    labels_of,
    objects_of,
    remove_leftovers,
    require_files,
)
from topologies.provision.lifecycle.unlabelled_volumes import require_none_left, unlabelled_volumes
from topologies.remedies import Advice, Message, Remedy, advised, joined
from topologies.servers.node_connections import Fleet
from topologies.stack import kept
from topologies.stack.deployed_spec import deployed_spec
from topologies.stack.program_state import CREDENTIALS_TYPE
from topologies.stack.pulumi_cli.failures import NoStack
from topologies.stack.stack import Stack
from topologies.stack.state_resources import own_resources

Data = Literal["keep", "delete"]
NETWORK_TYPE = "docker:index/network:Network"
CONFIG_VOLUME_END = "-config"
PREVIEW_ONLY = "--preview-only"
LEAVE_NOTHING = ("pulumi:providers:", CREDENTIALS_TYPE)
"""Types of resources that exist in the state alone."""


def take_down(deployment: Deployment, data: Data, options: Sequence[str] = (), dry_run: bool = False) -> int:
    """Run `pulumi destroy` with `options` on the user's terminal; returns one of our exit codes.

    Raises Busy while another process changes a stack, NotOurs if it belongs to another Pulumi state, UsageError if data
    that is to be kept would be lost, and CheckFailed if data that is to be deleted is left.
    """
    is_preview = dry_run or PREVIEW_ONLY in options
    stacks = deployment.stacks_to_destroy()
    with locked(stacks):
        is_known = deployment.is_in_backend()
        for stack in stacks if is_known else ():
            require_current_state(stack)
            for line in stack.take_over_settings():
                _report(line)
            _require_unprotected(stack)
        engines = deployment.engines_to_destroy(is_known)
        for stack in stacks:
            _require_no_forwarder(engines, stack.name)
        _confirm(stacks, engines, data, is_preview or has_yes(options), dry_run)
        if dry_run:
            return ExitCode.OK
        code: int = ExitCode.OK
        if is_known:
            code = _destroy(deployment, stacks, engines, data, options)
        elif not is_preview:
            _remove_without_state(stacks, engines, data)
        if code != ExitCode.OK or is_preview:
            return code
        for stack in stacks:
            _handle_volumes(engines, stack, data, deployment.advice(Remedy.DELETE_DATA))
        if data == "delete":
            require_none_left(engines, [stack.name for stack in stacks])
            if not stacks:
                _report("no data volume of this program was found")
    return ExitCode.OK


def _require_unprotected(stack: Stack) -> None:
    if any(resource.get("protect") for resource in own_resources(stack.home.export(), stack.name)):
        raise UsageError(
            f"stack {stack} is protected, so nothing was changed",
            Remedy.UP(stack, when="to lift the protection", first="remove `protect=True` from your program, if it has that"),
        )


def _require_no_forwarder(engines: Engines, stack: str) -> None:
    """Raise UsageError if a Compose project mounts the stack's configuration volume, which Docker would refuse to remove."""
    forwarders = [forwarder for client in engines for forwarder in find_forwarders(client, stack)]
    if names := [forwarder["Name"].lstrip("/") for forwarder in forwarders if has_config_volume(forwarder)]:
        raise UsageError(
            f"a Compose project uses stack {stack} through {', '.join(names)}. Nothing was changed",
            Remedy.DOCKER(None, "rm", "--force", *names, when="unless you use `docker compose down` for that", then="this again"),
        )


def _destroy(deployment: Deployment, stacks: Sequence[Stack], engines: Engines, data: Data, options: Sequence[str]) -> int:
    """Check every stack, and only then remove anything."""
    delete = deployment.advice(Remedy.DELETE_DATA)
    is_certain = finish_interrupted(stacks)
    for stack in stacks:
        remove_helpers(engines, stack)
        require_complete_source(stack.name)
        if data == "keep":
            _require_files(stack, delete)
    before = _data_volumes(engines, stacks)
    if data == "keep":
        kept.keep(deployment.home)  # the destroy does that too, but not for a state of an earlier release
    for stack in () if PREVIEW_ONLY in options else stacks:
        _remove(stack, import_unknown(engines, stack).leftovers, data, is_certain)
    again = delete if data == "delete" else deployment.advice(Remedy.DOWN)
    try:
        code = deployment.destroy(_destroy_arguments(options), _report, again)
    except ToolkitError:
        if not _is_down_but_for_networks(deployment.home.export(), engines, stacks):
            raise
        code = ExitCode.OK
    if code == ExitCode.INTERRUPTED:
        _report(f"interrupted; `{again.command()}` continues from here")
    elif data == "keep" and (gone := before - _data_volumes(engines, stacks)):
        _report(f"deleted the volumes {', '.join(sorted(gone))}, because data.on_destroy is delete")
    return code


def _data_volumes(engines: Engines, stacks: Sequence[Stack]) -> set[str]:
    return {name for stack in stacks for name in volumes_of(engines, stack) if not name.endswith(CONFIG_VOLUME_END)}


def _remove_without_state(stacks: Sequence[Stack], engines: Engines, data: Data) -> None:
    """A stack that was removed from the backend alone has left its containers and network."""
    for stack in stacks:
        if data == "delete":
            require_complete_source(stack.name)
        _report(f"the backend has no stack {stack}")
        _remove(stack, objects_of(engines, stack), data, is_certain=True)


def _remove(stack: Stack, leftovers: Sequence[StackObject], data: Data, is_certain: bool) -> None:
    """Remove what Pulumi does not know, and would therefore leave running."""
    if data == "keep":
        require_files(stack, leftovers)
    remove_leftovers(stack, leftovers, is_certain)


def _confirm(stacks: Sequence[Stack], engines: Engines, data: Data, yes: bool, dry_run: bool) -> None:
    """Name the stacks whose data is deleted, and ask at a terminal. A dry run names the other stacks, too."""
    present = [stack for stack in stacks if volumes_of(engines, stack)]
    losing = [stack for stack in present if data == "delete" or _deletes_on_destroy(stack)]
    if dry_run:
        for stack in present:
            _report(f"would remove the containers and {'delete' if stack in losing else 'keep'} the data of {describe(stack)}")
        _report("this was a dry run, so nothing was changed")
    elif losing:
        confirm("\n".join(f"down: this deletes the data of {describe(stack)}" for stack in losing), "Delete it?", yes)


def _deletes_on_destroy(stack: Stack) -> bool:
    try:
        deployed = deployed_spec(stack.home.export(), stack.name)
    except NoStack:
        return False
    return deployed is not None and deployed.data.on_destroy == "delete"


def _destroy_arguments(options: Sequence[str]) -> list[str]:
    """We have asked the user already. Pulumi refuses `--yes` for a mere preview."""
    if PREVIEW_ONLY in options:
        return ["destroy", *(option for option in options if not has_yes([option]))]
    return ["destroy", "--yes", *options]


def remaining_networks(exported: Mapping[str, Any]) -> set[str]:
    """Ids of the networks in a state; none when it has anything else to remove, apart from providers and passwords."""
    resources = (exported.get("deployment") or {}).get("resources") or ()
    left = [one for one in resources if one.get("id") and not one["type"].startswith(LEAVE_NOTHING)]
    return {one["id"] for one in left} if all(one["type"] == NETWORK_TYPE for one in left) else set()


def _is_down_but_for_networks(exported: Mapping[str, Any], engines: Engines, stacks: Sequence[Stack]) -> bool:
    """Whether a `pulumi destroy` that failed has left only networks of these stacks that Docker refuses to remove; says why.

    They stay in the state, so the next `up` uses them again.
    """
    left = remaining_networks(exported)
    refusals: dict[str, NetworkInUse] = {}
    for client, stack in product(engines, stacks):
        for network in client.api.networks(filters=labels_of(stack)):
            try:
                if network["Id"] in left:
                    remove_network(client, network["Id"])
            except NetworkInUse as refusal:
                refusals[network["Id"]] = refusal
            except APIError:  # the failure of Pulumi has the same reason
                return False
    if not left or left != refusals.keys():
        return False
    for reason in refusals.values():
        print(f"down: all nodes are gone, but {reason!s}")
    print("down: the next `up` uses that network again; the next `down` removes it when it is free")
    return True


def _end_migration(stack: str) -> None:
    """Abandon any migration into a stack whose data is gone, so that the source can be used again."""
    if is_without_engine():  # a machine without an engine cannot have run a migration
        return
    try:
        give_up(stack)
    except ToolkitError as error:
        print(f"down: {error!s}")


def _require_files(stack: Stack, give_up: Advice) -> None:
    """Save unsaved changes, and raise UsageError if stopping the nodes would still lose data.

    `give_up` is the command that the message suggests for accepting the loss.
    """
    give_up = replace(give_up, when="if nobody needs it")
    try:
        access = stack.access()
    except Unreachable, UsageError:  # its first `up` did not end
        return
    if accepts_loss(access.inventory):
        return
    if temporary := temporary_primaries(access.inventory):
        raise UsageError(
            f"an interrupted update has left {' and '.join(temporary)} as primary, whose data would be gone. Nothing was changed",
            Remedy.UP(stack, when="to hand over to nodes that stay"),
            give_up,
        )
    with Fleet(access) as fleet:
        observation = observe_fleet(fleet, access.inventory)
        primaries = [node.name for node in observation.nodes if node.is_primary]
        observation = save_changes(fleet, access.inventory, observation, primaries)
    if newer := newer_replicas(observation, access.inventory):
        raise UsageError(
            f"stack {stack} would start again with older data: {newer}. Nothing was changed",
            Remedy.TAKEOVER(stack, when="to promote a replica first"),
            give_up,
        )
    if lost := data_in_memory_only(observation) or _hidden_in_silence(Containers(access.inventory), observation):
        raise UsageError(
            f"stack {stack} cannot keep its data when it stops: ",
            lost,
            ". Nothing was changed",
            Remedy.CREATE_BACKUP(stack, when="to save it first"),
            give_up,
        )


def _hidden_in_silence(containers: Containers, observation: Observation) -> Message:
    """Describe the hung nodes that may hold unsaved writes, in shards without a reachable primary."""
    inventory = containers.inventory
    alone = [name for shard in live_shards(observation, inventory).values() if not shard.primaries for name in shard.nodes]
    silent = [inventory.node(name) for name in alone if not observation.of(name).reachable]
    return joined(
        "; ",
        (
            advised(
                f"{node.name} runs but does not answer, and writes no append-only file",
                Remedy.DOCKER(
                    inventory.engine_address(node.docker_host), "kill", node.container, gives_up="its last changes alone"
                ),
            )
            for node in silent
            if may_hide_changes(containers, node)
        ),
    )


def _handle_volumes(engines: Engines, stack: Stack, data: Data, delete: Advice) -> None:
    """Delete the stack's volumes, or say which ones stay, and that the command `delete` removes them.

    Without any, end a migration into the stack.
    """
    names = volumes_of(engines, stack)
    unlabelled = [name for client in engines for name in unlabelled_volumes(client, stack.name)]
    if data == "keep" and (left := sorted({*names, *unlabelled})):
        print(f"down: kept the volumes {', '.join(left)}; `{Remedy.UP(stack).command()}` uses them again")
        print(f"down: to delete them: {delete.command()}")
        return
    for client, name in [(one, name) for one in engines for name in volumes_of([one], stack)]:
        try:
            if left_at := delete_volume(client, name):
                _report(f"{left_at} was not found; if its disk is not mounted, the files are still there")
        except NotFound:
            continue
        except APIError as error:
            raise CheckFailed(f"the volume {name} cannot be deleted: {error.explanation or error}") from None
    if names:
        print(f"down: deleted the volumes {', '.join(names)}")
    if data == "delete":
        if others := [name for found in namesakes(engines, stack.name) for name in found.volumes]:
            _report(f"these volumes have the label of another owner, so they stay: {', '.join(others)}")
        elif not (names or unlabelled):
            _report(f"no data volume of stack {stack} is left")
        kept.forget(stack.home, stack.name)
        forget_engine(stack.name, stack.owner)
    _end_migration(stack.name)


def _report(line: str) -> None:
    print(f"down: {line}", flush=True)
