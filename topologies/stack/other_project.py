"""Stacks that are not made by this project's own program, but declared with the component in another one.

They are found through that Pulumi project, or in a file with its saved outputs. Which one is meant stands in the environment, so
that commands started by a command mean the same.
"""

import json
import os
from collections.abc import Mapping
from pathlib import Path
from typing import Any

import yaml

from topologies.errors import InvalidInput, UsageError
from topologies.paths import IS_CHECKOUT, PROJECT_FOLDER

PROJECT = "REDIS_TOPOLOGIES_PROJECT"
"""Environment variable: the folder of the other Pulumi project."""
PULUMI_STACK = "REDIS_TOPOLOGIES_PULUMI_STACK"
"""Environment variable: its stack, as Pulumi takes it (`prod`, `acme/prod`). By default the selected one, which is noted here
when it is first read."""
OUTPUTS = "REDIS_TOPOLOGIES_OUTPUTS"
"""Environment variable: a file that `pulumi stack output --json --show-secrets` wrote."""

VARIABLES = (PROJECT, PULUMI_STACK, OUTPUTS)

COMPONENT_TYPE = "redis:topology:Topology"
"""Part of the URN of every resource below it: a type per topology would replace everything when the topology changes."""
PROJECT_FILES = ("Pulumi.yaml", "Pulumi.yml")
_SECRET = "4dabf18193072939515e22adb298388d"  # noqa: S105 - the key by which Pulumi marks any secret value


def project_folder(environment: Mapping[str, str] | None = None) -> Path:
    """The Pulumi project that commands work on: a named one, else this checkout, else the one around the current folder."""
    named = (os.environ if environment is None else environment).get(PROJECT)
    if named:
        return Path(named).expanduser().resolve()
    if IS_CHECKOUT:
        return PROJECT_FOLDER
    here = Path.cwd()
    return next((folder for folder in (here, *here.parents) if has_project(folder)), here)


def has_project(folder: Path) -> bool:
    return any((folder / name).exists() for name in PROJECT_FILES)


def project_name(folder: Path) -> str:
    """The name in the Pulumi.yaml of a folder; empty without one."""
    files = [folder / name for name in PROJECT_FILES if (folder / name).exists()]
    return str((yaml.safe_load(files[0].read_text()) or {}).get("name", "")) if files else ""


def is_meant() -> bool:
    """Whether commands work on stacks of another project."""
    return bool(os.environ.get(PROJECT) or os.environ.get(OUTPUTS)) or not IS_CHECKOUT


def outputs_file() -> Path | None:
    named = os.environ.get(OUTPUTS)
    return Path(named) if named else None


def read_outputs(path: Path) -> dict[str, dict[str, Any]]:
    """The stacks in a file of saved outputs, by name: exported on their own, or each as one output."""
    try:
        data = json.loads(path.read_text())
    except (OSError, ValueError) as error:
        raise InvalidInput(f"--outputs {path} cannot be read: {error}; write it with `{SAVE}`") from None
    values = [data, *data.values()] if isinstance(data, dict) else []
    found = {str(one["inventory"]["stack"]): one for one in values if _is_stack(one)}
    if found:
        return found
    raise InvalidInput(
        f"{path} has no stack: the program must export its inventory and credentials, for example "
        'pulumi.export("cache", {"inventory": cache.inventory, "credentials": cache.credentials}), and the file must be written '
        f"with `{SAVE}`"
    )


SAVE = "pulumi stack output --json --show-secrets"


def _is_stack(value: Any) -> bool:
    return (
        isinstance(value, dict)
        and isinstance(value.get("credentials"), dict)
        and isinstance(value.get("inventory"), dict)
        and "stack" in value["inventory"]
    )


def stacks_in_state(exported: Mapping[str, Any]) -> dict[str, dict[str, Any]]:
    """The stacks in a state that `pulumi stack export --show-secrets` printed, by name.

    Each has its outputs, `pulumi_stack`, and the name that it has in the program as `component`.
    """
    found = {}
    for resource in (exported.get("deployment") or {}).get("resources") or ():
        outputs = _revealed(resource.get("outputs") or {})
        if resource.get("type") == COMPONENT_TYPE and _is_stack(outputs):
            beginning, *_, component = resource["urn"].split("::")
            names = {"pulumi_stack": beginning.split(":")[-1], "component": component}
            found[str(outputs["inventory"]["stack"])] = {**outputs, **names}
    return found


def _revealed(value: Any) -> Any:
    """Plain data in place of Pulumi's decrypted secrets."""
    if isinstance(value, dict):
        if _SECRET in value:
            return json.loads(value["plaintext"]) if "plaintext" in value else None
        return {key: _revealed(item) for key, item in value.items()}
    return [_revealed(item) for item in value] if isinstance(value, list) else value


def choose(name: str | None, known: Mapping[str, Mapping[str, Any]]) -> str:
    """The full name of a stack; a program names it `cache`, its containers `shop-dev-cache`. The only one needs no name."""
    names = sorted(known)
    listed = ", ".join(str(known[one].get("component", one)) for one in names) or "none"
    if name is None:
        if len(names) == 1:
            return names[0]
        raise UsageError(f"--stack is missing; the program has these stacks: {listed}")
    matching = (
        [one for one in names if one == name]
        or [one for one in names if known[one].get("component") == name]
        or [one for one in names if one.endswith(f"-{name}")]
    )
    if len(matching) != 1:
        raise UsageError(f"--stack is {name!r}, but the program has these stacks: {listed}")
    return matching[0]
