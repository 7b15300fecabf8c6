"""Takes a stack down. Data volumes are kept unless asked otherwise.

usage: redis-topologies down --stack STACK [--data keep|delete] [options of pulumi destroy]
"""

from typing import Annotated

import typer

from topologies.commands._command import NewStackOption, new_app
from topologies.provision.take_down import Data, take_down, take_down_other_program
from topologies.stack import other_project

app = new_app()


@app.command(context_settings={"allow_extra_args": True, "ignore_unknown_options": True})
def main(
    context: typer.Context,
    stack: NewStackOption,
    data: Annotated[Data, typer.Option(help="What becomes of the data volumes.")] = "keep",
) -> int:
    """Take a stack down; other options go to `pulumi destroy`."""
    if other_project.is_meant():
        return take_down_other_program(data, context.args)
    return take_down(stack, data, context.args)
