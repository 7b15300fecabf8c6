"""Prints the help of every command as Markdown. The site appends it to docs/commands.md."""

from collections.abc import Iterator
from typing import Any

from topologies import PROGRAM
from topologies.commands.main import COMMANDS, load

WIDTH = 110


def sections(command: Any, words: tuple[str, ...]) -> Iterator[str]:
    """A section for the command, and one for each of its subcommands."""
    settings = {**command.context_settings, "terminal_width": WIDTH}
    context = command.context_class(command, info_name=" ".join((PROGRAM, *words)), **settings)
    yield f"{'#' * (len(words) + 1)} {' '.join(words)}\n\n```text\n{command.get_help(context)}\n```\n"
    for name, subcommand in getattr(command, "commands", {}).items():
        if not subcommand.hidden:
            yield from sections(subcommand, (*words, name))


def reference() -> str:
    return "\n".join(section for name in sorted(COMMANDS) for section in sections(load(name), (name,)))


if __name__ == "__main__":
    print(reference())
