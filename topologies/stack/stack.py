"""`Project` and `Stack`: where stacks are declared, and one stack of it. `find_project.py` chooses the project of a command."""

import os
import sys
from abc import ABC, abstractmethod
from collections.abc import Mapping, Sequence
from contextlib import AbstractContextManager, nullcontext, suppress
from functools import cached_property
from pathlib import Path
from typing import Any, ClassVar

from pydantic import ConfigDict, Field

from topologies.errors import Unreachable, UsageError
from topologies.remedies import Remedy
from topologies.stack.inventory import Access, parse_access
from topologies.stack.lock import Locks
from topologies.stack.pulumi_cli.pulumi_stack import PulumiStack
from topologies.stack.pulumi_cli.workspace import Workspace
from topologies.stack.stack_config import PROJECT
from topologies.stack.state_resources import SPREADER, resources_in
lazy from topologies.security.rotation_phases import Rotations, config_key, parse
lazy from topologies.servers.announcements import announced_operation
lazy from topologies.spec.fields.stack import Spec

Changes = Mapping[str, str | None]
"""Overrides of a spec by the paths of their fields, as YAML. None removes an override."""


class Project(ABC):
    """Spec files, a user's own Pulumi program, or the saved outputs of one."""

    folder: Path
    """Where relative paths of its specs begin, and where reports go."""

    @abstractmethod
    def stack(self, name: str | None) -> Stack:
        """The stack that `--stack` names; without a name, the only one. Raises UsageError."""

    @abstractmethod
    def stacks(self) -> Sequence[Stack]:
        """The stacks that have been brought up, sorted by name."""

    @abstractmethod
    def declared(self, name: str | None) -> tuple[str, Spec]:
        """The full name and the present spec of a stack that need not be up."""

    @property
    @abstractmethod
    def variables(self) -> Mapping[str, str]:
        """Environment variables with which another command finds this project."""

    @property
    @abstractmethod
    def workspace(self) -> Workspace:
        """Where Pulumi runs for this project."""

    @abstractmethod
    def namesake_of(self, pulumi_stack: str, /) -> Stack | None:
        """The stack that the name of a Pulumi stack stands for, if it stands for one."""

    @abstractmethod
    def new_spec_file(self, name: str) -> Path | None:
        """Where a command writes the spec of a stack that it creates; None if the stack exists. Raises UsageError."""


class Stack(ABC):
    """A stack by its full name. What Pulumi knows of it is read once, and again after an update or after taking a lock."""

    source_kind: ClassVar[str]
    """What messages call the `source`."""
    has_state: ClassVar[bool] = True
    """Whether it has a `home`. Saved outputs have none."""

    def __init__(self, name: str, project: Project) -> None:
        self.name = name
        self.project = project
        self.pinned_spec: Spec | None = None

    def __str__(self) -> str:
        return self.name

    @property
    @abstractmethod
    def home(self) -> PulumiStack:
        """The Pulumi stack that holds this one; a program's may hold several."""

    @property
    @abstractmethod
    def source(self) -> Path:
        """The file or folder that declares it."""

    @property
    def is_declared(self) -> bool:
        """Whether something declares it, even if it was never up."""
        return True

    @property
    def is_configured(self) -> bool:
        """Whether this machine has its settings."""
        return True

    def doubt(self) -> str | None:
        """Why the current folder points to another stack than this one; None if it does not."""
        return None

    def note_on_choice(self) -> str | None:
        """What every command says about a stack that it may have chosen wrongly."""
        return None

    @property
    def resource_prefix(self) -> str:
        """The prefix of the stack's Pulumi resource names."""
        return ""

    @property
    @abstractmethod
    def owner(self) -> str:
        """The owner id on its Docker objects."""

    @abstractmethod
    def outputs(self) -> Mapping[str, Any]:
        """The stack's outputs `inventory`, `credentials` and `connection`; some may be missing."""

    def spec(self, changes: Changes | None = None) -> Spec:
        """What the next update would deploy: the `declared_spec`, except within `pending_edits.as_deployed`."""
        return self.pinned_spec or self.declared_spec(changes)

    @abstractmethod
    def declared_spec(self, changes: Changes | None = None) -> Spec:
        """What `up` would deploy, after `changes`. Raises InvalidInput."""

    @abstractmethod
    def overrides(self) -> dict[str, str]:
        """The fields that its configuration sets over the declared spec."""

    def deployed_overrides(self) -> dict[str, str]:
        """The overrides of the last update that was not refused. Where those are not recorded, the present ones."""
        return self.overrides()

    @abstractmethod
    def override(self, changes: Changes) -> None:
        """Store changes for this and every later update."""

    def take_over_settings(self) -> list[str]:
        """Copy into this clone what another one has deployed, such as a rotation or a drained host; returns a line for each."""
        return []

    @abstractmethod
    def edit_notes(self, changes: Mapping[str, str] | None = None, /) -> tuple[str, ...]:
        """Notes about the pending edits that show without a run of Pulumi. The running command makes `changes` itself."""

    @abstractmethod
    def preview_of_others(self, options: Sequence[str], /) -> Mapping[str, Any]:
        """The output of `pulumi preview --json` if the `home` can hold other resources than this stack's; else empty."""

    def deriving_key(self) -> AbstractContextManager[None]:
        """Prepare the decryption of the state while the block runs."""
        return self.home.deriving_key()

    @cached_property
    def locks(self) -> Locks:
        return Locks(self.name, self.home, self._announce, stack=self)

    def _announce(self) -> AbstractContextManager[None]:
        """Keep the stack's spreaders from moving primaries. A stack that is not up has none that could."""
        with suppress(Unreachable):
            if self._may_have_spreaders():
                return announced_operation(self.access())
        return nullcontext()

    def _may_have_spreaders(self) -> bool:
        """A quick look that decrypts nothing."""
        return any(SPREADER in resource.get("urn", "") for resource in resources_in(self.home.export()))

    def access(self) -> DeployedAccess:
        """Its inventory and credentials. Raises Unreachable when it is not up."""
        found = parse_access(dict(self.outputs()), self.name)
        return DeployedAccess(inventory=found.inventory, credentials=found.credentials, origin=self)

    def reread(self) -> DeployedAccess:
        """Read the access again, after another process has changed the stack."""
        self.home.forget()
        return self.access()

    def connection(self) -> dict[str, Any]:
        """The output `connection`, which has everything that an application needs."""
        if "connection" not in (found := self.outputs()):
            raise Unreachable(f"the outputs of stack {self} have no `connection`", Remedy.UP(self))
        return dict(found["connection"])

    def rotations(self) -> Rotations:
        return parse(self.home.setting(f"{PROJECT}:{config_key(self.name)}"), self.name)

    def known_rotations(self) -> Rotations | None:
        """The rotations if they can be read without starting Pulumi, which is slow."""
        return None

    def store_rotations(self, rotations: Rotations) -> None:
        """Store the rotations in the stack's configuration. They hold no secret."""
        self.home.configure({f"{PROJECT}:{config_key(self.name)}": rotations.model_dump_json(exclude_defaults=True)})

    def command(self, *arguments: str) -> tuple[list[str], dict[str, str]]:
        """The command line and the environment that run `redis-topologies ARGUMENTS` on this stack in another process."""
        words = [sys.executable, "-P", "-m", "topologies.commands", *arguments, "--stack", self.name]
        return words, {**os.environ, **self._variables}

    @property
    def _variables(self) -> Mapping[str, str]:
        return {**self.project.variables, **self.home.variables}


class DeployedAccess(Access):
    """An access with a reference to its stack, so that operations can lock and update the stack."""

    model_config = ConfigDict(arbitrary_types_allowed=True)

    origin: Stack = Field(exclude=True, repr=False)


def origin_of(access: Access) -> Stack:
    """The stack that an access was read from. Raises UsageError for a throwaway stack."""
    if isinstance(access, DeployedAccess):
        return access.origin
    raise UsageError(f"this needs Pulumi, and stack {access.inventory.stack} has none; use a stack that `up` has made")


def locks_of(stack: Access | str) -> Locks:
    """The locks of a stack: in the backend for a deployed stack, and per user for a throwaway stack or a name."""
    if isinstance(stack, DeployedAccess):
        return stack.origin.locks
    return Locks(stack if isinstance(stack, str) else stack.inventory.stack)
