"""The commands of the main guides print what the guides show."""

import shlex

import pytest

from tests.live.harness import ROOT, deployed_stack, module_stack, run
from tests.live.ledger import fill, lost
from tests.live.shown_output import examples_in, missing_lines

stack = module_stack(deployed_stack, "guides", {"topology": "cluster"})


@pytest.mark.parametrize("guide", ["backup.md", "change.md"])
def test_the_output_is_as_shown(stack, guide):
    ledger = fill(stack.access(), guide)
    examples = [example for example in examples_in(ROOT / "docs" / "guide" / guide) if example.shown]
    assert examples
    env = stack.env | {"COLUMNS": "200"}  # workers of xdist inherit a width of 80, in which tables lose columns
    for example in examples:
        commands = (
            shlex.split(line.replace("--stack cluster", f"--stack {stack.name}"), comments=True) for line in example.commands
        )
        printed = "".join(run(command, env).ok().text for command in commands).replace(stack.name, "cluster")
        assert missing_lines(example.shown, printed) == [], printed
    assert lost(stack.access(), ledger) == []
