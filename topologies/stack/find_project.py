"""Chooses the project of a command, once, from its options, its folder and the stack that it names."""

import os
from dataclasses import dataclass
from pathlib import Path

from topologies.errors import UsageError
from topologies.paths import PROJECT_FOLDER
from topologies.stack.inventory import Access
from topologies.stack.program_project import OUTPUTS_VARIABLE, PULUMI_STACK_VARIABLE, ProgramProject, SavedOutputs, noted_programs
from topologies.stack.pulumi_cli.backend import PROJECT_FILES
from topologies.stack.spec_project import FOLDER_VARIABLE, SpecProject, built_in_folder, runs_spec_files
from topologies.stack.stack_config import configured_stacks


@dataclass(frozen=True)
class ProjectOptions:
    """--project, --pulumi-stack and --outputs. Each has an environment variable, too."""

    project: str | None = None
    pulumi_stack: str | None = None
    outputs: str | None = None


def find_project(stack: str | None = None, options: ProjectOptions | None = None) -> SpecProject | ProgramProject:
    """The project that options name; else this checkout; else the program around the current folder; else the built-in one.

    The last step also finds a stack of a program elsewhere, by its full name.
    """
    options = options or ProjectOptions()
    if outputs := options.outputs or os.environ.get(OUTPUTS_VARIABLE):
        return SavedOutputs(Path(outputs).resolve())
    pulumi_stack = options.pulumi_stack or os.environ.get(PULUMI_STACK_VARIABLE) or None
    named = _named_folder(options)
    folder = named or _surrounding_folder(stack)
    if not runs_spec_files(folder) or (named and pulumi_stack and stack != pulumi_stack):
        return ProgramProject(folder, pulumi_stack)
    if pulumi_stack not in (None, stack):
        raise UsageError(f"--pulumi-stack {pulumi_stack} names a stack of your own program; add --project DIR, or leave it out")
    project = SpecProject(folder)
    if stack and not named and (program := noted_programs(stack).get(stack)) and not project.stack(stack).is_declared:
        return program
    return project


def project_for_files(options: ProjectOptions | None = None) -> SpecProject:
    """The project that deploys spec files: a checkout, or the built-in one. Raises UsageError when options name a program."""
    named = _named_folder(options or ProjectOptions())
    if (options and options.outputs) or (named and not runs_spec_files(named)):
        raise UsageError("a spec file needs no Pulumi program; leave --project and --outputs out, or the file")
    folder = named or _nearest_project()
    return SpecProject(folder if folder and runs_spec_files(folder) else built_in_folder())


def _named_folder(options: ProjectOptions) -> Path | None:
    named = options.project or os.environ.get(FOLDER_VARIABLE)
    return Path(named).expanduser().resolve() if named else None


def load_access(stack: str) -> Access:
    """The inventory and the credentials of a stack, found as `--stack` finds it. Raises Unreachable when it is not up."""
    return find_project(stack).stack(stack).access()


def _nearest_project() -> Path | None:
    """The checkout from which this package runs, else the Pulumi project around the current folder."""
    if runs_spec_files(PROJECT_FOLDER):
        return PROJECT_FOLDER
    here = Path.cwd()
    return next((folder for folder in (here, *here.parents) if any((folder / name).exists() for name in PROJECT_FILES)), None)


def _surrounding_folder(stack: str | None) -> Path:
    """Spec files may lie in the folder of a program that has nothing to do with them."""
    folder = _nearest_project()
    if folder is None:
        return built_in_folder()
    if runs_spec_files(folder) or not configured_stacks(built_in_folder()):
        return folder
    from_files = [found.name for found in SpecProject(built_in_folder()).stacks_in(folder)]
    if from_files and stack is None:
        raise UsageError(
            f"--stack is missing: {folder} has a Pulumi program, and the specs of {', '.join(from_files)}; add "
            f"`--stack {from_files[0]}`, or `--project {folder}` for the program"
        )
    return built_in_folder() if stack in from_files else folder
