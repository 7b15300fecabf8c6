"""Brings a stack up, after repairs where an earlier run was interrupted.

usage: redis-topologies up --stack STACK [options of pulumi up]
"""

import typer

from topologies.commands._command import NewStackOption, new_app
from topologies.provision.bring_up import bring_up
from topologies.provision.bring_up_program import bring_up_program
from topologies.stack import other_project

app = new_app()


@app.command(context_settings={"allow_extra_args": True, "ignore_unknown_options": True})
def main(context: typer.Context, stack: NewStackOption) -> int:
    """Bring a stack up; other options go to `pulumi up`."""
    if other_project.is_meant():
        return bring_up_program(context.args)
    return bring_up(stack, context.args)
