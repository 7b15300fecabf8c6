"""Repairs Pulumi's state after an interruption, or after an older copy of it was put back.

usage: redis-topologies recover --stack STACK

Data volumes are never touched. A lock that is held by a running process is respected.
"""

import typer

from topologies.commands._command import NameOption, project_of
lazy from topologies.docker.state.state_guard import StateGuard
lazy from topologies.provision.lifecycle.find_deployment import deployment_of
lazy from topologies.provision.lifecycle.recovery import open_engines, recover, state_of
lazy from topologies.stack.lock import UPDATE


def main(context: typer.Context, stack: NameOption = None) -> None:
    """Repair Pulumi's state after an interruption, or bring an older copy of it up to date. Data volumes are never touched.

    It does not look at roles or slots: `repair` fixes the running servers.
    """
    deployment = deployment_of(project_of(context, stack), stack)
    found = deployment.named_stack()
    with found.locks.hold(UPDATE):
        found.home.release_stale_locks(found.name)
        if copy := StateGuard.of(found).catch_up():
            _report(f"Pulumi's state was older than stack {found}; it is now that of {copy.written:%Y-%m-%d %H:%M %Z}")
            for line in (*found.take_over_settings(), *found.edit_notes(), *deployment.left_behind):
                _report(line)
        else:
            found.outputs()  # says what to do if the backend has no such stack
            recover([found], lambda: open_engines(found, state_of(found)))
            StateGuard.of(found).save()
    _report(f"stack {found} can go on")


def _report(line: str) -> None:
    print(f"recover: {line}", flush=True)
