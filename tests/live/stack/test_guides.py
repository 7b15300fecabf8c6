"""The commands of the main guides print what the guides show."""

import re
import shlex
from collections import defaultdict

import pytest

from tests.live.harness import ROOT, run
from tests.live.ledger import fill, lost
from tests.live.shown_output import examples_in, missing_lines


def shown_examples():
    """By guide, and by the built-in stack that their commands name."""
    found = defaultdict(list)
    for guide in ("backup.md", "change.md"):
        for example in examples_in(ROOT / "docs" / "guide" / guide):
            if example.shown:
                found[guide, re.search(r"--stack (\w+)", example.commands[0])[1]].append(example)
    return found


@pytest.mark.parametrize(("guide", "topology"), shown_examples())
def test_the_output_is_as_shown(make, guide, topology):
    stack, examples = make({"topology": topology}), shown_examples()[guide, topology]
    ledger = fill(stack.access(), guide)
    env = stack.env | {"COLUMNS": "200"}  # workers of xdist inherit a width of 80, in which tables lose columns
    for example in examples:
        commands = (
            shlex.split(line.replace(f"--stack {topology}", f"--stack {stack.name}"), comments=True) for line in example.commands
        )
        printed = "".join(run(command, env).ok().text for command in commands).replace(stack.name, topology)
        assert missing_lines(example.shown, printed) == [], printed
    assert lost(stack.access(), ledger) == []
