"""Takes a stack down. Data volumes are kept unless asked otherwise."""

from typing import Annotated, Literal

import typer

from topologies.commands._command import NameOption, new_app, project_of, project_options
from topologies.commands._log import take_verbose
from topologies.commands._spec_file import PASSES_OPTIONS_TO_PULUMI, deployed_from, spec_argument
lazy from topologies.commands._chosen_stack import chosen_deployment
lazy from topologies.provision.lifecycle.deployment import Deployment
lazy from topologies.provision.lifecycle.spec_deployment import SpecDeployment
lazy from topologies.provision.lifecycle.take_down import take_down
lazy from topologies.stack.find_project import project_for_files

app = new_app()


@app.command(**PASSES_OPTIONS_TO_PULUMI)
def main(
    context: typer.Context,
    stack: NameOption = None,
    data: Annotated[Literal["keep", "delete"], typer.Option(help="What becomes of the data volumes.")] = "keep",
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Name the stack and its data, and change nothing.")] = False,
    yes: Annotated[bool, typer.Option("--yes", help="Do not ask before data is deleted.")] = False,
) -> int:
    """Take a stack down; FILE names it by its spec. -v shows Pulumi's own output; other options go to `pulumi destroy`."""
    file, options = spec_argument(take_verbose(context.args))
    options += ["--yes"] if yes else []
    deployment: Deployment
    if file:
        deployment = SpecDeployment(deployed_from(project_for_files(project_options(context)), file, stack))
    else:
        deployment = chosen_deployment(project_of(context, stack), stack, may_lose_data=True)
    return take_down(deployment, data, options, dry_run)
