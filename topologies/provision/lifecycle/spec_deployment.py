"""The deployment of a spec file: a Pulumi stack that we create and configure, with one stack and our own display."""

from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from pathlib import Path
from typing import override

from topologies.docker.engine.docker_client import use_no_certificates
from topologies.docker.engine.engine_affinity import on_its_engine
from topologies.docker.state.state_guard import require_current_state
from topologies.errors import UsageError
from topologies.provision.lifecycle.confirmation import Declined
from topologies.provision.lifecycle.deployment import PREVIEW_AGAIN, Deployment, Specs, preview_variables
from topologies.provision.lifecycle.other_owners import confirm_adoption, require_own
from topologies.provision.lifecycle.recovery import Engines, StackState, open_engines, parse_state, state_of
from topologies.provision.lifecycle.removals import confirm_removals
from topologies.provision.lifecycle.renamed_spec import confirm_second_stack
from topologies.provision.lifecycle.update_progress import run_update
from topologies.remedies import Advice, Remedy
from topologies.spec.fields.stack import Spec
from topologies.stack.absent_hosts import absent_hosts
from topologies.stack.deployed_settings import Deployed
from topologies.stack.pulumi_cli.failures import NoStack
from topologies.stack.pulumi_cli.pulumi_stack import ONE_STATE_WRITE
from topologies.stack.spec_project import SpecStack
from topologies.stack.stack import Changes, Stack
from topologies.stack.stack_config import OWNER_KEY, SPEC_KEY
from topologies.stack.state_resources import own_resources
from topologies.util.progress import Report


class SpecDeployment(Deployment):
    """`file` is the spec from now on. A stack that was deployed from another one is refused unless it `may_switch_file`."""

    def __init__(self, stack: SpecStack, file: Path | None = None, may_switch_file: bool = False) -> None:
        self.only_stack = self._stack = on_its_engine(stack)
        self.home = stack.home
        self.name = stack.name
        self._file = file
        self._may_switch_file = may_switch_file

    @override
    def advice(self, remedy: Remedy) -> Advice:
        return remedy(self._stack)

    @override
    def named_stack(self) -> Stack:
        return self._stack

    # ---- up -------------------------------------------------------------------------------------------------------------------

    @override
    def stacks_to_update(self, yes: bool) -> Sequence[Stack]:
        stack = self._stack
        confirm_second_stack(stack, self._file or stack.spec_file(), yes)
        if self._file is None and not stack.is_declared and not self.home.exists():
            stack.require_declared()
        return [stack]

    @override
    def stacks_in_state(self) -> Sequence[Stack]:
        return [self._stack]

    @override
    def stacks_with_outputs(self) -> Sequence[Stack]:
        return [self._stack]

    @override
    def target(self, changes: Changes) -> Stack:
        return self._stack

    @override
    def next_specs(self, changes: Changes, report: Report) -> Specs:
        for line in self._stack.take_over_settings(self._require_same_file):
            report(line)
        spec = self._stack.spec(self._with_file(changes))
        if not spec.hosts:
            use_no_certificates()
        return {self._stack: spec}

    def _require_same_file(self, deployed: Deployed) -> None:
        """Raises UsageError when the stack was deployed from another spec: many folders have a redis.yaml."""
        stack, file = self._stack, self._file
        if file is None or self._may_switch_file:
            return
        other = stack.spec_file(deployed.values)
        if other != file and not self._names_file():
            raise UsageError(
                f"there is a stack {stack} already, from the spec {deployed.values.get(SPEC_KEY, other)}; nothing was changed",
                Remedy.UP(f"{stack}-2", str(file), when="for a second stack"),
                Remedy.UP(stack, str(file), when="to change that one to this spec"),
            )

    def _with_file(self, changes: Changes) -> Changes:
        """`changes`, and the setting that names the file unless the stack has it already."""
        if self._file is None or self._names_file():
            return changes
        return {**changes, SPEC_KEY: str(self._file)}

    def _names_file(self) -> bool:
        """Whether the stack's configuration names the file."""
        stack = self._stack
        return (SPEC_KEY in stack.settings() or not stack.project.is_built_in) and stack.spec_file() == self._file

    @override
    def store(self, changes: Changes, specs: Specs, yes: bool, report: Report) -> bool:
        stack = self._stack
        confirm_removals(stack, specs[stack], yes)
        changes = self._with_file(changes)
        former_owner = stack.settings().get(OWNER_KEY)
        self._configure(changes, report)
        if changes.keys() & {OWNER_KEY, SPEC_KEY}:  # they decide where the stack is found
            require_current_state(stack)
        try:
            return confirm_adoption(stack, yes)
        except Declined, KeyboardInterrupt:
            stack.override({OWNER_KEY: former_owner})  # the new id would let the next `down` delete the other owner's data
            raise

    def _configure(self, changes: Changes, report: Report) -> None:
        """Create the stack's configuration and its place in the backend if they are missing, and store `changes`."""
        stack = self._stack
        file = stack.spec_file(stack.settings(changes))
        stack.config.create(file if stack.project.is_built_in or SPEC_KEY in changes else None)
        try:
            if not self.home.local_export():
                self.home.run("stack", "select")
        except NoStack:
            if stack.config.remove_salt():
                report(f"the backend has no stack {stack}; it is created with the current passphrase")
            self.home.run("stack", "select", "--create")
        stack.override({path: value for path, value in changes.items() if stack.settings().get(path) != value})

    @override
    def engines_to_repair(self, report: Report) -> Engines:
        return open_engines(self._stack, state_of(self._stack))

    @override
    def update(self, options: Sequence[str], specs: Specs, state: StackState, report: Report) -> int:
        # Skip the preview: the update makes the same checks before its first change. Hide the outputs, which are long.
        arguments = ["up", "--yes", "--skip-preview", "--suppress-outputs", *state.options, *options]
        variables = ONE_STATE_WRITE if self._is_found_by_labels(specs[self._stack], state) else None
        with self._selecting():
            return run_update(self.home, arguments, report, self.advice(Remedy.UP), variables)

    def _is_found_by_labels(self, spec: Spec, state: StackState) -> bool:
        """Whether an interrupted update could begin again without any state.

        The state is needed to find the engines of a stack on several hosts, to resume a restore, and whenever another machine may
        share the backend.
        """
        return not (state.ids or spec.hosts or spec.restore_from) and self.home.workspace.backend_folder is not None

    @contextmanager
    def _selecting(self) -> Iterator[None]:
        """Select the stack for the user's own `pulumi` commands while the block runs. Our commands name it, and need not wait."""
        self.home.workspace.provide_cli()
        with ThreadPoolExecutor(1) as pool:
            selection = pool.submit(self.home.run, "stack", "select")
            yield
            selection.result()

    @override
    @contextmanager
    def previewable(self, changes: Changes) -> Iterator[None]:
        """Pulumi previews only a stack that exists, so a new one is created for the time of the block."""
        stack = self._stack
        with ExitStack() as cleanup:
            if stack.config.create(stack.spec_file(stack.settings(self._with_file(changes)))):
                cleanup.callback(stack.config.file.unlink, missing_ok=True)
            if not self.home.exists():
                stack.config.remove_salt()
                self.home.run("stack", "init", "--no-select")
                cleanup.callback(self.home.run, "stack", "rm", "--yes", "--preserve-config")
            yield

    @override
    def preview(self, options: Sequence[str], changes: Changes, report: Report) -> int:
        variables = preview_variables(self._with_file(changes))
        return run_update(self.home, ["preview", "--suppress-outputs", *options], report, PREVIEW_AGAIN, variables)

    # ---- down -----------------------------------------------------------------------------------------------------------------

    @override
    def stacks_to_destroy(self) -> Sequence[Stack]:
        return [self._stack]

    @override
    def is_in_backend(self) -> bool:
        return self.home.exists()

    @override
    def engines_to_destroy(self, is_in_backend: bool) -> Engines:
        stack = self._stack
        exported = self.home.export() if is_in_backend else {}
        engines = open_engines(stack, parse_state(exported, absent_hosts(self.home)))
        if not own_resources(exported, stack.name):
            require_own(stack, engines)
        if not is_in_backend:
            stack.require_declared()
        return engines

    @override
    def destroy(self, arguments: Sequence[str], report: Report, again: Advice) -> int:
        if not parse_state(self.home.export(), absent_hosts(self.home)).engines:
            use_no_certificates()
        return run_update(self.home, arguments, report, again)
