"""`Deployment`: what one run of Pulumi changes. `up`, its dry run, `down` and `recover` are written once, against this class."""

import json
from abc import ABC, abstractmethod
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager
from typing import ClassVar

from topologies.provision.lifecycle.recovery import Engines, StackState
from topologies.remedies import Advice, Remedy, by_hand
from topologies.spec.fields.stack import Spec
from topologies.stack import consent
from topologies.stack.lock import UPDATE
from topologies.stack.pulumi_cli.pulumi_stack import PulumiStack
from topologies.stack.spec_project import PREVIEW_VARIABLE
from topologies.stack.stack import Changes, Stack
from topologies.stack.stack_config import PROJECT
from topologies.util.progress import Report

Specs = Mapping[Stack, Spec]
PREVIEW_AGAIN = by_hand("run the same command again")


class Deployment(ABC):
    """A Pulumi stack, `home`, and our stacks in it: the one of a spec file, or all of a user's program.

    `name` is the stack that the user has named. The checks that all stacks need belong in the commands, not in a subclass.
    """

    home: PulumiStack
    name: str | None
    only_stack: Stack | None = None
    """The stack, if the deployment can never have another one."""
    left_behind: ClassVar[tuple[str, ...]] = ()
    """Notes on what stays outdated when `recover` takes the state of a stack from its hosts."""

    @abstractmethod
    def advice(self, remedy: Remedy) -> Advice:
        """The command of `remedy` for this deployment."""

    @abstractmethod
    def named_stack(self) -> Stack:
        """The stack that the user means, even if the state dates from a time when it was not up. Raises UsageError."""

    # ---- up -------------------------------------------------------------------------------------------------------------------

    @abstractmethod
    def stacks_to_update(self, yes: bool) -> Sequence[Stack]:
        """The stacks that an update must lock, guard and repair. Raises InvalidInput and Declined."""

    @abstractmethod
    def stacks_in_state(self) -> Sequence[Stack]:
        """The stacks that have a state by now, also after a failed update."""

    @abstractmethod
    def stacks_with_outputs(self) -> Sequence[Stack]:
        """The stacks that a successful update has left."""

    @abstractmethod
    def target(self, changes: Changes) -> Stack | None:
        """The one stack that `changes` and the name are about, if there is one. Raises UsageError."""

    @abstractmethod
    def next_specs(self, changes: Changes, report: Report) -> Specs:
        """What the update will deploy, at least for the stacks on several hosts. It stores none of the `changes`."""

    @abstractmethod
    def store(self, changes: Changes, specs: Specs, yes: bool, report: Report) -> bool:
        """Store `changes` for this and later updates. Returns whether the user has agreed that all nodes stop.

        Raises Declined.
        """

    @abstractmethod
    def engines_to_repair(self, report: Report) -> Engines:
        """The engines with the objects of the state; none if they are to be left as they are. Raises Unreachable."""

    @abstractmethod
    def update(self, options: Sequence[str], specs: Specs, state: StackState, report: Report) -> int:
        """Run `pulumi up`; returns OK or INTERRUPTED. Raises the reason of a failure."""

    @abstractmethod
    def previewable(self, changes: Changes) -> AbstractContextManager[None]:
        """Pulumi can preview the deployment while the block runs."""

    @abstractmethod
    def preview(self, options: Sequence[str], changes: Changes, report: Report) -> int:
        """Run `pulumi preview` as if `changes` were stored; returns and raises like `update`."""

    def accept_loss(self, target: Stack | None) -> None:
        """Let the next run of Pulumi lose data of the stack that the user has named, or else of all."""
        self.home.variables[consent.VARIABLE] = target.name if target else self.name or consent.ALL_STACKS

    # ---- down -----------------------------------------------------------------------------------------------------------------

    @abstractmethod
    def stacks_to_destroy(self) -> Sequence[Stack]:
        """All stacks, also those that are down and have kept their data. Raises UsageError if the user means only some."""

    @abstractmethod
    def is_in_backend(self) -> bool: ...

    @abstractmethod
    def engines_to_destroy(self, is_in_backend: bool) -> Engines:
        """The engines that may hold anything of the stacks. It repairs nothing, because a repair may remove containers.

        Raises Unreachable, and NotOurs or InvalidInput if there is nothing of ours that the user could mean.
        """

    @abstractmethod
    def destroy(self, arguments: Sequence[str], report: Report, again: Advice) -> int:
        """Run Pulumi with the `arguments` of a destroy; returns and raises like `update`."""


@contextmanager
def locked(stacks: Iterable[Stack]) -> Iterator[None]:
    """Hold the lock for an update of each stack. Raises Busy."""
    with ExitStack() as locks:
        for stack in stacks:
            locks.enter_context(stack.locks.hold(UPDATE))
        yield


def preview_variables(settings: Changes) -> dict[str, str]:
    """The variables that give the program of a preview these settings."""
    return {PREVIEW_VARIABLE: json.dumps({f"{PROJECT}:{key}": value for key, value in settings.items()})}
