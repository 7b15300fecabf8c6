"""Repairs Pulumi's state after an interruption, or after an older copy of it was put back.

usage: redis-topologies recover --stack STACK

Data volumes are never touched. A lock that is held by a running process is respected.
"""

import typer

from topologies.commands._command import NameOption, project_of
from topologies.docker.engine.engine_affinity import follow_stacks
from topologies.docker.state.state_guard import StateGuard
from topologies.provision.lifecycle.bring_up import take_over_settings
from topologies.provision.lifecycle.program_stacks import created_by_program, without_record
from topologies.provision.lifecycle.recovery import recover
from topologies.stack.lock import UPDATE
from topologies.stack.pending_edits import edit_notes
from topologies.stack.program_project import ProgramProject
from topologies.stack.pulumi_cli.failures import NoStack
from topologies.stack.spec_project import SpecProject, SpecStack
from topologies.stack.stack import Stack


def main(context: typer.Context, stack: NameOption = None) -> None:
    """Repair Pulumi's state after an interruption, or bring an older copy of it up to date. Data volumes are never touched.

    It does not look at roles or slots: `repair` fixes the running servers.
    """
    found, owner = _stack_and_owner(project_of(context, stack), stack)
    follow_stacks({found.name: owner})
    with found.locks.hold(UPDATE):
        found.home.release_stale_locks(found.name)
        if copy := StateGuard.of(found, owner).catch_up():
            _report(f"Pulumi's state was older than stack {found}; it is now that of {copy.written:%Y-%m-%d %H:%M %Z}")
            if isinstance(found, SpecStack):
                take_over_settings(found, _report)
            else:
                _report("the other resources and the outputs of your program are as old as before; run `pulumi up --refresh`")
            for note in edit_notes(found):
                _report(note)
        else:
            _recover(found)
            StateGuard.of(found, owner).save()
    _report(f"stack {found} can go on")


def _recover(stack: Stack) -> None:
    try:
        recover(stack)
    except NoStack:
        if isinstance(stack, SpecStack):
            raise stack.missing() from None
        raise


def _stack_and_owner(project: SpecProject | ProgramProject, name: str | None) -> tuple[Stack, str]:
    """Find the stack and its owner id, even if the program's state dates from a time when the stack was not up."""
    if name and isinstance(project, ProgramProject) and name not in project.outputs():
        owners = {**without_record(project.home).owners, **created_by_program(project.home, project.home.export()).owners}
        if name in owners:
            return project.by_full_name(name), owners[name]
    stack = project.stack(name)
    return stack, stack.owner


def _report(line: str) -> None:
    print(f"recover: {line}", flush=True)
