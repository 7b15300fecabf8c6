"""Resolves the stack of a command, and says when it may not be the one that the user means."""

import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Annotated

import typer

from topologies.errors import UsageError
lazy from topologies.docker.engine.engine_affinity import on_its_engine
lazy from topologies.docker.engine.labelled_stacks import stacks_on_chosen_engine
lazy from topologies.provision.lifecycle.confirmation import require_meant
lazy from topologies.provision.lifecycle.deployment import Deployment
lazy from topologies.provision.lifecycle.find_deployment import deployment_of
lazy from topologies.stack.other_state import SHARING, of_other_state
lazy from topologies.stack.spec_project import NoStackYet
lazy from topologies.stack.stack import Project, Stack

YesOption = Annotated[bool, typer.Option("--yes", help="Do not ask at a terminal before data is replaced.")]


def chosen_stack(project: Project, name: str | None) -> Stack:
    """The stack that --stack names, or the only one, for a command that works on what is deployed."""
    with _naming_other_states():
        stack = on_its_engine(project.stack(name))
    note(stack.note_on_choice())
    note(_other_owner(stack))
    return stack


def chosen_deployment(project: Project, name: str | None, options: Sequence[str] = (), may_lose_data: bool = False) -> Deployment:
    """What `up` or `down` changes. Raises UsageError if the command `may_lose_data` and the user may mean another stack."""
    with _naming_other_states():
        deployment = deployment_of(project, name, options)
    if stack := deployment.only_stack:
        if may_lose_data:
            require_meant(stack)
        note(stack.note_on_choice())
    return deployment


@contextmanager
def _naming_other_states() -> Iterator[None]:
    try:
        yield
    except NoStackYet as error:
        if others := sorted({found.name for found in stacks_on_chosen_engine()}):
            raise UsageError(
                "--stack is missing, and your Pulumi state has no stack yet; ",
                error.how_to_begin,
                f".\nThis Docker engine has stacks of other states: {', '.join(others)}. {SHARING}",
            ) from None
        raise


def note(text: str | None) -> None:
    if text:
        print(f"note: {text}", file=sys.stderr, flush=True)


def _other_owner(stack: Stack) -> str | None:
    """Docker is asked only about a stack that this user has never brought up."""
    owners = set() if stack.is_configured else {found.owner for found in stacks_on_chosen_engine(stack.name)}
    return of_other_state(stack.name, min(owners)) if owners and stack.owner not in owners else None
