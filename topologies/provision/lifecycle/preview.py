"""`up --dry-run`: runs the Pulumi program with all its checks, but stores no setting and touches no container."""

import json
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

import docker

from topologies.docker.engine.docker_client import docker_client, use_no_certificates
from topologies.docker.engine.engine_affinity import follow_stacks
from topologies.errors import ExitCode, Unreachable
from topologies.provision.lifecycle.bring_up import take_over_settings, with_spec_file
from topologies.provision.lifecycle.program_stacks import created_in_state
from topologies.provision.lifecycle.recovery import open_engines, parse_state
from topologies.provision.lifecycle.unknown_objects import describe_unknown, find_unknown, require_no_duplicates
from topologies.provision.lifecycle.update_hosts import leave_out_silent_hosts
from topologies.provision.lifecycle.update_progress import run_update, run_with_pulumi_output
from topologies.remedies import by_hand
from topologies.stack import consent
from topologies.stack.absent_hosts import absent_hosts
from topologies.stack.lock import UPDATE
from topologies.stack.program_project import ProgramProject, overrides_key
from topologies.stack.spec_project import PREVIEW_VARIABLE, SpecStack
from topologies.stack.stack import Changes, Stack
from topologies.stack.stack_config import PROJECT

AGAIN = by_hand("run the same command again")


def preview(stack: SpecStack, options: Sequence[str], changes: Changes, file: Path | None, may_switch_file: bool) -> int:
    """Show what `bring_up` would do with the same arguments. Raises what it would raise before its first step."""
    if file is None and not stack.is_declared and not stack.home.exists():
        stack.require_declared()
    with stack.locks.hold(UPDATE):
        take_over_settings(stack, _report, None if may_switch_file else file)
        changes = with_spec_file(stack, changes, file)
        spec = stack.spec(changes)
        if not spec.hosts:
            use_no_certificates()
        leave_out_silent_hosts(stack, spec)
        with _in_backend(stack, stack.spec_file(stack.settings(changes))):
            state = parse_state(stack.home.export(), absent_hosts(stack.home))
            with suppress(Unreachable):  # the program reports a host that does not answer
                _show_unknown(open_engines(stack, state), stack)
            arguments = ["preview", "--suppress-outputs", *state.options, *options]
            return _finish(run_update(stack.home, arguments, _report, AGAIN, _variables(changes)))


def preview_program(
    project: ProgramProject, options: Sequence[str], name: str | None, changes: Changes, accept_loss: bool
) -> int:
    """The same for a user's own program, with Pulumi's output."""
    created = created_in_state(project.home.export())
    follow_stacks(created.owners)
    is_named = changes or (name and accept_loss)
    stack = (project.by_full_name(name) if name and not project.outputs() else project.stack(name)) if is_named else None
    settings = {}
    if stack and changes:
        overrides = {path: value for path, value in {**stack.overrides(), **changes}.items() if value is not None}
        settings[overrides_key(stack.name)] = json.dumps(overrides)
    if accept_loss:
        project.home.variables[consent.VARIABLE] = stack.name if stack else consent.ALL_STACKS
    engines = list(_answering(created.engines))
    for deployed, owner in created.owners.items():
        _show_unknown(engines, project.by_full_name(deployed), owner)
    return _finish(run_with_pulumi_output(project.home, ["preview", *options], AGAIN, _variables(settings)))


def _answering(addresses: Sequence[str]) -> Iterator[docker.DockerClient]:
    for address in addresses:
        with suppress(Unreachable):  # the program reports it
            yield docker_client(address)


def _show_unknown(engines: Sequence[docker.DockerClient], stack: Stack, owner: str | None = None) -> None:
    """Pulumi's preview knows only what is in its state."""
    unknown = find_unknown(engines, stack, owner)
    require_no_duplicates(stack, unknown)
    for line in describe_unknown(unknown):
        _report(line)


@contextmanager
def _in_backend(stack: SpecStack, spec: Path) -> Iterator[None]:
    """Pulumi previews only a stack that exists, so a new one is created for the time of the block."""
    with ExitStack() as cleanup:
        if stack.config.create(spec):
            cleanup.callback(stack.config.file.unlink, missing_ok=True)
        if not stack.home.exists():
            stack.config.remove_salt()
            stack.home.run("stack", "init", "--no-select")
            cleanup.callback(stack.home.run, "stack", "rm", "--yes", "--preserve-config")
        yield


def _variables(settings: Changes) -> dict[str, str]:
    return {PREVIEW_VARIABLE: json.dumps({f"{PROJECT}:{key}": value for key, value in settings.items()})}


def _finish(code: int) -> int:
    if code == ExitCode.OK:
        _report("this was a dry run, so nothing was changed")
    return code


def _report(line: str) -> None:
    print(f"up: {line}", flush=True)
