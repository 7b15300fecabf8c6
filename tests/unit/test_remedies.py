"""Advice is a value, from which messages and JSON are rendered."""

import json
import pickle

import pytest

from tests.unit.commands.test_vocabulary import flaws_of
from topologies.commands import _command
from topologies.commands._command import JSON_ERRORS, JsonOption, StackOption, exit_code
from topologies.errors import CheckFailed, InvalidInput
from topologies.remedies import PROGRAM, Advice, Blank, Remedy, advised, as_json, by_hand
from topologies.spec.host_names import LOCAL_HOST
from topologies.stack.pulumi_cli.failure_log import VARIABLE, combined, failure_log, record

UP = "redis-topologies up --stack shop"
TAKEOVER = Remedy.TAKEOVER("shop", "--to", "node-2", when="if node-1 is lost", first="make room", gives_up="its last writes")


def commands(advice, options=()):
    return [step["command"] for step in as_json(advice, options)]


@pytest.mark.parametrize(
    ("advice", "command"),
    [
        (Remedy.UP("shop"), UP),
        (Remedy.UP("shop", "my shop.yaml", "--set", "a=b c"), "redis-topologies up 'my shop.yaml' --stack shop --set 'a=b c'"),
        (Remedy.FORGET_HOST_WITH_LOSS("shop", "h1"), "redis-topologies hosts forget h1 --stack shop --accept-loss"),
        (Remedy.DELETE_VOLUMES("ssh://h1", "a", "b"), "docker -H ssh://h1 volume rm a b"),
        (Remedy.DOCKER_LOGS(None, "$(x)"), "docker logs '$(x)'"),
    ],
)
def test_a_command_is_a_line_for_a_shell(advice, command):
    assert advice.command() == command


@pytest.mark.parametrize("remedy", [remedy for remedy in Remedy if remedy.words and remedy.words[0] != "docker"])
def test_every_kind_of_advice_is_a_command_that_exists(remedy):
    assert remedy().command().startswith(PROGRAM)
    assert flaws_of(remedy().command()) == []


def test_the_cost_is_said_before_the_command():
    command = "redis-topologies switchover --stack shop --accept-loss --to node-2"
    assert TAKEOVER.line() == f"if node-1 is lost, make room, then give up its last writes: {command}"
    assert str(CheckFailed("no primary", Remedy.UP("shop"), TAKEOVER)) == (
        f"no primary; run `{UP}`. If node-1 is lost, make room, then give up its last writes with `{command}`"
    )


def test_commands_that_give_up_data_are_marked_and_come_last():
    found = as_json([Remedy.ABANDON_RESTORE("shop"), Remedy.DELETE_DATA("shop"), Remedy.UP("shop"), Remedy.UP("shop", when="x")])
    assert [(step["command"].split()[1], step["gives_up_data"]) for step in found] == [
        ("up", False),
        ("restore", True),
        ("down", True),
    ]


def test_what_cannot_be_run_is_not_listed():
    assert as_json([Remedy.UP("shop", Blank("FILE")), by_hand("wait")]) == []


def test_advice_names_the_project_that_the_command_was_given():
    found = commands([Remedy.UP("shop", "--yes"), Remedy.PULUMI("dev", "cancel")], ["--project", "my shop"])
    assert found == [f"{UP} --project 'my shop' --yes", "redis-topologies pulumi cancel --stack dev"]


@pytest.mark.parametrize(
    ("advice", "command"),
    [
        (Remedy.STORE_SECRET(None, "password"), "redis-topologies backup secret password --stack shop --project app"),
        (Remedy.UP(), f"{UP} --project app"),
        (Remedy.UP("other"), "redis-topologies up --stack other --project app"),
        (Remedy.UP(None, "new.yaml"), "redis-topologies up new.yaml"),
        (Remedy.LIST_STACKS(), "redis-topologies ls"),
        (Remedy.DOCKER_LOGS(LOCAL_HOST, "node"), "docker logs node"),
    ],
)
def test_the_advice_of_a_refusal_finds_the_stack_as_the_refused_command_did(advice, command, monkeypatch, capfd):
    def refuse(stack: StackOption, _as_json: JsonOption = False):
        raise CheckFailed(f"{stack} refuses", advice)

    monkeypatch.setattr(_command, "project_of", lambda *_: None)
    monkeypatch.setattr(_command, "chosen_stack", lambda _, name: name)
    assert exit_code(refuse, ["--stack", "shop", "--project", "app", "--json"]) == 10
    text, data = capfd.readouterr().err.splitlines()
    assert text == f"shop refuses; run `{command}`"
    assert [step["command"] for step in json.loads(data)["advice"]] == [command]


def test_a_command_in_a_users_text_is_no_advice():
    assert CheckFailed("the key `redis-topologies down --stack shop --data delete` differs").advice == ()


def test_an_error_keeps_the_advice_of_its_parts():
    inner = InvalidInput("refused:", (advised("a", Remedy.UP("shop")), "b", advised("c", TAKEOVER)))
    outer = CheckFailed("nothing was changed: ", inner)
    outer.add("\n", Remedy.STATUS("shop"))
    assert outer.advice == (Remedy.UP("shop"), TAKEOVER, Remedy.STATUS("shop"))
    assert pickle.loads(pickle.dumps(outer)).advice == outer.advice  # noqa: S301


def test_advice_reaches_the_command_from_the_processes_below_pulumi(monkeypatch):
    assert Advice.restored(json.loads(json.dumps(TAKEOVER.stored()))) == TAKEOVER
    with failure_log() as failures:
        monkeypatch.setenv(VARIABLE, failures.variables[VARIABLE])
        record(CheckFailed("no primary", TAKEOVER))
        assert combined(failures.read()).advice == (TAKEOVER,)


@pytest.mark.parametrize(("arguments", "variable"), [(["--json"], ""), ([], "1")])
def test_a_refusal_ends_with_a_line_of_json(arguments, variable, monkeypatch, capfd):
    def refuse(_as_json: JsonOption = False):
        raise CheckFailed("node-1 is stopped", Remedy.UP("shop", first="make room"))

    monkeypatch.setenv(JSON_ERRORS, variable)
    assert exit_code(refuse, arguments) == 10
    printed = capfd.readouterr()
    assert printed.out == ""
    assert json.loads(printed.err.splitlines()[-1]) == {
        "error": f"node-1 is stopped; make room, then run `{UP}`",
        "exit_code": 10,
        "advice": [{"command": UP, "gives_up_data": False, "gives_up": None, "when": None, "first": "make room"}],
    }


def test_what_programs_read_from_an_error_is_plain_text():
    error = InvalidInput("refused:", (advised("a", Remedy.UP("shop")),))
    text = f"refused:\n  - a; run `{UP}`"
    assert error.args == (text,)
    assert error.explanation == text
    assert error.problems == (f"a; run `{UP}`",)
