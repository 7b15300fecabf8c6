"""Each idea has one spelling in every command, in the help, in messages and in the manual."""

import ast
import re
import shlex
from functools import cache

import pytest

from tests.advice_reader import commands_in
from topologies.commands.main import COMMANDS, load
from topologies.paths import PACKAGE, PROJECT_FOLDER

OWN_MEANINGS = {
    "--from": {"init", "migrate plan", "migrate run"},  # the source
    "--to": {"switchover"},  # a node
    "--replace": {"backup import-key"},  # keeps what it replaces, so nothing is lost
    "--force": set(),
    "--plan": set(),
}
"""The commands that may have a word which could also stand for --backup, --into, --accept-loss or --dry-run."""


@cache
def command_tree():
    def walk(words, command):
        yield words, command
        for name, inner in getattr(command, "commands", {}).items():
            yield from walk(f"{words} {name}", inner)

    return dict(found for name in COMMANDS for found in walk(name, load(name)))


def shown_options(command):
    options = (option for option in command.params if option.param_type_name == "option")
    spellings = (spelling for option in options for spelling in (*option.opts, *option.secondary_opts))
    return {*spellings, "--help"}


def flaws_of(line):
    """What is wrong with a command line, judged by the command tree."""
    words = shlex.split(line)[1:]
    name = next((name for count in (2, 1) if (name := " ".join(words[:count])) in command_tree()), None)
    if name is None:
        return [] if words[0] == "x" else ["no such command"]
    command = command_tree()[name]
    if command.context_settings.get("ignore_unknown_options") or "--" in words:
        return []
    return [word for word in words if word.startswith("--") and word.partition("=")[0] not in shown_options(command)]


def messages_of(path):
    """The strings of a module without its docstrings; a value that is filled in stands as `x`."""
    tree = ast.parse(path.read_text())
    nodes = list(ast.walk(tree))
    skipped = {node.value for node in nodes if isinstance(node, ast.Expr)}
    skipped |= {part for node in nodes if isinstance(node, ast.JoinedStr) for part in node.values}
    for node in nodes:
        if isinstance(node, ast.JoinedStr):
            yield "".join(part.value if isinstance(part, ast.Constant) else "x" for part in node.values)
        elif isinstance(node, ast.Constant) and isinstance(node.value, str) and node not in skipped:
            yield node.value


@pytest.mark.parametrize("spelling", OWN_MEANINGS)
def test_an_ambiguous_word_has_one_meaning(spelling):
    assert {name for name, command in command_tree().items() if spelling in shown_options(command)} == OWN_MEANINGS[spelling]


def test_no_option_has_a_second_long_name_and_no_command_is_hidden():
    for name, command in command_tree().items():
        assert not command.hidden, name
        for option in command.params:
            assert len([word for word in option.opts if word.startswith("--")]) <= 1, (name, option.opts)


def test_every_command_in_a_message_exists_as_it_is_spelled():
    sources = (path for path in PACKAGE.rglob("*.py") if "redis-topologies " in path.read_text())
    advised = {(path.name, line) for path in sources for line in commands_in(*messages_of(path))}
    assert len(advised) > 10
    assert {found: flaws for found in advised if found[1].startswith("redis-") and (flaws := flaws_of(found[1]))} == {}


def test_no_error_has_a_command_typed_into_its_message():
    """--json would not list it. Pass a `Remedy` instead."""
    raised = (
        (path.name, node.lineno, ast.unparse(node))
        for path in PACKAGE.rglob("*.py")
        if "redis-topologies " in (source := path.read_text()) and path.parent.name != "fields"  # pydantic keeps only the text
        for node in ast.walk(ast.parse(source))
        if isinstance(node, ast.Raise)
    )
    assert [(name, line) for name, line, text in raised if re.search(r"`redis-topologies [a-z]+\b(?! \{)", text)] == []


def test_every_command_in_the_manual_exists_as_it_is_spelled():
    pages = [PROJECT_FOLDER / "README.md", *(PROJECT_FOLDER / "docs").rglob("*.md")]
    line = re.compile(r"(?m)(?:^|`)(redis-topologies [a-z][^`#|<>\n\\]*)")
    lines = {(page.name, found) for page in pages for found in line.findall(page.read_text())}
    assert {found: flaws for found in lines if (flaws := flaws_of(found[1]))} == {}


@pytest.mark.parametrize("line", ["redis-topologies restore --replace", "redis-topologies mend", "redis-topologies status --all"])
def test_a_wrong_command_is_noticed(line):
    assert flaws_of(line)
