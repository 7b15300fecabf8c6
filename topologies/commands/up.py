"""Brings a stack up, after repairs where an earlier run was interrupted."""

import sys
from pathlib import Path
from typing import Annotated

import typer

from topologies.commands._command import NameOption, new_app, project_of, project_options
from topologies.commands._log import take_verbose
from topologies.commands._spec_file import PASSES_OPTIONS_TO_PULUMI, overrides_of, refuse_secrets, spec_argument, stack_of_file
from topologies.errors import UsageError
from topologies.remedies import Blank, Remedy
lazy from topologies.commands._chosen_stack import chosen_deployment
lazy from topologies.docker.engine.late_start import wait_for_engine_service
lazy from topologies.provision.lifecycle.bring_up import bring_up
lazy from topologies.provision.lifecycle.deployment import Deployment
lazy from topologies.provision.lifecycle.preview import preview
lazy from topologies.provision.lifecycle.spec_deployment import SpecDeployment
lazy from topologies.stack.find_project import project_for_files
lazy from topologies.stack.stack_config import SPEC_KEY

app = new_app()


@app.command(**PASSES_OPTIONS_TO_PULUMI)
def main(
    context: typer.Context,
    stack: NameOption = None,
    settings: Annotated[
        list[str] | None,
        typer.Option("--set", metavar="PATH=VALUE", help="Override a field of the spec, also for later updates. Repeatable."),
    ] = None,
    unset: Annotated[list[str] | None, typer.Option(metavar="PATH", help="Remove such an override. Repeatable.")] = None,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Check the update and show its steps; change nothing.")] = False,
    accept_loss: Annotated[
        bool, typer.Option("--accept-loss", help="Go on even if data or a quorum could be lost. For this update only.")
    ] = False,
    yes: Annotated[
        bool, typer.Option("--yes", help="Do not ask before nodes or users are removed, or a stack is adopted.")
    ] = False,
) -> int:
    """Create a stack from the spec in FILE, or bring it to what is declared. Other options go to `pulumi up`.

    The stack is named after the file, unless --stack gives a name. In your own Pulumi program, all its stacks are updated.
    With -v, or an option such as --diff, Pulumi's own output takes the place of the progress.
    """
    changes = {**dict.fromkeys(unset or ()), **overrides_of(settings or [])}
    refuse_secrets(changes, stack)
    file, options = spec_argument(take_verbose(context.args))
    options += ["--yes"] if yes and not dry_run else []
    wait_for_engine_service()
    deployment: Deployment
    if file:
        target = stack_of_file(project_for_files(project_options(context)), file, stack)
        deployment = SpecDeployment(target, Path(file).resolve(), may_switch_file=stack is not None)
    elif SPEC_KEY in changes:
        raise UsageError("name another spec as an argument", Remedy.UP(None, Blank("FILE"), "--stack", Blank("NAME")))
    else:
        deployment = chosen_deployment(project_of(context, stack), stack, options, may_lose_data=accept_loss)
    if sys.stderr.isatty():  # the first step of a large stack comes only after seconds
        print("up: comparing what is declared with what runs", file=sys.stderr)
    return (preview if dry_run else bring_up)(deployment, options, changes, accept_loss)
