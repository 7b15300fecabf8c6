"""Keeps the settings of every clone in step with those that the stack was deployed with.

The state has the deployed settings, and each clone's configuration file notes which ones it saw last: its base. What differs
from the base in the file is an edit. What differs from it in the state was deployed from elsewhere, and the file has to take it
over, or the next update would undo it.
"""

import json
from collections.abc import Callable, Iterator, Mapping
from typing import Any

from pydantic import BaseModel

from topologies.errors import InvalidInput
from topologies.remedies import Message, Remedy, advised
from topologies.stack import kept
from topologies.stack.program_state import CREDENTIALS_TYPE
from topologies.stack.pulumi_cli.pulumi_stack import PulumiStack
from topologies.stack.stack_config import GENERATED, PROJECT, SPEC_KEY, StackConfig

SECRET = "[secret]"  # noqa: S105 - stands for the value of an encrypted setting
HISTORY_ENTRIES = 200

Settings = Mapping[str, str]
Changes = dict[str, str | None]
"""New values by name; None for a setting that is removed."""


class Deployed(BaseModel, frozen=True):
    """The settings of an update, and the `StackConfig.file_id` of the file that they came from; empty when unknown."""

    values: dict[str, str]
    file: str = ""


def missed_changes(base: Settings, local: Settings, deployed: Settings) -> Changes:
    """What was deployed from elsewhere and is not in the `local` settings. A local edit of the same setting wins. Pure."""
    names = sorted({*base, *deployed})
    return {name: deployed.get(name) for name in names if local.get(name) == base.get(name) != deployed.get(name)}


def base_of(config: StackConfig, deployed: Deployed) -> Settings:
    """The deployed settings that this clone saw last."""
    if (noted := config.noted_base()) is not None:
        return noted
    # A program that rewrites the file drops the note. Earlier releases wrote none, and their files all name a spec.
    local, own_id = config.settings(), config.file_id()
    if own_id and (own_id == deployed.file if deployed.file else SPEC_KEY in local):
        return deployed.values
    return dict(config.template_settings().items() & local.items())


def refusal(config: StackConfig, local: Settings, deployed: Deployed | None) -> Message | None:
    """Why an update with the `local` settings must not run; None when it may."""
    changes = missed_changes(base_of(config, deployed), local, deployed.values) if deployed else {}
    if not changes:
        return None
    return advised(
        f"stack {config.stack} was deployed with settings that {GENERATED}/{config.file.name} lacks "
        f"({'; '.join(describe(changes))}), and this update would undo them",
        Remedy.UP(config.stack, when="to take them over"),
    )


def describe(changes: Changes) -> Iterator[str]:
    return (f"no {name}" if value is None else f"{name}: {value}" for name, value in changes.items())


def of_credentials(home: PulumiStack, inputs: Mapping[str, Any]) -> Deployed | None:
    """The deployed settings by the inputs of the resource `Credentials`. For earlier releases, Pulumi's history has them."""
    if inputs.get("settings"):
        return Deployed.model_validate_json(inputs["settings"])
    updates = json.loads(home.run("stack", "history", "--json", "--page-size", str(HISTORY_ENTRIES)))
    last = next((entry for entry in updates if entry["kind"] == "update" and entry.get("result") == "succeeded"), None)
    return Deployed(values=_values(last["config"])) if last else None


def of_record(home: PulumiStack, record: kept.Kept | None) -> Deployed | None:
    """The settings with which a stack ran before it went down."""
    return of_credentials(home, {"settings": record.settings}) if record else None


def take_over(config: StackConfig, home: PulumiStack, check: Callable[[Deployed], None] | None = None) -> Changes:
    """Write what was deployed from elsewhere into this clone's configuration; returns that. `check` may refuse it first.

    Raises NoStack, and InvalidInput when an encrypted setting is missing.
    """
    exported = home.export()
    deployed = _deployed(home, config.stack, exported)
    if deployed is None:
        return {}
    if check:
        check(deployed)
    config.create()
    base = base_of(config, deployed)
    config.note_base(base)
    config.keep_key_service(exported)
    if base == deployed.values:
        return {}
    changes = missed_changes(base, _values(json.loads(home.run("config", "--json"))), deployed.values)
    _apply(home, config.stack, changes)
    config.note_base(deployed.values)
    return changes


def _deployed(home: PulumiStack, stack: str, exported: Mapping[str, Any]) -> Deployed | None:
    for resource in (exported.get("deployment") or {}).get("resources") or ():
        if resource["type"] == CREDENTIALS_TYPE:
            return of_credentials(home, resource.get("inputs") or {})
    return of_record(home, kept.read_record(home, stack))


def _values(config: Mapping[str, Mapping[str, Any]]) -> dict[str, str]:
    """This project's settings in a configuration as Pulumi prints it."""
    prefix = f"{PROJECT}:"
    return {
        key.removeprefix(prefix): SECRET if entry.get("secret") else entry.get("value", "")
        for key, entry in config.items()
        if key.startswith(prefix)
    }


def _apply(home: PulumiStack, stack: str, changes: Changes) -> None:
    if secrets := [name for name, value in changes.items() if value == SECRET]:
        commands = (Remedy.PULUMI(stack, "config", "set", "--secret", name) for name in secrets)
        raise InvalidInput(advised(f"stack {stack} was deployed with encrypted settings that this clone lacks", *commands))
    home.configure({f"{PROJECT}:{name}": value for name, value in changes.items()})
