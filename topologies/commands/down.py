"""Takes a stack down. Data volumes are kept unless asked otherwise."""

from typing import Annotated

import typer

from topologies.commands._command import NameOption, new_app, project_of, project_options
from topologies.commands._log import take_verbose
from topologies.commands._spec_file import deployed_from, spec_argument
from topologies.hosts.engine_affinity import on_its_engine
from topologies.provision.lifecycle.take_down import Data, take_down, take_down_program
from topologies.stack.find_project import project_for_files
from topologies.stack.program_project import ProgramProject

app = new_app()


@app.command(context_settings={"allow_extra_args": True, "ignore_unknown_options": True}, options_metavar="[FILE] [OPTIONS]")
def main(
    context: typer.Context,
    stack: NameOption = None,
    data: Annotated[Data, typer.Option(help="What becomes of the data volumes.")] = "keep",
) -> int:
    """Take a stack down; FILE names it by its spec. -v shows Pulumi's own output; other options go to `pulumi destroy`."""
    file, options = spec_argument(take_verbose(context.args))
    if file:
        target = deployed_from(project_for_files(project_options(context)), file, stack)
        return take_down(on_its_engine(target), data, options)
    project = project_of(context, stack)
    if isinstance(project, ProgramProject):
        return take_down_program(project, data, options, stack)
    return take_down(on_its_engine(project.stack(stack)), data, options)
