"""Brings up everything that a user's own Pulumi program declares, and heals its stacks as `bring_up.py` heals one."""

import sys
from collections.abc import Collection, Mapping, Sequence
from contextlib import ExitStack, suppress

import docker

from topologies.docker.engine.docker_client import clients_or_errors, docker_client
from topologies.docker.engine.engine_affinity import follow_stacks
from topologies.docker.state.state_guard import StateGuard
from topologies.errors import Busy, ExitCode, ToolkitError, Unreachable
from topologies.provision.directions import directions
from topologies.provision.lifecycle.confirmation import has_yes
from topologies.provision.lifecycle.failure_cause import with_cause
from topologies.provision.lifecycle.healing import finish_healing, heal
from topologies.provision.lifecycle.recovery import StackState, finish_pending, parse_state
from topologies.provision.lifecycle.undo_advice import undo_advice, with_advice
from topologies.provision.lifecycle.unknown_objects import clear_unknown
from topologies.provision.lifecycle.update_hosts import (
    clean_former_places,
    clean_newcomers,
    leave_out_silent_hosts,
    report_absent,
    require_members,
)
from topologies.provision.lifecycle.update_progress import run_with_pulumi_output
from topologies.remedies import Remedy
from topologies.spec.fields.stack import Spec
from topologies.stack import consent
from topologies.stack.absent_hosts import absent_hosts
from topologies.stack.lock import UPDATE
from topologies.stack.pending_edits import program_options
from topologies.stack.program_project import ProgramProject, ProgramStack
from topologies.stack.pulumi_cli.processes import end_orphaned_plugins
from topologies.stack.pulumi_cli.pulumi_stack import PulumiStack
from topologies.stack.stack import Changes

OTHER_STACK = ("-s", "-C", "--cwd")
"""Options with which Pulumi updates another stack than the one whose state is read here."""


def bring_up_program(
    project: ProgramProject,
    options: Sequence[str] = (),
    name: str | None = None,
    changes: Changes | None = None,
    accept_loss: bool = False,
) -> int:
    """Run `pulumi up` with `options`; returns one of our exit codes. Without a terminal, nothing is asked.

    `changes` override fields of the stack `name` from now on. `accept_loss` is for that stack, or without a name for all.
    Raises Busy while another process changes one of the stacks, and the reason if the update fails.
    """
    home = project.home
    owners = _owners(home, options)
    follow_stacks(owners)
    if owners:
        home.unlock()
    target = _named_stack(project, name, owners) if changes or (name and owners) else None
    if accept_loss:
        home.variables[consent.VARIABLE] = target.name if target else name or consent.ALL_STACKS
    with ExitStack() as locks:
        for stack, owner in owners.items():
            locks.enter_context(project.by_full_name(stack).locks.hold(UPDATE))
            home.release_stale_locks(stack)
            StateGuard.of(project.by_full_name(stack), owner).require_current()
        undo = undo_advice(target, changes) if target and changes else ""
        if target and changes:
            _override(target, changes)
        locks.callback(_save_copies, project, options)
        with with_advice(undo):
            code = _update(project, owners, ["up", *([] if sys.stdin.isatty() else ["--yes"]), *options])
    if code == ExitCode.OK and not any(option.startswith((*OTHER_STACK, "--json", "-j")) for option in options):
        _report_addresses(project)
    return code


def _owners(home: PulumiStack, options: Sequence[str]) -> dict[str, str]:
    """The owner id of each deployed stack."""
    return {one.stack: one.owner for one in _deployed_state(home, options).objects if one.stack}


def _save_copies(project: ProgramProject, options: Sequence[str]) -> None:
    for stack, owner in _owners(project.home, options).items():
        StateGuard.of(project.by_full_name(stack), owner).save()


def _named_stack(project: ProgramProject, name: str | None, deployed: Collection[str]) -> ProgramStack:
    """The stack called `name`. Before the first update, that must be its full name."""
    return project.by_full_name(name) if name and (name in deployed or not deployed) else project.stack(name)


def _report_addresses(project: ProgramProject) -> None:
    try:
        for stack in project.stacks():
            _report(directions(stack.access().inventory, stack.connection()))
    except ToolkitError as error:  # Pulumi may have asked for a passphrase that this process does not have
        _report(f"the update has succeeded, but the addresses cannot be shown: {error!s}")


def _deployed_state(home: PulumiStack, options: Sequence[str]) -> StackState:
    """The program's state; empty if no Pulumi stack is selected or created yet."""
    if any(option.startswith(OTHER_STACK) for option in options):
        return StackState()
    try:
        return parse_state(home.export())
    except Busy:
        raise
    except ToolkitError:  # `pulumi up` offers a way out, or fails with the same reason
        return StackState()


def _override(stack: ProgramStack, changes: Changes) -> None:
    if stack.outputs():
        stack.spec(changes)  # refuses an unknown field before it is stored
    stack.override(changes)


def _update(project: ProgramProject, owners: Mapping[str, str], arguments: Sequence[str]) -> int:
    home = project.home
    again = Remedy.UP(None, "--project", str(project.folder))
    if not owners:
        return run_with_pulumi_output(home, arguments, again)
    on_hosts = {stack: _next_spec(stack) for stack in project.stacks() if stack.spec().hosts}
    absent = {stack: leave_out_silent_hosts(stack, spec) for stack, spec in on_hosts.items()}
    state = parse_state(home.state, absent_hosts(home))
    engines = _engines(state)
    if engines is None:
        return run_with_pulumi_output(home, arguments, again)
    is_certain = bool(state.pending) or home.workspace.backend_folder is not None
    end_orphaned_plugins(home.workspace.folder)
    finish_pending(home, state)
    for name, owner in owners.items():
        clear_unknown(engines, project.by_full_name(name), is_certain=is_certain, yes=has_yes(arguments), owner=owner)
    state = parse_state(home.state, absent_hosts(home))
    states = {stack: parse_state(home.state, absent_hosts(home), stack.resource_prefix) for stack in on_hosts}
    for stack, spec in on_hosts.items():
        require_members(stack, spec, states[stack])
        clean_newcomers(stack, spec, states[stack])
    heal(home, state, engines, _report)
    unapplied = [option for stack in on_hosts if stack.pinned_spec for option in program_options(stack, state.options)]
    with with_cause(lambda: [stack.access() for stack in project.stacks()]):
        code = run_with_pulumi_output(home, [*arguments, *state.options, *unapplied], again)
    if code != ExitCode.OK:
        return code
    for stack in project.stacks():
        if stack in states:
            clean_former_places(stack, stack.spec(), states[stack])
    finish_healing(state, engines, _report, lambda: [stack.access() for stack in project.stacks()])
    return max((report_absent(stack, hosts) for stack, hosts in absent.items() if hosts), default=ExitCode.OK)


def _next_spec(stack: ProgramStack) -> Spec:
    """The deployed spec. If a host is silent, the program is asked, which takes a preview: it may have another address."""
    deployed = stack.spec(stack.overrides())
    if not stack.pinned_spec and any(isinstance(found, Unreachable) for found in clients_or_errors(deployed.hosts).values()):
        with suppress(ToolkitError):  # the program fails before it declares this stack; the update shows why
            return stack.project.declared(stack.name)[1]
    return deployed


def _engines(state: StackState) -> list[docker.DockerClient] | None:
    """Connect to the engines. Returns None if one does not answer, because its objects may exist at a new address."""
    try:
        return [docker_client(address) for address in sorted({one.engine for one in state.objects})]
    except Unreachable as error:
        _report(f"containers are left as they are: {error!s}")
        return None


def _report(line: str) -> None:
    print(f"up: {line}", flush=True)
