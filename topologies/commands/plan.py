"""Shows what a spec would create, without Docker: nodes, addresses, ports, volumes, memory, guarantees, warnings."""

import os
from dataclasses import replace
from pathlib import Path
from typing import Annotated, Any

import typer
lazy import yaml

from topologies.commands._command import JsonOption
from topologies.commands._output import make_console, print_json
from topologies.errors import ExitCode, InvalidInput
lazy from topologies.commands._spec_file import base_of, name_of_file, overrides_of
lazy from topologies.plan.addresses import addressing_of, preferred_index
lazy from topologies.plan.certificates import certified_names
lazy from topologies.plan.memory import too_much_for
lazy from topologies.plan.nodes import make_plan
lazy from topologies.plan.text_view import plan_data, plan_view
lazy from topologies.security.ca_folder import ca_folder, read_ca_folder
lazy from topologies.spec.app_commands import exposure_notes
lazy from topologies.spec.engine_candidates import as_new_stack, planning_notes
lazy from topologies.spec.field_paths import may_be_secret, names_in
lazy from topologies.spec.load import check_document
lazy from topologies.spec.overrides import overridden
lazy from topologies.spec.problems import HIDDEN
lazy from topologies.spec.spec_files import read_spec, spec_document
lazy from topologies.util.user_files import LARGEST_CONFIGURATION, read_piped_text

STDIN = "-"
PREVIEW = "preview"
"""Name of the stack when neither --stack nor the name of the file gives one."""


def machine_memory_bytes() -> int | None:
    """Memory of this machine; None when it is unknown."""
    try:
        return os.sysconf("SC_PAGE_SIZE") * os.sysconf("SC_PHYS_PAGES")
    except ValueError, OSError:
        return None


def main(
    file: Annotated[str, typer.Argument(help="The spec, for example shop.yaml; - reads standard input.")],
    json: JsonOption = False,
    stack: Annotated[
        str | None,
        typer.Option("--stack", metavar="NAME", help="Name of the stack; by default that of the file.", show_default=False),
    ] = None,
    settings: Annotated[
        list[str] | None,
        typer.Option("--set", metavar="PATH=VALUE", help="Override one field, as `up --set` does. Repeatable."),
    ] = None,
    merged: Annotated[
        bool, typer.Option("--merged", help="Print the spec with its bases and overrides in it, and without secrets.")
    ] = False,
) -> ExitCode:
    """Check a spec and show what it would create, without touching Docker.

    A spec that is not valid ends with code 65 and every problem at once.
    """
    source = "standard input" if file == STDIN else file
    name = stack or name_of_file(file) or PREVIEW
    base = base_of(Path(file))
    memory = machine_memory_bytes()
    overrides = overrides_of(settings or [])
    try:
        document = spec_document(read_piped_text(LARGEST_CONFIGURATION), source) if file == STDIN else read_spec(Path(file))
        loaded = check_document(document, overrides, stack=name, base=base)
    except InvalidInput as error:
        if json:
            print_json({"valid": False, "problems": [{"message": str(error)}], "warnings": []})
            return ExitCode.INVALID
        raise
    if json and loaded.spec is None:
        print_json({"valid": False, **loaded.findings.as_data()})
        return ExitCode.INVALID
    loaded.findings.raise_if_invalid(source)
    if loaded.spec is None:
        raise InvalidInput(f"{source} is not a valid spec")
    if merged:
        _print_fields(_without_secrets(overridden(document, overrides).data), json)
        return ExitCode.OK
    findings = replace(loaded.findings, warnings=(*loaded.findings.warnings, *too_much_for(memory, loaded.spec)))
    findings = replace(findings, notes=(*planning_notes(loaded.spec.engine), *exposure_notes(loaded.spec.app_commands)))
    plan = make_plan(as_new_stack(loaded.spec), name, addressing_of(loaded.spec, preferred_index(name)))
    if folder := ca_folder(loaded.spec, base):
        findings = replace(findings, notes=(*findings.notes, *read_ca_folder(folder, certified_names(plan)).warnings))
    if json:
        print_json(plan_data(plan, findings))
    else:
        console = make_console()
        engine = loaded.spec.engine
        is_version_assumed = bool(engine.image) and engine.is_version_open
        console.print(plan_view(plan, findings, console.width, memory, is_version_assumed=is_version_assumed))
    return ExitCode.OK


def _without_secrets(value: Any, path: tuple[str, ...] = ()) -> Any:
    """Hide the secrets in the fields of a spec, because a pipeline logs what `plan` prints."""
    field = ".".join(path)
    if value is None or (path and not may_be_secret(field)):
        return value
    if isinstance(value, dict) and names_in(field):
        return {name: _without_secrets(item, (*path, name)) for name, item in value.items()}
    return HIDDEN


def _print_fields(fields: dict[str, Any], as_json: bool) -> None:
    if as_json:
        print_json(fields)
    else:
        print(yaml.safe_dump(fields, sort_keys=False, allow_unicode=True), end="")
