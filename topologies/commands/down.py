"""Takes a stack down. Data volumes are kept unless asked otherwise."""

from typing import Annotated

import typer

from topologies.commands._chosen_stack import find_stack, note
from topologies.commands._command import NameOption, new_app, project_of, project_options
from topologies.commands._log import take_verbose
from topologies.commands._spec_file import PASSES_OPTIONS_TO_PULUMI, deployed_from, spec_argument
from topologies.docker.engine.engine_affinity import on_its_engine
from topologies.provision.lifecycle.confirmation import require_meant
from topologies.provision.lifecycle.take_down import Data, take_down, take_down_program
from topologies.stack.find_project import project_for_files
from topologies.stack.intended_stack import note_about
from topologies.stack.program_project import ProgramProject

app = new_app()


@app.command(**PASSES_OPTIONS_TO_PULUMI)
def main(
    context: typer.Context,
    stack: NameOption = None,
    data: Annotated[Data, typer.Option(help="What becomes of the data volumes.")] = "keep",
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Name the stack and its data, and change nothing.")] = False,
    yes: Annotated[bool, typer.Option("--yes", help="Do not ask before data is deleted.")] = False,
) -> int:
    """Take a stack down; FILE names it by its spec. -v shows Pulumi's own output; other options go to `pulumi destroy`."""
    file, options = spec_argument(take_verbose(context.args))
    options += ["--yes"] if yes else []
    project = project_for_files(project_options(context)) if file else project_of(context, stack)
    if isinstance(project, ProgramProject):
        return take_down_program(project, data, options, stack, dry_run)
    if file:
        target = on_its_engine(deployed_from(project, file, stack))
    else:
        target = find_stack(project, stack)
        require_meant(target)
        note(note_about(target))
    return take_down(target, data, options, dry_run)
