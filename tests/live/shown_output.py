"""The commands of a manual page, and the output that the page shows for them."""

import re
from dataclasses import dataclass
from pathlib import Path

BLOCKS = re.compile(r"^```sh\n(?P<commands>[^`]*?)^```\n(?:\n```text\n(?P<shown>.*?)^```)?", re.DOTALL | re.MULTILINE)
LEFT_OUT = "…"


@dataclass(frozen=True)
class Example:
    """A block of commands. `shown` is the block of text right after it, if there is one."""

    commands: list[str]
    shown: str


def examples_in(page: Path) -> list[Example]:
    return [Example(found["commands"].splitlines(), found["shown"] or "") for found in BLOCKS.finditer(page.read_text())]


def missing_lines(shown: str, printed: str) -> list[str]:
    """The lines that a page shows and the commands did not print. Numbers, units and spacing may differ; `…` is any text."""
    lines = [_plain(line) for line in printed.splitlines()]
    return [line for line in shown.splitlines() if not any(re.fullmatch(_pattern(line), found) for found in lines)]


def _plain(line: str) -> str:
    return " ".join(re.sub(r"\d+(?:[.,]\d+)*(?:[BKM]\b| ?(?:[KM]i?B|bytes|B|ms|s)\b)?", "0", line).split())


def _pattern(line: str) -> str:
    return ".*".join(re.escape(part.strip()) for part in _plain(line).split(LEFT_OUT))
