"""Runs Pulumi itself on the project of spec files, with the same backend and passphrase as `up`."""

import typer

from topologies.commands._command import new_app
from topologies.stack.find_project import find_project
from topologies.stack.program_project import ProgramProject

app = new_app()


@app.command(context_settings={"allow_extra_args": True, "ignore_unknown_options": True}, options_metavar="ARGUMENTS")
def main(context: typer.Context) -> int:
    """Run `pulumi ARGUMENTS` in the project that other commands use here, with its backend and passphrase."""
    project = find_project()
    workspace = project.home.workspace if isinstance(project, ProgramProject) else project.workspace
    return workspace.run_in_terminal(context.args)
