"""Help pages name values and their limits in plain words, where typer shows types such as `<int range>` and `x>=1`."""

import re
from functools import partial
from typing import Any

PLACEHOLDERS = {"int": "N", "float": "NUMBER", "path": "PATH", "file": "FILE"}
"""For the value of an option that has no `metavar`, by the first word of its type. Any other is named after its option."""
LIMITS = {
    r"([\d.]+)<=x<=([\d.]+)": r"\1 to \2",
    r"\bx>=([\d.]+)": r"at least \1",
    r"\bx<=([\d.]+)": r"at most \1",
}


def hide_types(command: Any) -> None:
    """Reword the help of the arguments and options of a command and its subcommands."""
    for inner in getattr(command, "commands", {}).values():
        hide_types(inner)
    for parameter in command.params:
        parameter.get_help_record = partial(_plain_record, parameter, parameter.get_help_record)


def _plain_record(parameter: Any, get_record: Any, ctx: Any) -> tuple[str, str] | None:
    record = get_record(ctx)
    if record is None:
        return None
    usage, text = record
    usage = re.sub(r" <(.+)>", lambda found: _placeholder(parameter, found[1]), usage)
    for pattern, words in LIMITS.items():
        text = re.sub(pattern, words, text)
    return usage, text


def _placeholder(parameter: Any, shown_type: str) -> str:
    """What follows the name of a parameter in place of its type, with a space before it."""
    if "|" in shown_type:
        return f" {shown_type}"
    if parameter.param_type_name == "argument":
        return ""
    own_name = parameter.opts[0].lstrip("-").upper()
    return f" {PLACEHOLDERS.get(shown_type.split(maxsplit=1)[0], own_name)}"
