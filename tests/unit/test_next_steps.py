"""Advice is taken from the text of a message."""

import json

import pytest

from topologies.commands._command import JSON_ERRORS, JsonOption, exit_code
from topologies.errors import CheckFailed
from topologies.next_steps import NextStep, advice_in

UP = "redis-topologies up --stack shop"


@pytest.mark.parametrize(
    "text",
    [UP, f"run `{UP}` first", f"check the network, then {UP}; or wait", f"start it ({UP}).", f"run {UP}. Nothing was changed"],
)
def test_a_command_is_found_however_a_sentence_holds_it(text):
    assert advice_in(text) == (NextStep(UP, gives_up_data=False),)


def test_abandoning_a_restore_gives_up_data():
    assert advice_in("give it up with `redis-topologies restore --stack shop --abandon`")[0].gives_up_data


def test_commands_that_give_up_data_are_marked_and_come_last():
    lossy = ("redis-topologies switchover --stack shop --accept-loss", "redis-topologies down --stack shop --data delete")
    found = advice_in([*lossy, f"{UP} --set change.accept_loss=true", UP, UP])
    assert [step.gives_up_data for step in found] == [False, True, True, True]
    assert [step.command for step in found][:3] == [UP, *lossy]


@pytest.mark.parametrize("text", ["`redis-topologies up FILE --stack shop`", "install redis-topologies again", "docker is slow"])
def test_what_cannot_be_run_is_no_advice(text):
    assert advice_in(text) == ()


def test_advice_names_the_project_that_the_command_was_given():
    (step,) = advice_in(f"`{UP} --yes`", ["--project", "my shop"])
    assert step.command == f"{UP} --project 'my shop' --yes"


@pytest.mark.parametrize(("arguments", "variable"), [(["--json"], ""), ([], "1")])
def test_a_refusal_ends_with_a_line_of_json(arguments, variable, monkeypatch, capfd):
    def refuse(_as_json: JsonOption = False):
        raise CheckFailed(f"node-1 is stopped; run `{UP}`")

    monkeypatch.setenv(JSON_ERRORS, variable)
    assert exit_code(refuse, arguments) == 10
    printed = capfd.readouterr()
    assert printed.out == ""
    assert json.loads(printed.err.splitlines()[-1]) == {
        "error": f"node-1 is stopped; run `{UP}`",
        "exit_code": 10,
        "advice": [{"command": UP, "gives_up_data": False}],
    }
