"""Brings up everything that a user's own Pulumi program declares, and heals its stacks as `bring_up.py` heals one."""

import sys
from collections.abc import Sequence
from contextlib import ExitStack

import docker

from topologies.errors import Busy, ExitCode, ToolkitError, Unreachable
from topologies.hosts.docker_client import docker_client
from topologies.provision.healing import finish_healing, heal
from topologies.provision.recovery import StackState, parse_state, remove_unknown
from topologies.stack import other_project, pulumi
from topologies.stack.inventory import Access, parse_access
from topologies.stack.lock import UPDATE, alone
from topologies.stack.ownership import backend_folder, backend_url

OTHER_STACK = ("-s", "-C", "--cwd")
"""Options with which Pulumi updates another stack than the one whose state is read here."""


def bring_up_program(options: Sequence[str] = ()) -> int:
    """Run `pulumi up` with `options`; returns one of our exit codes. Without a terminal, nothing is asked.

    Raises Busy while another process changes one of the program's stacks.
    """
    arguments = ["up", *([] if sys.stdin.isatty() else ["--yes"]), *options]
    state = _deployed_state(options)
    owners = {one.stack: one.owner for one in state.objects if one.stack}
    with ExitStack() as locks:
        for stack in owners:
            locks.enter_context(alone(stack, UPDATE))
            pulumi.release_stale_locks(stack)
        engines = _engines(state)
        if engines is None:
            return pulumi.run_in_other_project(arguments)
        is_certain = not state.pending and _has_local_backend()
        for stack, owner in owners.items():
            remove_unknown(engines, stack, state, is_certain, keeps_data=True, owner=owner)
        heal(", ".join(owners), state, engines, _report)
        code = pulumi.run_in_other_project(arguments)
        if code == ExitCode.OK:
            finish_healing(state, engines, _report, _stacks)
        return code


def _deployed_state(options: Sequence[str]) -> StackState:
    """Empty where Pulumi has yet to ask for a stack, or to create it."""
    if other_project.outputs_file() or any(option.startswith(OTHER_STACK) for option in options):
        return StackState()
    try:
        return parse_state(pulumi.state_of_program())
    except Busy:
        raise
    except ToolkitError:  # `pulumi up` offers a way out, or fails with the same reason
        return StackState()


def _stacks() -> list[Access]:
    found = other_project.stacks_in_state(pulumi.state_of_program("--show-secrets"))
    return [parse_access(outputs, stack) for stack, outputs in found.items()]


def _engines(state: StackState) -> list[docker.DockerClient] | None:
    """None when one does not answer: what is on it is not gone. The program may have another address for it by now."""
    try:
        return [docker_client(address) for address in sorted({one.engine for one in state.objects})]
    except Unreachable as error:
        _report(f"containers are left as they are: {error}")
        return None


def _has_local_backend() -> bool:
    project = other_project.project_folder()
    return backend_folder(backend_url(project), project) is not None


def _report(line: str) -> None:
    print(f"up: {line}", flush=True)
