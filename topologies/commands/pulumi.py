"""Runs Pulumi itself on the project of spec files, with the same backend and passphrase as `up`."""

from collections.abc import Sequence
from itertools import pairwise

import typer

from topologies.commands._command import new_app
lazy from topologies.docker.engine.engine_affinity import on_its_engine
lazy from topologies.stack.find_project import find_project

app = new_app()


@app.command(context_settings={"allow_extra_args": True, "ignore_unknown_options": True}, options_metavar="ARGUMENTS")
def main(context: typer.Context) -> int:
    """Run `pulumi ARGUMENTS` in the project that other commands use here, with its backend and passphrase."""
    project = find_project(name := named_stack(context.args))
    if name and (stack := project.namesake_of(name)):
        on_its_engine(stack)
    return project.workspace.run_in_terminal(context.args)


def named_stack(arguments: Sequence[str]) -> str | None:
    """The stack in Pulumi's arguments. It decides between a program and the spec files in its folder."""
    words = [part for word in arguments for part in (word.split("=", 1) if word.startswith("--stack=") else [word])]
    return next((value for option, value in pairwise(words) if option in ("--stack", "-s")), None)
