"""The commands that a message advises, as values that a program can run. Pure.

A message is the only source of its advice, so people and programs are always told the same.
"""

import re
import shlex
from collections.abc import Iterable, Sequence
from dataclasses import dataclass

PROGRAM = "redis-topologies"
CONSENTS = re.compile(r"--accept-loss\b|--abandon\b|--data[ =]delete\b|change\.accept_loss=true\b| volume rm ")
"""What a user must type before any command gives up data."""

_QUOTED = rf"`(?P<quoted>(?:{PROGRAM}|docker) [^`]+)`"
_BARE = rf"(?<![\w/`-])(?P<bare>{PROGRAM} [a-z -]+ --(?:(?![,.:] |[,.:]$| && )[^;()`\n])*)"
"""Without backticks, only an option tells a command from a sentence that names the program."""
_COMMAND = re.compile(f"{_QUOTED}|{_BARE}", re.MULTILINE)
_PLACEHOLDER = re.compile(r"…|[<>|]|(?:^|[ =])(?:FILE|NAME|NODE|ID|DIR|TIME|HOST|STACK|EMPTY_STACK|N)(?:$| )")


@dataclass(frozen=True)
class NextStep:
    """A command line for a shell. Part of the `--json` output."""

    command: str
    gives_up_data: bool


def advice_in(texts: str | Iterable[str], options: Sequence[str] = ()) -> tuple[NextStep, ...]:
    """Return the complete commands in messages, each once; those that give up data come last.

    `options` say where the stack is, such as `--project DIR`, and are added to the commands that name a stack.
    """
    matches = (match for text in ([texts] if isinstance(texts, str) else texts) for match in _COMMAND.finditer(text))
    commands = dict.fromkeys((match["quoted"] or match["bare"]).strip() for match in matches)
    steps = (
        NextStep(_located(command, options), bool(CONSENTS.search(command)))
        for command in commands
        if not _PLACEHOLDER.search(command)
    )
    return tuple(sorted(steps, key=lambda step: step.gives_up_data))


def _located(command: str, options: Sequence[str]) -> str:
    if not options or f"{PROGRAM} pulumi " in command:
        return command
    return re.sub(r" --stack \S+", lambda stack: f"{stack[0]} {shlex.join(options)}", command)
