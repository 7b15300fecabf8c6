"""Carries a stack's generation, its settings and the secrets of kept data over from earlier updates."""

import atexit
import os
from collections.abc import Iterable
from dataclasses import replace
from typing import Any

import docker
import pulumi

from topologies.docker.state.state_guard import StateGuard
from topologies.errors import InvalidInput, ToolkitError, Unreachable
from topologies.provision.resources.as_deployed import settings_as_deployed
from topologies.provision.resources.running_program import exported_state, running_home
from topologies.provision.resources.topology_args import TopologyArgs
from topologies.remedies import Remedy, advised
from topologies.spec.host_names import LOCAL_HOST
from topologies.stack import deployed_settings, kept
from topologies.stack.deployed_settings import SECRET, Deployed, Settings
from topologies.stack.deployed_spec import own_changes
from topologies.stack.program_state import CREDENTIALS_TYPE
from topologies.stack.pulumi_cli import failure_log
from topologies.stack.pulumi_cli.failures import NoStack
from topologies.stack.pulumi_cli.pulumi_stack import PulumiStack
from topologies.stack.stack_config import StackConfig


def begin_generation(stack: str, owner: str, clients: Iterable[docker.DockerClient], change: str) -> str:
    """The generation of this update; empty in a program that cannot read its own state. Raises OlderState.

    Pulumi lets the program exit after the last step, so that is when the Docker hosts get their copy of the state.
    """
    if exported_state() is None:
        return ""
    guard = StateGuard(running_home(), stack, owner, clients)
    generation = guard.require_current(change)
    if not pulumi.runtime.is_dry_run():
        atexit.register(guard.save, generation)
        if os.environ.get("PULUMI_SKIP_CHECKPOINTS", "").lower() in ("1", "true") and failure_log.VARIABLE not in os.environ:
            pulumi.log.warn(
                f"with PULUMI_SKIP_CHECKPOINTS, plain Pulumi cannot renew the copy of the state on the Docker hosts of stack "
                f"{stack}; afterwards run `{Remedy.RECOVER(stack).command()}`, which does that"
            )
    return str(generation)


def with_continuity(args: TopologyArgs, settings: Settings | None = None) -> TopologyArgs:
    """Add the settings, and the secrets that `down` has kept, to `args`. Only spec files have `settings`.

    Raises ToolkitError when the settings are outdated, or the kept secrets cannot be read.
    """
    stack = args.plan.stack
    home = running_home()
    args = replace(args, pulumi_stack=str(home.name))
    if settings is not None:
        values = {key: SECRET if _is_secret(key) else value for key, value in settings.items()}
        if own_changes(stack) is not None:
            values = settings_as_deployed(stack, values)
        args = replace(args, settings=Deployed(values=values, file=StackConfig(stack, home.workspace.folder).file_id()))
    is_unformed = bool(args.generation) and kept.CONVERGENCE_TYPE not in kept.types_in_state(home, stack)
    if not is_unformed and (args.replacement_order or not (args.has_kept_data or args.settings)):
        return args
    record, in_state = _remains(home, stack, args.has_kept_data)
    if kept.CONVERGENCE_TYPE in in_state:  # only its containers were removed; a record is from an earlier `down`
        return args
    has_other_source = bool(args.plan.spec.restore_from or args.plan.spec.standby_of)
    args = replace(args, was_down=record is not None and (args.has_volumes or not has_other_source))
    if record and not (args.has_volumes or has_other_source):
        pulumi.log.warn(f"the volumes that stack {stack} kept when it went down are gone, so it gets new passwords")
    if args.replacement_order:  # an `up` has failed after it created them
        return args
    has_passwords = CREDENTIALS_TYPE in in_state  # after an interrupted `up` or `down`
    if record and args.settings and not has_passwords:
        _require_same_stack(home, args, args.settings.values, record)
    if args.has_kept_data and not (record or has_passwords):
        pulumi.log.warn(
            f"this Pulumi stack has no passwords for the kept data of stack {stack}, so it gets new ones, and with TLS a new "
            "certificate authority; give applications the new output `connection`"
        )
    return replace(args, kept_secrets=_secrets(home, stack, record)) if record and args.has_volumes else args


def _remains(home: PulumiStack, stack: str, has_kept_data: bool) -> tuple[kept.Kept | None, frozenset[str]]:
    """The record of a stack without containers, and the types of its resources that are still in the state."""
    if not home.is_callable:
        return None, frozenset()
    try:
        record = kept.read_record(home, stack)
    except NoStack:  # an inline program does not get the backend of its workspace
        return None, frozenset()
    return record, kept.types_in_state(home, stack) if record or has_kept_data else frozenset()


def _require_same_stack(home: PulumiStack, args: TopologyArgs, settings: Settings, record: kept.Kept) -> None:
    """Apply the settings and hosts checks of `CredentialsProvider` to a stack that is down."""
    stack = args.plan.stack
    if reason := deployed_settings.refusal(
        StackConfig(stack, home.workspace.folder), settings, deployed_settings.of_record(home, record)
    ):
        raise InvalidInput(reason)
    if (record.engines == (LOCAL_HOST,)) == bool(args.plan.spec.hosts):
        raise InvalidInput(
            advised(
                f"stack {stack} cannot change between one Docker engine and several hosts: it would start without the data that "
                "it has kept. Set `hosts` back",
                kept.removal(stack, stack, when="to leave that data behind"),
            )
        )


def _is_secret(key: str) -> bool:
    return pulumi.runtime.config.is_config_secret(f"{pulumi.get_project()}:{key}")


def _secrets(home: PulumiStack, stack: str, record: kept.Kept) -> dict[str, Any]:
    try:
        return kept.decrypt(home, record)
    except ToolkitError as error:
        raise Unreachable(
            f"the passwords of the kept data of stack {stack} cannot be decrypted: ", error, kept.removal(stack, home.name)
        ) from None
