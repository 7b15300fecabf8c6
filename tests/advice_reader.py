"""Reads the commands out of a text, as a person does, so that tests can compare a message with its JSON."""

import re

PROGRAM = "redis-topologies"
CONSENTS = re.compile(r"--accept-loss\b|--abandon\b|--data[ =]delete\b|change\.accept_loss=true\b| volume rm | kill ")
"""What a user must type before any command gives up data."""

_QUOTED = rf"`(?P<quoted>(?:{PROGRAM}|docker) [^`]+)`"
_BARE = rf"(?<![\w/`-])(?P<bare>{PROGRAM} [a-z -]+ (?:[\w-]+/\w+ )*--(?:(?![,.:] |[,.:]$| && )[^;()`\n])*)"
"""Without backticks, only an option tells a command from a sentence that names the program. Kept folders may precede it."""
_COMMAND = re.compile(f"{_QUOTED}|{_BARE}", re.MULTILINE)
_PLACEHOLDER = re.compile(r"…|[<>|]|(?:^|[ =])(?:FILE|NAME|NODE|ID|DIR|TIME|HOST|STACK|EMPTY_STACK|URL|N)(?:$| )")


def commands_in(*texts: str) -> list[str]:
    """The complete commands in texts, each once. One that prints a guide is no advice."""
    found = ((match["quoted"] or match["bare"]).strip() for text in texts for match in _COMMAND.finditer(text))
    return [command for command in dict.fromkeys(found) if not (_PLACEHOLDER.search(command) or " manual " in command)]
