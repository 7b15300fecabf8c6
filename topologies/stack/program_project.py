"""Stacks that a user's own Pulumi program declares with the components."""

import json
import os
from collections.abc import Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext, suppress
from functools import cached_property
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import Any

from topologies.errors import InvalidInput, ToolkitError, Unreachable, UsageError
from topologies.paths import state_folder
from topologies.spec.stack_name import STACK_NAME
from topologies.stack.lock import Locks
from topologies.stack.program_state import choose, read_outputs, stacks_in_state
from topologies.stack.pulumi_cli.backend import project_settings
from topologies.stack.pulumi_cli.pulumi_stack import UPDATE_SECONDS, PulumiStack
from topologies.stack.pulumi_cli.workspace import Workspace
from topologies.stack.spec_project import FOLDER_VARIABLE
from topologies.stack.stack import Changes, DeployedAccess, Project, Stack
from topologies.stack.stack_config import PROJECT
lazy from topologies.spec.fields.stack import Spec
lazy from topologies.spec.load import spec_from_data

PULUMI_STACK_VARIABLE = "REDIS_TOPOLOGIES_PULUMI_STACK"
OUTPUTS_VARIABLE = "REDIS_TOPOLOGIES_OUTPUTS"
SPECS_VARIABLE = "REDIS_TOPOLOGIES_WRITE_SPECS"
"""Tells the components of a running program to write their specs into this folder."""


def overrides_key(stack: str) -> str:
    """The setting of the Pulumi stack that holds the overrides of one of its stacks, as JSON."""
    return f"overrides.{stack}"


def parse_overrides(text: str | None, stack: str) -> dict[str, str]:
    with suppress(ValueError):
        found = json.loads(text or "{}")
        if isinstance(found, dict) and all(isinstance(value, str) for value in found.values()):
            return found
    key = f"{PROJECT}:{overrides_key(stack)}"
    raise InvalidInput(f"the setting {key} is not what `up --set` writes; remove it: pulumi config rm {key}")


def tell_spec(stack: str, spec: Spec) -> None:
    """In a running program: answer `ProgramProject.declared`, without the secrets of `monitoring`."""
    if folder := os.environ.get(SPECS_VARIABLE):
        Path(folder, stack).write_text(spec.model_dump_json(exclude_defaults=True, exclude={"monitoring"}))


class ProgramProject(Project):
    """The program in `folder`, with one of its Pulumi stacks: by default the selected one."""

    def __init__(self, folder: Path, pulumi_stack: str | None = None) -> None:
        self.folder = folder
        self._pulumi_stack = pulumi_stack
        self._stacks: dict[str, ProgramStack] = {}

    @cached_property
    def home(self) -> PulumiStack:
        if project_settings(self.folder) is None:
            raise UsageError(
                f"{self.folder} has no Pulumi.yaml; name the folder of your Pulumi program with --project, or use --outputs"
            )
        return PulumiStack(self._pulumi_stack, Workspace(self.folder))

    @property
    def variables(self) -> Mapping[str, str]:
        return {FOLDER_VARIABLE: str(self.folder), PULUMI_STACK_VARIABLE: self.home.name or ""}

    @property
    def workspace(self) -> Workspace:
        return self.home.workspace

    def namesake_of(self, _pulumi_stack: str, /) -> None:
        return None

    def new_spec_file(self, name: str) -> None:
        if not any(name in (stack.name, stack.outputs().get("component")) for stack in self.stacks()):
            raise UsageError("your Pulumi program makes its stacks itself; declare the new one there, with restore_from")

    def outputs(self) -> dict[str, dict[str, Any]]:
        """The outputs of each stack that is up, by its full name."""
        return stacks_in_state(self.home.state)

    def stack(self, name: str | None) -> "ProgramStack":
        if not (known := self.outputs()):
            raise Unreachable(f"the Pulumi stack in {self.folder} has no Redis topology that is up; run `pulumi up` there")
        return self.by_full_name(choose(name, known))

    def stacks(self) -> list["ProgramStack"]:
        return [self.by_full_name(name) for name in sorted(self.outputs())]

    def declared(self, name: str | None) -> tuple[str, Spec]:
        specs = self.declared_specs()
        name = choose(name, {stack: {} for stack in specs})
        return name, specs[name]

    def declared_specs(self, variables: Mapping[str, str] | None = None) -> dict[str, Spec]:
        """Get all specs from a preview. The rest of the preview may fail, as it does until new Docker hosts have joined."""
        with TemporaryDirectory() as folder:
            asked = PulumiStack(self.home.name, self.workspace)
            asked.variables = {**self.home.variables, **(variables or {}), SPECS_VARIABLE: folder}
            try:
                asked.run("preview", "--json", seconds=UPDATE_SECONDS)
            except ToolkitError:
                if not any(Path(folder).iterdir()):
                    raise
            return {file.name: Spec.model_validate(json.loads(file.read_text())) for file in Path(folder).iterdir()}

    def with_owner(self, name: str, owner: str) -> ProgramStack:
        """A stack whose owner id is known from labels or from a record, so that it needs no outputs."""
        stack = self.by_full_name(name)
        stack.known_owner = owner
        return stack

    def by_full_name(self, name: str) -> "ProgramStack":
        """A stack of this program, whether it is up or not."""
        if name not in self._stacks:
            self._stacks[name] = ProgramStack(name, self)
            self._note_location(name)
        return self._stacks[name]

    def _note_location(self, name: str) -> None:
        """Let `--stack NAME` find this program from any folder, as the commands in messages and alerts need it."""
        location = json.dumps({"folder": str(self.folder), "pulumi_stack": self.home.name})
        with suppress(OSError):  # without the note, the user passes --project
            _locations().mkdir(mode=0o700, parents=True, exist_ok=True)
            if not (file := _locations() / f"{name}.json").exists() or file.read_text() != location:
                file.write_text(location)


def _locations() -> Path:
    return state_folder() / "programs"


def noted_programs(name: str = "*") -> dict[str, ProgramProject]:
    """The programs in which commands of this user have found stacks, by the names of those stacks."""
    found = {}
    for file in sorted(_locations().glob(f"{name}.json")) if name == "*" or STACK_NAME.fullmatch(name) else ():
        with suppress(OSError, ValueError, KeyError):  # it is written again when the stack is next named with --project
            location = json.loads(file.read_text())
            if project_settings(Path(location["folder"])) is not None:
                found[file.stem] = ProgramProject(Path(location["folder"]), location["pulumi_stack"])
    return found


class SavedOutputs(ProgramProject):
    """A file that `pulumi stack output --json --show-secrets` wrote. Its stacks can be operated, but not updated."""

    def __init__(self, file: Path) -> None:
        super().__init__(Path.cwd())
        self._file = file

    @cached_property
    def home(self) -> PulumiStack:
        raise Unreachable("saved outputs name no program that could change the stack; use --project in place of --outputs")

    @property
    def variables(self) -> Mapping[str, str]:
        return {OUTPUTS_VARIABLE: str(self._file)}

    def outputs(self) -> dict[str, dict[str, Any]]:
        return self._outputs

    @cached_property
    def _outputs(self) -> dict[str, dict[str, Any]]:
        return read_outputs(self._file)

    def by_full_name(self, name: str) -> "ProgramStack":
        return self._stacks.setdefault(name, SavedStack(name, self))


class ProgramStack(Stack):
    """A stack of a user's program. Its spec is the one last deployed; for the current one see `ProgramProject.declared`."""

    project: ProgramProject
    source_kind = "project"
    known_owner: str | None = None

    @property
    def source(self) -> Path:
        return self.project.folder

    @property
    def home(self) -> PulumiStack:
        return self.project.home

    @property
    def resource_prefix(self) -> str:
        return f"{self.outputs().get('component')}-"

    @property
    def owner(self) -> str:
        return self.known_owner or self.access().inventory.owner

    def outputs(self) -> Mapping[str, Any]:
        return self.project.outputs().get(self.name, {})

    def declared_spec(self, changes: Changes | None = None) -> Spec:
        overrides = {path: value for path, value in (changes or {}).items() if value is not None}
        # An inventory has every default, also of sections that a spec of its topology must not name.
        deployed = self.access().inventory.declared.model_dump(mode="json", exclude_defaults=True)
        return spec_from_data(deployed, f"stack {self}", self.name, overrides) if overrides else Spec.model_validate(deployed)

    def overrides(self) -> dict[str, str]:
        return parse_overrides(self.home.setting(f"{PROJECT}:{overrides_key(self.name)}"), self.name)

    def override(self, changes: Changes) -> None:
        self.home.configure({f"{PROJECT}:{key}": value for key, value in self.settings_for(changes).items()})

    def settings_for(self, changes: Changes) -> Changes:
        """The setting of the Pulumi stack that holds the overrides after `changes`."""
        kept = {path: value for path, value in {**self.overrides(), **changes}.items() if value is not None}
        return {overrides_key(self.name): json.dumps(kept, sort_keys=True) if kept else None}

    def edit_notes(self, _changes: Mapping[str, str] | None = None, /) -> tuple[str, ...]:
        """A program's edits show only in a preview."""
        return ()

    def preview_of_others(self, options: Sequence[str]) -> Mapping[str, Any]:
        return dict(json.loads(self.home.run("preview", "--json", *options, seconds=UPDATE_SECONDS)))


class SavedStack(ProgramStack):
    """A stack without Pulumi: its locks are those of this user."""

    has_state = False

    def deriving_key(self) -> AbstractContextManager[None]:
        return nullcontext()

    @cached_property
    def locks(self) -> Locks:
        return Locks(self.name, announce=self._announce, stack=self)

    def _may_have_spreaders(self) -> bool:
        return True

    def reread(self) -> DeployedAccess:
        return self.access()

    @property
    def _variables(self) -> Mapping[str, str]:
        return self.project.variables
