"""`ls` shows every stack, whatever is wrong with one of them."""

import json
from pathlib import Path
from types import SimpleNamespace

import pytest

from tests.unit.observations import formed, inventory_of, observed, silent
from topologies.commands import ls
from topologies.commands._command import exit_code
from topologies.docker.engine.labelled_stacks import LabelledStack
from topologies.errors import Unreachable
from topologies.health.observing.facts import Facts
from topologies.stack.pulumi_cli.failures import NoStack

INVENTORY = inventory_of("cluster")


def stack(name, outputs=("inventory",), error=None, silent_nodes=()):
    def read():
        if error:
            raise error
        return outputs

    seen = observed(INVENTORY, formed(INVENTORY) | {node: silent(node) for node in silent_nodes})
    access = SimpleNamespace(inventory=INVENTORY, seen=seen)
    project = SimpleNamespace(folder=Path("/srv"))
    return SimpleNamespace(
        name=name, owner="own", project=project, source=project.folder, is_declared=True, outputs=read, access=lambda: access
    )


STACKS = {
    "ok": stack("a"),
    "degraded": stack("b", silent_nodes=["node-1-2"]),
    "taken down": stack("c", outputs=()),
    "removed": stack("d", error=NoStack("gone")),
    "unreadable": stack("e", error=Unreachable("wrong passphrase")),
}


@pytest.fixture
def listed(monkeypatch, capsys):
    def run(kinds, *options):
        project = SimpleNamespace(stacks=lambda: [STACKS[kind] for kind in reversed(kinds)])
        for finder in ("find_project", "project_for_files"):
            monkeypatch.setattr(ls, finder, lambda: project)
        return exit_code(ls.main, options), capsys.readouterr().out

    monkeypatch.delenv("PULUMI_BACKEND_URL", raising=False)
    monkeypatch.setattr(ls, "noted_programs", dict)
    monkeypatch.setattr(ls, "examine_stack", lambda access: Facts(INVENTORY, access.seen))
    return run


def test_every_stack_has_one_row_with_its_verdict(listed):
    rows = json.loads(listed(list(STACKS), "--json")[1])
    assert [(row["stack"], row["state"], row["nodes"]) for row in rows] == [
        ("a", "ok", 6), ("b", "degraded", 6), ("c", "not up", 0), ("d", "not up", 0), ("e", "unknown", 0)
    ]  # fmt: skip
    assert "unknown: wrong passphrase" in listed(list(STACKS))[1]


@pytest.mark.parametrize(
    ("kinds", "code"), [([], 0), (["ok", "taken down"], 0), (["ok", "unreadable"], 20), (["degraded", "unreadable"], 10)]
)
def test_the_exit_code_is_that_of_the_worst_stack_that_is_up(listed, kinds, code):
    assert listed(kinds)[0] == code


def test_without_stacks_it_says_how_to_begin(listed):
    assert "redis-topologies init" in listed([])[1]
    assert json.loads(listed([], "--json")[1]) == []


def test_stacks_of_other_states_are_listed_and_leave_the_exit_code_alone(listed, monkeypatch):
    found = [LabelledStack("a", "own", 6, ()), LabelledStack("c", "theirs", 3, ()), LabelledStack("x", "theirs", 0, ("data",))]
    monkeypatch.setattr(ls, "stacks_on_chosen_engine", lambda: found)
    code, text = listed(["ok", "taken down"], "--json")
    assert code == 0
    assert [(row["stack"], row["state"], row["nodes"]) for row in json.loads(text)] == [
        ("a", "ok", 6), ("c", "not up", 0), ("c", "other owner", 3), ("x", "other owner", 0)
    ]  # fmt: skip
    assert "sudo and cron" in listed([])[1] and "no stack yet" not in listed([])[1]
