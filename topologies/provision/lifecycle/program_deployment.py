"""The deployment of a user's own Pulumi program: any number of stacks beside other resources, with Pulumi's own display."""

import logging
import sys
from collections.abc import Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext, suppress
from functools import cached_property
from typing import override

from topologies.docker.engine.docker_client import docker_client
from topologies.docker.engine.engine_affinity import on_its_engine
from topologies.errors import Busy, ToolkitError, Unreachable, UsageError
from topologies.provision.lifecycle.deployment import PREVIEW_AGAIN, Deployment, Specs, preview_variables
from topologies.provision.lifecycle.program_stacks import Created, created_by_program, without_record
from topologies.provision.lifecycle.recovery import Engines, StackState, parse_state
from topologies.provision.lifecycle.unknown_objects import objects_of
from topologies.provision.lifecycle.update_progress import run_with_pulumi_output
from topologies.remedies import Advice, Remedy
from topologies.spec.fields.stack import Spec
from topologies.spec.host_names import LOCAL_HOST
from topologies.stack.absent_hosts import absent_hosts
from topologies.stack.pending_edits import program_options
from topologies.stack.program_project import ProgramProject, ProgramStack
from topologies.stack.program_state import choose
from topologies.stack.pulumi_cli.failures import NoPassphrase
from topologies.stack.stack import Changes, Stack
from topologies.util.progress import Report

OTHER_STACK = ("-s", "-C", "--cwd")
"""Options with which Pulumi updates another stack than the one whose state is read here."""

log = logging.getLogger(__name__)


class ProgramDeployment(Deployment):
    """Pulumi asks its own questions, unless there is no terminal. `options` are those for `pulumi up`."""

    left_behind = ("the other resources and the outputs of your program are as old as before; run `pulumi up --refresh`",)

    def __init__(self, project: ProgramProject, name: str | None, options: Sequence[str] = ()) -> None:
        self.home = project.home
        self.name = name
        self._project = project
        self._is_elsewhere = any(option.startswith(OTHER_STACK) for option in options)

    @override
    def advice(self, remedy: Remedy) -> Advice:
        selection = ("--pulumi-stack", self.home.name) if self.home.name else ()
        return remedy(None, "--project", str(self._project.folder), *selection)

    @override
    def named_stack(self) -> Stack:
        if self.name and self.name not in self._project.outputs():
            owners = {**without_record(self.home).owners, **self._created.owners}
            if self.name in owners:
                return on_its_engine(self._project.with_owner(self.name, owners[self.name]))
        return on_its_engine(self._project.stack(self.name))

    def _opened(self, stacks: Sequence[Stack]) -> Sequence[Stack]:
        """Switch to the engine of the stacks, and ask for the passphrase: the checks log in to the nodes."""
        for stack in stacks:
            on_its_engine(stack)
        if stacks:
            with suppress(NoPassphrase):  # a dry run of `down` needs none; whatever does raises this again
                self.home.unlock()
        return stacks

    def _with_owners(self, owners: Mapping[str, str]) -> list[Stack]:
        return [self._project.with_owner(name, owner) for name, owner in owners.items()]

    # ---- up -------------------------------------------------------------------------------------------------------------------

    @override
    def stacks_to_update(self, yes: bool) -> Sequence[Stack]:
        return self._opened(self._known or self._lost)

    @cached_property
    def _known(self) -> Sequence[Stack]:
        """The stacks in the state before the update."""
        return self.stacks_in_state()

    @cached_property
    def _lost(self) -> Sequence[Stack]:
        """The declared stacks that have containers on the selected engine, for a state that has no stack."""
        if self._known or self._is_elsewhere:
            return []
        try:
            labelled = self._with_owners(without_record(self.home).owners)
            running = [stack for stack in labelled if objects_of([docker_client(LOCAL_HOST)], stack)]
            declared = self._project.declared_specs() if running else {}
        except ToolkitError as error:  # `pulumi up` offers a way out, or fails with the same reason
            log.info("stacks that the state lacks are unknown: %s", error)
            return []
        return [stack for stack in running if stack.name in declared]

    @override
    def stacks_in_state(self) -> Sequence[Stack]:
        if self._is_elsewhere:
            return []
        try:
            objects = parse_state(self.home.export()).objects
        except Busy:
            raise
        except ToolkitError:  # no Pulumi stack is selected or created yet, which `pulumi up` offers to do
            return []
        return self._with_owners({found.stack: found.owner for found in objects if found.stack})

    @override
    def stacks_with_outputs(self) -> Sequence[Stack]:
        return [] if self._is_elsewhere else self._project.stacks()

    @override
    def target(self, changes: Changes) -> ProgramStack | None:
        """Before the first update, the name must be the stack's full name."""
        known = [stack.name for stack in self._known]
        if not (changes or (self.name and known)):
            return None
        if self.name and (self.name in known or not known):
            return self._project.by_full_name(self.name)
        return self._project.stack(self.name)

    @override
    def next_specs(self, changes: Changes, report: Report) -> Specs:
        """Only the program knows its next specs. Asking it takes a preview, which a stack on one engine does not need."""
        target = self.target(changes)
        if changes and target and target.outputs():
            target.spec(changes)  # refuses an unknown field before it is stored
        on_hosts = [stack for stack in self._known if stack.outputs() and stack.spec().hosts]
        declared: Mapping[str, Spec] = {}
        if on_hosts and not self._is_as_deployed:
            with suppress(ToolkitError):  # the program fails before it declares a stack; the update shows why
                declared = self._project.declared_specs(self._preview_variables(changes))
        return {stack: declared.get(stack.name) or stack.spec(stack.overrides()) for stack in on_hosts}

    @property
    def _is_as_deployed(self) -> bool:
        """Whether another command than `up` runs this update."""
        return any(stack.pinned_spec for stack in self._known)

    @override
    def store(self, changes: Changes, specs: Specs, yes: bool, report: Report) -> bool:
        if changes and (target := self.target(changes)):
            target.override(changes)
        return False

    @override
    def engines_to_repair(self, report: Report) -> Engines:
        """None if one does not answer, because its objects may exist at a new address."""
        if not self._known:
            return [docker_client(LOCAL_HOST)] if self._lost else []
        objects = parse_state(self.home.state, absent_hosts(self.home)).objects
        try:
            return [docker_client(address) for address in sorted({found.engine for found in objects})]
        except Unreachable as error:
            report(f"containers are left as they are: {error!s}")
            return []

    @override
    def update(self, options: Sequence[str], specs: Specs, state: StackState, report: Report) -> int:
        arguments = ["up"]
        if self._is_as_deployed:
            arguments += ["--yes", "--skip-preview"]
        elif not sys.stdin.isatty():
            arguments += ["--yes"]
        arguments += [*options, *state.options]
        for stack in specs:
            if stack.pinned_spec:
                arguments += program_options(stack, state.options)
        return run_with_pulumi_output(self.home, arguments, self.advice(Remedy.UP))

    @override
    def previewable(self, changes: Changes) -> AbstractContextManager[None]:
        return nullcontext()

    @override
    def preview(self, options: Sequence[str], changes: Changes, report: Report) -> int:
        return run_with_pulumi_output(self.home, ["preview", *options], PREVIEW_AGAIN, self._preview_variables(changes))

    def _preview_variables(self, changes: Changes) -> dict[str, str]:
        target = self.target(changes) if changes else None
        return preview_variables(target.settings_for(changes) if target else {})

    # ---- down -----------------------------------------------------------------------------------------------------------------

    @cached_property
    def _created(self) -> Created:
        return created_by_program(self.home, self.home.export())

    @override
    def stacks_to_destroy(self) -> Sequence[Stack]:
        owners = self._created.owners
        if self.name is not None and [choose(self.name, {stack: {} for stack in owners})] != [*owners]:
            raise UsageError(
                f"this removes everything that the Pulumi program declares, so leave --stack {self.name} out; to remove one "
                "stack, change the program and run `pulumi up`"
            )
        return self._opened(self._with_owners(owners))

    @override
    def is_in_backend(self) -> bool:
        return True  # or its stacks could not have been found

    @override
    def engines_to_destroy(self, is_in_backend: bool) -> Engines:
        return [docker_client(address) for address in self._created.engines]

    @override
    def destroy(self, arguments: Sequence[str], report: Report, again: Advice) -> int:
        return run_with_pulumi_output(self.home, arguments, again)
