"""Resolves the stack of a command, and says when it may not be the one that the user means."""

import sys
from typing import Annotated

import typer

from topologies.docker.engine.engine_affinity import on_its_engine
from topologies.docker.engine.labelled_stacks import stacks_on_chosen_engine
from topologies.errors import UsageError
from topologies.stack.intended_stack import note_about
from topologies.stack.other_state import SHARING, of_other_state
from topologies.stack.spec_project import NoStackYet, SpecProject, SpecStack
from topologies.stack.stack import Project, Stack

YesOption = Annotated[bool, typer.Option("--yes", help="Do not ask at a terminal before data is replaced.")]


def chosen_stack(project: Project, name: str | None) -> Stack:
    """The stack that --stack names, or the only one, for a command that works on what is deployed."""
    if not isinstance(project, SpecProject):
        return on_its_engine(project.stack(name))
    stack = find_stack(project, name)
    note(note_about(stack))
    note(_other_owner(stack))
    return stack


def find_stack(project: SpecProject, name: str | None) -> SpecStack:
    """The same without notes, for `up` and `down`, which refuse instead. Raises UsageError if the name is needed."""
    try:
        return on_its_engine(project.stack(name))
    except NoStackYet:
        if others := sorted({found.name for found in stacks_on_chosen_engine()}):
            raise UsageError(
                "--stack is missing, and your Pulumi state has no stack yet; ",
                project.how_to_begin(),
                f".\nThis Docker engine has stacks of other states: {', '.join(others)}. {SHARING}",
            ) from None
        raise


def note(text: str | None) -> None:
    if text:
        print(f"note: {text}", file=sys.stderr, flush=True)


def _other_owner(stack: SpecStack) -> str | None:
    """Docker is asked only about a stack that this user has never brought up."""
    owners = set() if stack.config.file.exists() else {found.owner for found in stacks_on_chosen_engine(stack.name)}
    return of_other_state(stack.name, min(owners)) if owners and stack.owner not in owners else None
