"""Stacks that are declared in spec files, and deployed by the Pulumi program of this package."""

import os
import secrets
import sys
from collections.abc import Callable, Mapping, Sequence
from functools import cached_property
from pathlib import Path
from typing import Any

from topologies.errors import InvalidInput, UsageError
from topologies.paths import state_folder
from topologies.remedies import Blank, Message, Remedy, advised
from topologies.spec.stack_name import STACK_NAME
from topologies.stack.intended_stack import doubt_about, note_about
from topologies.stack.kept import read_record
from topologies.stack.ownership import write_once
from topologies.stack.program_state import stacks_in_state
from topologies.stack.pulumi_cli import passphrase
from topologies.stack.pulumi_cli.backend import local_backend
from topologies.stack.pulumi_cli.failures import NoStack
from topologies.stack.pulumi_cli.install import NO_NEWS
from topologies.stack.pulumi_cli.pulumi_stack import PulumiStack
from topologies.stack.pulumi_cli.workspace import Workspace
from topologies.stack.recorded_owner import owner_in_state, owner_of
from topologies.stack.stack import Changes, Project, Stack
from topologies.stack.stack_config import GENERATED, OWNER_KEY, PROJECT, SPEC_KEY, SPECS, StackConfig, configured_stacks
from topologies.stack.state_resources import own_resources
from topologies.util.drafts import write_whole
lazy from topologies.security.rotation_phases import ROTATION_PREFIX, Rotations, config_key, parse
lazy from topologies.spec.fields.stack import Spec
lazy from topologies.spec.load import load_spec
lazy from topologies.stack import deployed_settings
lazy from topologies.stack.deployed_settings import Deployed
lazy from topologies.stack.deployed_spec import PENDING, deployed_spec, describe_edits, edited_fields

FOLDER_VARIABLE = "REDIS_TOPOLOGIES_PROJECT"
PREVIEW_VARIABLE = "REDIS_TOPOLOGIES_PREVIEW_CONFIG"
"""Gives the Pulumi program of a dry run the changes of its configuration. JSON: values by key, and null for a removal."""
PROGRAM_IMPORT = "from topologies.provision.program import run"
BUILT_IN_FILES = {
    # Without a toolchain, Pulumi picks uv or Poetry when any parent folder has their lock file.
    "Pulumi.yaml": f"name: {PROJECT}\nruntime: {{name: python, options: {{toolchain: pip}}}}\nstackConfigDir: {GENERATED}\n",
    "__main__.py": f"import gc\n\ngc.disable()\n\n{PROGRAM_IMPORT}\n\nrun()\n",
}


class NoStackYet(UsageError):
    """--stack is missing, and the project has no stack."""

    def __init__(self, how_to_begin: Message) -> None:
        super().__init__("--stack is missing, and there is no stack yet; ", how_to_begin)
        self.how_to_begin = how_to_begin


def built_in_folder() -> Path:
    return state_folder() / "project"


def runs_spec_files(folder: Path) -> bool:
    """Whether a folder has this package's Pulumi program: a checkout, or the built-in project."""
    program = folder / "__main__.py"
    return folder == built_in_folder() or (program.is_file() and PROGRAM_IMPORT.encode() in program.read_bytes())


class SpecProject(Project):
    """The Pulumi project in `root`.

    A checkout has its specs in configs/. The built-in project is generated in the user's state folder, and its specs are
    wherever the user keeps them.
    """

    def __init__(self, root: Path) -> None:
        self.root = root
        self.is_built_in = not (root / SPECS).is_dir()
        self.folder = Path.cwd() if self.is_built_in else root
        self.spec_folder = Path.cwd() if self.is_built_in else root / SPECS
        self._stacks: dict[str, SpecStack] = {}

    @property
    def variables(self) -> Mapping[str, str]:
        return {FOLDER_VARIABLE: str(self.root)}

    @cached_property
    def workspace(self) -> Workspace:
        """Creates what Pulumi needs. State is local and has a passphrase of this machine, unless the user names others."""
        variables = dict(NO_NEWS)
        try:
            if not os.environ.get("PULUMI_BACKEND_URL"):
                variables["PULUMI_BACKEND_URL"] = local_backend(_private_folder("pulumi"))
            file, backend = passphrase.default_file(), Workspace(self.root, variables).backend_folder
            # A new passphrase would open none of the existing stacks.
            if not passphrase.is_set(os.environ) and (file.exists() or not self._has_stacks(backend)):
                write_once(_private_folder() / file.name, secrets.token_hex(32))
                variables[passphrase.FILE_VARIABLE] = str(file)
            if self.is_built_in:
                for name, text in BUILT_IN_FILES.items():
                    _write_generated(_private_folder(self.root.name) / name, text)
                variables["PULUMI_PYTHON_CMD"] = sys.executable
        except OSError as error:
            raise UsageError(
                f"Pulumi's state cannot be kept in {state_folder()}: {error.strerror}; set XDG_STATE_HOME to a folder of yours"
            ) from None
        return Workspace(self.root, variables, any_version=not self.is_built_in)

    def _has_stacks(self, backend: Path | None) -> bool:
        """Whether any stack exists. For a remote backend, the local configuration files decide."""
        if backend:
            return any(backend.glob(f".pulumi/stacks/{PROJECT}/*.json"))
        return any(stack.config.file_id() for stack in self.stacks())

    def stack(self, name: str | None) -> "SpecStack":
        if name is None:
            return self._only_stack()
        if not STACK_NAME.fullmatch(name):
            raise UsageError(f"--stack is {name!r}, which is no stack name; use up to 40 lower-case letters, digits and hyphens")
        return self._stacks.setdefault(name, SpecStack(name, self))

    def stacks(self) -> list["SpecStack"]:
        return [self.stack(name) for name in configured_stacks(self.root)]

    def declared(self, name: str | None) -> tuple[str, Spec]:
        stack = self.stack(name)
        return stack.name, stack.spec()

    def namesake_of(self, pulumi_stack: str) -> SpecStack | None:
        return self.stack(pulumi_stack) if STACK_NAME.fullmatch(pulumi_stack) else None

    def new_spec_file(self, name: str) -> Path | None:
        stack = self.stack(name)
        if stack.home.exists():
            return None
        if stack.is_declared:
            raise UsageError(
                f"stack {stack} has a spec and is not up; use a name that is free",
                Remedy.UP(stack, when="to restore into that stack"),
            )
        folder = self.spec_folder if self.is_built_in else self.root / GENERATED
        return folder / f"{name}.yaml"

    def stacks_in(self, folder: Path) -> list["SpecStack"]:
        """The stacks whose spec is in this folder or below it."""
        return [stack for stack in self.stacks() if stack.spec_file().is_relative_to(folder.resolve())]

    def _only_stack(self) -> "SpecStack":
        """The stack to use without --stack. Stacks that are down count too, so a repeated `down` never takes the next one."""
        stacks = self.stacks()
        if len(stacks) == 1 or len(here := self.stacks_in(Path.cwd())) != 1:
            here = stacks
        if len(here) > 1:
            stacks = [stack for stack in stacks if not stack.is_deleted] or stacks
            here = [stack for stack in self.stacks_in(Path.cwd()) if stack in stacks] or stacks
        if len(here) == 1:
            here[0].is_implied = True
            return here[0]
        if stacks:
            raise UsageError(f"--stack is missing; there are these stacks: {', '.join(map(str, stacks))}")
        raise NoStackYet(self.how_to_begin())

    def how_to_begin(self, name: str = "shop") -> Message:
        """Advice for a user who has named no existing stack."""
        specs = () if self.is_built_in else (path.stem for path in self.spec_folder.glob("*.yaml"))
        known = ", ".join(sorted({*configured_stacks(self.root), *specs}))
        new = (Remedy.INIT(None, name, when="to write a spec"), Remedy.UP(None, f"{name}.yaml", when="after that"))
        return advised(f"use one of: {known}" if known else "", *new)


class SpecStack(Stack):
    """A stack whose configuration names a spec file, and overrides single fields of it."""

    project: SpecProject
    source_kind = "spec"
    is_implied = False
    """Whether a command has chosen it because --stack was left out."""

    def __init__(self, name: str, project: SpecProject) -> None:
        super().__init__(name, project)
        self.config = StackConfig(name, project.root)

    @cached_property
    def home(self) -> PulumiStack:
        return PulumiStack(self.name, self.project.workspace)

    @cached_property
    def owner(self) -> str:
        # Without a configuration, only the state tells that a colleague has adopted the stack.
        adopted = self.config.settings().get(OWNER_KEY) if self.config.file.exists() else self._owner_in_state()
        return adopted or owner_of(self.name, self.home)

    def _owner_in_state(self) -> str | None:
        return owner_in_state(self.home.local_export(), self.name)

    @property
    def source(self) -> Path:
        return self.spec_file()

    @property
    def is_declared(self) -> bool:
        return self.is_configured or self.config.template.exists() or self.spec_file().exists()

    @property
    def is_configured(self) -> bool:
        return self.config.file.exists()

    def doubt(self) -> str | None:
        return doubt_about(self) if self.project.is_built_in else None

    def note_on_choice(self) -> str | None:
        return note_about(self) if self.project.is_built_in else None

    def require_declared(self) -> None:
        if not self.is_declared:
            raise InvalidInput(advised(f"there is no stack {self}; ", self.project.how_to_begin(self.name)))

    def outputs(self) -> Mapping[str, Any]:
        try:
            of_component = stacks_in_state(self.home.state).get(self.name, {})
            if "connection" in of_component:
                return of_component
            return self.home.outputs if "inventory" in self.home.outputs else of_component
        except NoStack:
            raise self.missing() from None

    def missing(self) -> NoStack:
        remedy = Remedy.UP(self) if self.is_declared else self.project.how_to_begin(self.name)
        return NoStack(f"there is no stack {self} in {self.home.workspace.backend_name}; ", remedy)

    def settings(self, changes: Changes | None = None) -> dict[str, str]:
        """Its configuration, or the template of one, after `changes`."""
        stored = self.config.settings() if self.config.file.exists() else self.config.template_settings()
        return {key: value for key, value in {**stored, **(changes or {})}.items() if value is not None}

    @property
    def is_deleted(self) -> bool:
        """Whether nothing but its settings is left: no spec, no resources and no kept data."""
        if self.spec_file().exists():
            return False
        try:
            return not own_resources(self.home.export(), self.name) and read_record(self.home, self.name) is None
        except NoStack:
            return True

    def spec_file(self, settings: Mapping[str, str] | None = None) -> Path:
        named = (self.settings() if settings is None else settings).get(SPEC_KEY)
        return (self.project.root / named if named else self.project.spec_folder / f"{self.name}.yaml").resolve()

    def declared_spec(self, changes: Changes | None = None) -> Spec:
        return self.spec_by(self.settings(changes))

    def spec_by(self, settings: Mapping[str, str]) -> Spec:
        """The spec that these settings name. Files that it names are in the checkout, or else beside it."""
        file = self.spec_file(settings)
        if not file.exists() and SPEC_KEY in settings and settings[SPEC_KEY] == self.config.settings().get(SPEC_KEY):
            raise InvalidInput(
                advised(
                    f"there is no file {file}, the spec of stack {self}",
                    Remedy.UP(self, Blank("FILE"), when="if it has moved to FILE"),
                )
            )
        if not self.project.is_built_in:
            return load_spec(file, overrides_in(settings), self.project.root)
        spec = load_spec(file, overrides_in(settings), file.parent)
        sources = {user: source.relative_to(file.parent) for user, source in spec.passwords.items()}
        spec = spec.model_copy(update={"passwords": sources}) if sources else spec
        if spec.standby_of:  # Pulumi runs in another folder
            spec = spec.model_copy(update={"standby_of": spec.standby_of.relative_to(file.parent)})
        if spec.tls.ca:
            absolute = spec.tls.model_copy(update={"ca": str(file.parent / Path(spec.tls.ca).expanduser())})
            return spec.model_copy(update={"tls": absolute})
        return spec

    def overrides(self) -> dict[str, str]:
        return overrides_in(self.settings())

    def deployed_overrides(self) -> dict[str, str]:
        base = self.config.noted_base()
        return self.overrides() if base is None else overrides_in(base)

    def override(self, changes: Changes) -> None:
        self.home.configure({f"{PROJECT}:{path}": value for path, value in changes.items()})
        self._forget_owner()

    def take_over_settings(self, check: Callable[[Deployed], None] | None = None) -> list[str]:
        """`check` may refuse the deployed settings first."""
        try:
            changes = deployed_settings.take_over(self.config, self.home, check)
        except NoStack:
            return []
        if OWNER_KEY in changes:
            self._forget_owner()
        return [f"taken over from the deployed stack: {line}" for line in deployed_settings.describe(changes)]

    def edit_notes(self, changes: Mapping[str, str] | None = None) -> tuple[str, ...]:
        deployed = deployed_spec(self.home.export(), self.name, changes)
        if not deployed:
            return ()
        file = self.spec_file()
        if not file.exists():
            up = Remedy.UP(self, Blank("FILE"))
            return (f"the spec {file} is gone; if it has moved, run `{up.command()}` with its new path",)
        # Without its encrypted settings, a section would look edited or incomplete.
        secret = {path.partition(".")[0] for path in self.config.encrypted_settings()}
        try:
            declared = self.declared_spec()
        except InvalidInput:
            return () if secret else (f"{PENDING}, and {file} is not valid; `{Remedy.UP(self).command()}` says why",)
        fields = [path for path in edited_fields(deployed, declared) if path.partition(".")[0] not in secret]
        return (describe_edits(self.name, fields),) if fields else ()

    def preview_of_others(self, _options: Sequence[str], /) -> Mapping[str, Any]:
        return {}

    def _forget_owner(self) -> None:
        """Read the owner id again, because the configuration has changed."""
        vars(self).pop("owner", None)

    def rotations(self) -> Rotations:
        return parse(self.settings().get(config_key(self.name)), self.name)

    def known_rotations(self) -> Rotations:
        return self.rotations()


def overrides_in(settings: Mapping[str, str]) -> dict[str, str]:
    """Those of a stack's settings that override a field of its spec."""
    return {
        key: value for key, value in settings.items() if key not in (SPEC_KEY, OWNER_KEY) and not key.startswith(ROTATION_PREFIX)
    }


def _write_generated(file: Path, text: str) -> None:
    """Create a file, or replace that of another release. A running Pulumi never sees half of it."""
    if not file.exists() or file.read_text() != text:
        write_whole(file, text)


def _private_folder(name: str = "") -> Path:
    for folder in (state_folder(), state_folder() / name):
        folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    return folder
