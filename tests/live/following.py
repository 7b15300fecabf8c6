"""Follows the advice that a command has printed. tests/unit/test_followed_advice.py demands that for every kind of advice."""

import shlex
import sys
from collections.abc import Mapping

from tests.advice_reader import PROGRAM, commands_in
from tests.live.harness import Result, run
from topologies.remedies import Remedy


def kind_of(command: str) -> Remedy | None:
    """The kind with the most words that all occur in the command."""
    words = shlex.split(command)
    words = words[1:] if words[0] == PROGRAM else words
    fitting = (kind for kind in Remedy if kind.words[:1] == tuple(words[:1]) and set(kind.words) <= set(words))
    return max(fitting, key=lambda kind: len(kind.words), default=None)


def advised_line(remedy: Remedy, printed: Result | str, having: str = "") -> str:
    """The first command of this kind in what was printed. `having` is a word that tells it from others of its kind."""
    text = printed if isinstance(printed, str) else printed.text
    for_people = text.partition('\n{"error": ')[0]  # --json repeats a refusal
    found = [command for command in commands_in(for_people) if kind_of(command) is remedy and having in command]
    assert found, f"no `{' '.join(remedy.words)}` is advised in:\n{text}"
    return found[0]


def follow(remedy: Remedy, printed: Result | str, env: Mapping[str, str], text: str | None = None, having: str = "") -> Result:
    """Run that command as it is printed, with `text` on its standard input."""
    program, *arguments = shlex.split(advised_line(remedy, printed, having))
    return run(
        [*([sys.executable, "-m", "topologies.commands"] if program == PROGRAM else [program]), *arguments], env, text=text
    )
