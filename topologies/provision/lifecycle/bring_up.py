"""Brings stacks up: their configuration, repairs after an interrupted run, then `pulumi up`."""

from collections.abc import Mapping, Sequence
from functools import partial

from topologies.docker.state.state_guard import StateGuard
from topologies.errors import ExitCode, ToolkitError
from topologies.provision.directions import directions
from topologies.provision.lifecycle.confirmation import has_yes
from topologies.provision.lifecycle.deployment import Deployment, Specs, locked
from topologies.provision.lifecycle.failure_cause import with_cause
from topologies.provision.lifecycle.healing import finish_healing, heal
from topologies.provision.lifecycle.recovery import StackState, recover, state_of
from topologies.provision.lifecycle.undo_advice import undo_advice, with_advice
from topologies.provision.lifecycle.update_hosts import (
    clean_former_places,
    clean_newcomers,
    leave_out_silent_hosts,
    report_absent,
    require_members,
)
from topologies.provision.preflight.same_machines import require_same_machines
from topologies.remedies import Remedy
from topologies.stack.inventory import Access
from topologies.stack.stack import Changes, Stack

JSON_OPTIONS = ("--json", "-j")


def bring_up(
    deployment: Deployment, options: Sequence[str] = (), changes: Changes | None = None, accept_loss: bool = False
) -> int:
    """Run `pulumi up` with `options` on the user's terminal; returns one of our exit codes.

    `changes` override fields of the named stack from now on. Raises Busy while another process changes one of the stacks, and
    the reason if the update fails.
    """
    changes = changes or {}
    yes = has_yes(options)
    stacks = deployment.stacks_to_update(yes)
    target = deployment.target(changes)
    if accept_loss:
        deployment.accept_loss(target)
    with locked(stacks), deployment.home.deriving_key():
        guards = {stack: StateGuard.of(stack) for stack in stacks}
        for guard in guards.values():
            guard.require_current()
        specs = deployment.next_specs(changes, _report)
        absent = {stack: leave_out_silent_hosts(stack, spec) for stack, spec in specs.items()}
        undo = undo_advice(target, changes) if target else ""
        has_agreed = deployment.store(changes, specs, yes, _report)

        engines = recover(stacks, partial(deployment.engines_to_repair, _report), yes or has_agreed)
        states = {stack: state_of(stack) for stack in stacks}
        state = next(iter(states.values()), StackState())  # pending operations, objects and exclusions are the same in each
        _prepare_hosts(specs, states)
        if engines:
            heal(deployment.home, state, engines, _report)

        accesses = partial(_accesses, deployment)
        try:
            with with_advice(undo), with_cause(accesses):
                code = deployment.update(options, specs, state, _report)
        finally:
            _save_copies(deployment, guards)
        if code == ExitCode.INTERRUPTED:
            again = deployment.advice(Remedy.UP).command()
            _report(f"interrupted; `{again}` continues from here, and until then a node may be missing")
            return code
        for stack in deployment.stacks_with_outputs() if specs else ():
            if stack in specs:
                clean_former_places(stack, specs[stack], states[stack])
        finish_healing(state, engines, _report, accesses)
    if missed := [report_absent(stack, hosts) for stack, hosts in absent.items() if hosts]:
        return max(missed)
    if not any(option.startswith(JSON_OPTIONS) for option in options):
        _report_addresses(deployment)
    return ExitCode.OK


def _prepare_hosts(specs: Specs, states: Mapping[Stack, StackState]) -> None:
    """Check the hosts of every stack, and only then remove what a host that comes back still has."""
    for stack, spec in specs.items():
        # The Pulumi program checks this too, but the repairs before it would take the nodes of that host for gone.
        require_same_machines(stack.name, stack.owner, states[stack].engines, spec.hosts)
        require_members(stack, spec, states[stack])
    for stack, spec in specs.items():
        clean_newcomers(stack, spec, states[stack])


def _accesses(deployment: Deployment) -> list[Access]:
    return [stack.access() for stack in deployment.stacks_with_outputs()]


def _save_copies(deployment: Deployment, guards: Mapping[Stack, StateGuard]) -> None:
    for stack in deployment.stacks_in_state():
        if not (stack in guards and guards[stack].is_saved()):
            StateGuard.of(stack).save()  # the update may have changed the hosts and the owner


def _report_addresses(deployment: Deployment) -> None:
    try:
        for stack in deployment.stacks_with_outputs():
            _report(directions(stack.access().inventory, stack.connection()))
    except ToolkitError as error:  # Pulumi may have asked for a passphrase that this process does not have
        _report(f"the update has succeeded, but the addresses cannot be shown: {error!s}")


def _report(line: str) -> None:
    print(f"up: {line}", flush=True)
