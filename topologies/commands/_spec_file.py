"""Spec files and overrides as arguments of `plan`, `up` and `down`."""

import re
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import Any

from typer.core import TyperCommand
lazy import yaml

from topologies.errors import UsageError
from topologies.paths import PROJECT_FOLDER
from topologies.remedies import Remedy, by_hand
lazy from topologies.spec.field_paths import may_be_secret
lazy from topologies.spec.stack_name import STACK_NAME
lazy from topologies.stack.spec_project import SpecProject, SpecStack
lazy from topologies.stack.stack import Changes

PULUMI_SWITCHES = ("--yes", "-y", "--refresh", "-r", "--diff", "--skip-preview", "-f", "--non-interactive", "--preview-only")
PULUMI_TEXT_OPTIONS = (
    "--config-file", "--config", "-c", "--message", "-m", "--plan", "--policy-pack-config", "--event-log", "--profiling",
)  # fmt: skip
YES_SPELLINGS = {"-y": ["--yes"], "--yes=true": ["--yes"], "--yes=false": []}


class _PulumiCommand(TyperCommand):
    """Accepts Pulumi's spellings of the option --yes."""

    def parse_args(self, ctx: Any, args: list[str]) -> list[str]:
        return super().parse_args(ctx, [word for given in args for word in YES_SPELLINGS.get(given, [given])])


PASSES_OPTIONS_TO_PULUMI: dict[str, Any] = {
    "cls": _PulumiCommand,
    "context_settings": {"allow_extra_args": True, "ignore_unknown_options": True},
    "options_metavar": "[FILE] [OPTIONS]",
}
"""The settings of `up` and `down`."""


def name_of_file(file: str) -> str | None:
    """The stack of a spec by its file name: configs/cluster.yaml -> cluster. None when that gives no name."""
    name = re.sub(r"[^a-z0-9-]+", "-", Path(file).stem.lower()).strip("-")
    return name if STACK_NAME.fullmatch(name) else None


def base_of(file: Path) -> Path:
    """Where the relative paths in a spec begin: in a checkout at its top, else beside the file."""
    project = SpecProject(PROJECT_FOLDER)
    return file.parent if project.is_built_in else project.root


def overrides_of(settings: Sequence[str]) -> dict[str, str]:
    """`path=value` arguments by path; raises UsageError."""
    found = {}
    for setting in settings:
        path, equals, value = setting.partition("=")
        if not equals or not path:
            raise UsageError(f"--set is {setting!r} but must be path=value; write for example --set persistence.aof.fsync=always")
        found[path] = value
    return found


def refuse_secrets(changes: Changes, stack: str | None) -> None:
    """Raises UsageError when an override holds a secret: overrides are stored and shown as they are."""
    for path, text in changes.items():
        try:
            value = yaml.safe_load(text or "")
        except yaml.YAMLError:
            value = text
        if secret := next(filter(may_be_secret, _paths_with_text(path, value)), None):
            raise UsageError(
                f"{secret} is a secret, which --set would store unencrypted",
                Remedy.PULUMI(stack, "config", "set", "--secret", secret, when="for a spec file"),
                by_hand("pass it as an argument", when="in your own program"),
            )


def _paths_with_text(path: str, value: Any) -> Iterator[str]:
    if isinstance(value, dict):
        for name, inner in value.items():
            yield from _paths_with_text(f"{path}.{name}", inner)
    elif value and not isinstance(value, bool):
        yield path


def spec_argument(arguments: Sequence[str]) -> tuple[str | None, list[str]]:
    """Split arguments into the spec file, if there is one, and Pulumi's options. Raises UsageError for two files."""
    file, options = _first_file(arguments)
    second, _ = _first_file(options)
    if second:
        raise UsageError(
            f"a stack has one spec, but both {file} and {second} are given; to lay one over the other, "
            f"write `extends: {file}` in {second}, and name only that file"
        )
    return file, options


def _first_file(arguments: Sequence[str]) -> tuple[str | None, list[str]]:
    """The first word that is neither an option nor its value, and the other words.

    A word after one of Pulumi's options may be its value. There it counts as a spec after a known switch, and whenever it
    is named like a YAML file, unless the option's value may look so, too.
    """
    for index, word in enumerate(arguments):
        before = arguments[index - 1] if index else ""
        is_value = before.startswith("-") and "=" not in before and before not in PULUMI_SWITCHES
        is_file = word.lower().endswith((".yaml", ".yml"))
        if not word.startswith("-") and (not is_value or (is_file and before not in PULUMI_TEXT_OPTIONS)):
            return word, [*arguments[:index], *arguments[index + 1 :]]
    return None, list(arguments)


def stack_of_file(project: SpecProject, file: str, name: str | None) -> SpecStack:
    """The stack that `up FILE` means: the named one, else the one that has this spec, else a new one named after it."""
    if name:
        return project.stack(name)
    if users := _stacks_with(project, file):
        return deployed_from(project, file, next((stack.name for stack in users if stack.name == name_of_file(file)), None))
    if not (name := name_of_file(file)):
        raise UsageError(f"the name of {file} gives no stack name", Remedy.UP("shop", file))
    return project.stack(name)


def deployed_from(project: SpecProject, file: str, name: str | None) -> SpecStack:
    """The one stack that has this spec, and this `name` if given. A file of the same name elsewhere is another spec."""
    users = [stack for stack in _stacks_with(project, file) if name in (None, stack.name)]
    if len(users) == 1:
        return users[0]
    if users:
        raise UsageError(f"{file} is the spec of the stacks {', '.join(map(str, users))}; add `--stack {users[0]}`")
    raise UsageError(
        f"{file} is not the spec of {f'stack {name}' if name else 'any stack in your Pulumi state'}",
        Remedy.LIST_STACKS(when="to list the stacks, also those of other users"),
    )


def _stacks_with(project: SpecProject, file: str) -> list[SpecStack]:
    return [stack for stack in project.stacks() if stack.spec_file() == Path(file).resolve()]
