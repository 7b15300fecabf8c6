"""`up --dry-run`: runs the Pulumi program with all its checks, but stores no setting and touches no container."""

from collections.abc import Sequence
from contextlib import suppress

from topologies.errors import ExitCode, Unreachable
from topologies.provision.lifecycle.deployment import Deployment, locked
from topologies.provision.lifecycle.recovery import Engines, state_of
from topologies.provision.lifecycle.unknown_objects import describe_unknown, find_unknown, require_no_duplicates
from topologies.provision.lifecycle.update_hosts import leave_out_silent_hosts
from topologies.stack.stack import Changes, Stack


def preview(deployment: Deployment, options: Sequence[str], changes: Changes, accept_loss: bool = False) -> int:
    """Show what `bring_up` would do with the same arguments. Raises what it would raise before its first step."""
    stacks = deployment.stacks_to_update(yes=True)
    if accept_loss:
        deployment.accept_loss(deployment.target(changes))
    with locked(stacks), deployment.home.deriving_key():
        specs = deployment.next_specs(changes, _report)
        for stack, spec in specs.items():
            leave_out_silent_hosts(stack, spec)
        with deployment.previewable(changes):
            exclusions = state_of(stacks[0]).options if stacks else []
            with suppress(Unreachable):  # the program reports a host that does not answer
                engines = deployment.engines_to_repair(_report)
                for stack in stacks:
                    _show_unknown(engines, stack)
            code = deployment.preview([*exclusions, *options], changes, _report)
    if code == ExitCode.OK:
        _report("this was a dry run, so nothing was changed")
    return code


def _show_unknown(engines: Engines, stack: Stack) -> None:
    """Pulumi's preview knows only what is in its state."""
    unknown = find_unknown(engines, stack)
    require_no_duplicates(stack, unknown)
    for line in describe_unknown(unknown):
        _report(line)


def _report(line: str) -> None:
    print(f"up: {line}", flush=True)
