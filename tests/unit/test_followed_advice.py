"""Every kind of advice is given by the product, and followed by a live test; see tests/live/following.py."""

import ast
from functools import cache
from pathlib import Path

import pytest

from topologies.remedies import Remedy

ROOT = Path(__file__).resolve().parents[2]
EVERY_COMMAND = [remedy.name for remedy in Remedy if remedy.words]


def calls_in(*folders):
    sources = (path.read_text() for folder in folders for path in (ROOT / folder).rglob("*.py"))
    trees = (ast.parse(source) for source in sources if "Remedy." in source)
    return (node for tree in trees for node in ast.walk(tree) if isinstance(node, ast.Call))


def kinds(expressions):
    return {name.removeprefix("Remedy.") for name in map(ast.unparse, expressions) if name.startswith("Remedy.")}


@cache
def followed():
    calls = calls_in("tests/live", "tests/drills")
    return kinds(call.args[0] for call in calls if isinstance(call.func, ast.Name) and call.func.id == "follow" and call.args)


@cache
def given():
    """A kind is given where it is called, or passed to a function. Comparing with it does not count."""
    return kinds(part for call in calls_in("topologies") for part in (call.func, *call.args) if isinstance(part, ast.Attribute))


@pytest.mark.parametrize("kind", EVERY_COMMAND)
def test_a_live_test_follows_it(kind):
    assert kind in followed(), f"reach a state that prints it, call `follow(Remedy.{kind}, …)`, and assert what it promises"


@pytest.mark.parametrize("kind", Remedy.__members__)
def test_the_product_gives_it(kind):
    assert kind in given(), f"nothing advises Remedy.{kind}; remove it"
