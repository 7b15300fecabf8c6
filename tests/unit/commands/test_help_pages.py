"""Every help page, as it is printed."""

import re

import pytest

from toolchain.manual.commands import sections
from topologies.commands.main import COMMANDS, load

FLAWS = {
    "usage lines in a docstring run together": r"usage: .*",
    "the summary of a subcommand is cut off": r"(?m)^  [a-z-]+  .*\.\.\.$",
    "brackets or dots are doubled": r"Usage: .*(?:\[\[|\.\.\.\}\.\.\.)",
    "a type is shown": r"(?m)^  \S.* <.+>",
    "a limit is a formula": r"\bx[<>]=?\d",
}


@pytest.mark.parametrize("name", COMMANDS)
def test_nothing_is_garbled(name):
    printed = "".join(sections(load(name), (name,)))
    assert {flaw: found for flaw, pattern in FLAWS.items() if (found := re.findall(pattern, printed))} == {}
