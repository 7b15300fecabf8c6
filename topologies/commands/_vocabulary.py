"""One spelling for each idea. The spellings of earlier releases keep working, and no help page shows them."""

import copy
from typing import Any

FORMER_SPELLINGS = {
    "--dry-run": ("--plan",),
    "--accept-loss": ("--force", "--takeover", "--replace"),
    "--backup": ("--from",),
    "--clients-on": ("--from",),
    "--stack": ("--to",),
    "--into": ("--to",),
}
"""An option declares its spelling first, and then the one that its command had in earlier releases."""


def hide_former_spellings(command: Any) -> None:
    """Leave the former spellings out of the help of a command and its subcommands."""
    for inner in getattr(command, "commands", {}).values():
        hide_former_spellings(inner)
    for option in command.params:
        if former := set(FORMER_SPELLINGS.get(option.opts[0], ())) & set(option.opts):
            shown = copy.copy(option)
            shown.opts = [spelling for spelling in option.opts if spelling not in former]
            option.get_help_record = shown.get_help_record
