"""Brings a stack up: its configuration, repairs after an interrupted run, then `pulumi up`."""

from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

from topologies.docker.engine.docker_client import use_no_certificates
from topologies.docker.state.state_guard import StateGuard, require_current_state
from topologies.errors import ExitCode, UsageError
from topologies.provision.directions import directions
from topologies.provision.lifecycle.confirmation import Declined, has_yes
from topologies.provision.lifecycle.failure_cause import with_cause
from topologies.provision.lifecycle.healing import finish_healing, heal
from topologies.provision.lifecycle.other_owners import confirm_adoption
from topologies.provision.lifecycle.recovery import (
    StackState,
    open_engines,
    recover,
    require_same_machines,
)
from topologies.provision.lifecycle.removals import confirm_removals
from topologies.provision.lifecycle.undo_advice import undo_advice, with_advice
from topologies.provision.lifecycle.update_hosts import (
    clean_former_places,
    clean_newcomers,
    leave_out_silent_hosts,
    report_absent,
    require_members,
)
from topologies.provision.lifecycle.update_progress import run_update
from topologies.remedies import Remedy
from topologies.spec.fields.stack import Spec
from topologies.spec.overrides import describe_overrides
from topologies.stack import deployed_settings
from topologies.stack.deployed_settings import Deployed
from topologies.stack.lock import UPDATE
from topologies.stack.pulumi_cli.failures import NoStack
from topologies.stack.pulumi_cli.pulumi_stack import ONE_STATE_WRITE
from topologies.stack.spec_project import SpecStack
from topologies.stack.stack import Changes
from topologies.stack.stack_config import OWNER_KEY, SPEC_KEY
from topologies.util.progress import Report


def bring_up(
    stack: SpecStack,
    options: Sequence[str] = (),
    changes: Changes | None = None,
    file: Path | None = None,
    may_switch_file: bool = False,
) -> int:
    """Run `pulumi up` with `options` on the user's terminal; returns one of our exit codes.

    `changes` override fields from now on. `file` is the spec; a stack that was deployed from another one is refused unless
    it `may_switch_file`. Raises Busy while another process changes the stack, and the reason if the update fails.
    """
    if file is None and not stack.is_declared and not stack.home.exists():
        stack.require_declared()
    with stack.locks.hold(UPDATE), stack.home.deriving_key():
        guard = StateGuard.of(stack)
        guard.require_current()
        take_over_settings(stack, _report, None if may_switch_file else file)
        changes = with_spec_file(stack, changes, file)
        spec = stack.spec(changes)
        confirm_removals(stack, spec, has_yes(options))
        if not spec.hosts:
            use_no_certificates()
        absent = leave_out_silent_hosts(stack, spec)
        undo, former_owner = undo_advice(stack, changes), stack.settings().get(OWNER_KEY)
        _configure(stack, changes)
        if changes.keys() & {OWNER_KEY, SPEC_KEY}:  # they decide where the stack is found
            require_current_state(stack)
        has_agreed = _confirm_adoption(stack, former_owner, has_yes(options))
        state = recover(stack, yes=has_agreed or has_yes(options))
        require_same_machines(stack, state, spec.hosts)
        require_members(stack, spec, state)
        clean_newcomers(stack, spec, state)
        engines = open_engines(stack, state)
        heal(stack.home, state, engines, _report)
        # Skip the preview: the update makes the same checks before its first change. Hide the outputs, which are long.
        arguments = ["up", "--yes", "--skip-preview", "--suppress-outputs", *state.options, *options]
        again = Remedy.UP(stack)
        variables = ONE_STATE_WRITE if _is_found_by_labels(stack, spec, state) else None
        try:
            with _selecting(stack), with_advice(undo), with_cause(lambda: [stack.access()]):
                code = run_update(stack.home, arguments, _report, again, variables)
        finally:
            if not guard.is_saved():
                StateGuard.of(stack).save()  # the update may have changed the hosts and the owner
        if code == ExitCode.INTERRUPTED:
            _report(f"interrupted; `{again.command()}` continues from here, and until then a node may be missing")
            return code
        clean_former_places(stack, spec, state)
        finish_healing(state, engines, _report, lambda: [stack.access()])
    if absent:
        return report_absent(stack, absent)
    _report(directions(stack.access().inventory, stack.connection()))
    return ExitCode.OK


def take_over_settings(stack: SpecStack, report: Report, file: Path | None = None) -> None:
    """Give this clone the settings that were deployed from another one, or that it has lost.

    Raises UsageError when the stack was deployed from another spec than `file`: many folders have a redis.yaml.
    """

    def require_same_file(deployed: Deployed) -> None:
        if file and (other := stack.spec_file(deployed.values)) != file and not _has_spec(stack, file):
            raise UsageError(
                f"there is a stack {stack} already, from the spec {deployed.values.get(SPEC_KEY, other)}; nothing was changed",
                Remedy.UP(f"{stack}-2", str(file), when="for a second stack"),
                Remedy.UP(stack, str(file), when="to change that one to this spec"),
            )

    try:
        changes = deployed_settings.take_over(stack.config, stack.home, require_same_file)
    except NoStack:
        return
    if OWNER_KEY in changes:
        stack.forget_owner()
    for line in deployed_settings.describe(changes):
        report(f"taken over from the deployed stack: {line}")


def _confirm_adoption(stack: SpecStack, former_owner: str | None, yes: bool) -> bool:
    """Unless the user agrees, the owner id does not stay: it would let the next `down` delete the other owner's data."""
    try:
        return confirm_adoption(stack, yes)
    except (Declined, KeyboardInterrupt):
        stack.override({OWNER_KEY: former_owner})
        raise


def with_spec_file(stack: SpecStack, changes: Changes | None, file: Path | None) -> Changes:
    """`changes`, and the setting that names `file` unless the stack has it already."""
    return {**(changes or {}), **({SPEC_KEY: str(file)} if file and not _has_spec(stack, file) else {})}


def _has_spec(stack: SpecStack, file: Path) -> bool:
    """Whether the stack's configuration names this file."""
    return (SPEC_KEY in stack.settings() or not stack.project.is_built_in) and stack.spec_file() == file


def _configure(stack: SpecStack, changes: Changes) -> None:
    """Create the stack's configuration and its place in the backend if they are missing, and store `changes`."""
    file = stack.spec_file(stack.settings(changes))
    stack.config.create(file if stack.project.is_built_in or SPEC_KEY in changes else None)
    try:
        if not stack.home.local_export():
            stack.home.run("stack", "select")
    except NoStack:
        if stack.config.remove_salt():
            _report(f"the backend has no stack {stack}; it is created with the current passphrase")
        stack.home.run("stack", "select", "--create")
    stack.override({path: value for path, value in changes.items() if stack.settings().get(path) != value})
    if overrides := stack.overrides():
        _report(describe_overrides(stack.name, overrides))


@contextmanager
def _selecting(stack: SpecStack) -> Iterator[None]:
    """Select the stack for the user's own `pulumi` commands while the block runs. Our commands name it, and need not wait."""
    stack.home.workspace.provide_cli()
    with ThreadPoolExecutor(1) as pool:
        selection = pool.submit(stack.home.run, "stack", "select")
        yield
        selection.result()


def _is_found_by_labels(stack: SpecStack, spec: Spec, state: StackState) -> bool:
    """Whether an interrupted update could begin again without any state.

    The state is needed to find the engines of a stack on several hosts, to resume a restore, and whenever another machine may
    share the backend.
    """
    return not (state.ids or spec.hosts or spec.restore_from) and stack.home.workspace.backend_folder is not None


def _report(line: str) -> None:
    print(f"up: {line}", flush=True)
