"""`logs` merges the nodes' logs, prints each line once, and goes on when a node is missing."""

from types import SimpleNamespace

import pytest
from docker.errors import NotFound

from tests.unit.observations import inventory_of
from topologies.commands import logs as command
from topologies.commands._command import exit_code
from topologies.errors import ExitCode
from topologies.stack.stack import Stack

INVENTORY = inventory_of("replication", replicas=1)
FIRST, SECOND = (node.container for node in INVENTORY.nodes)


def line(milliseconds, text):
    return b"2026-01-01T00:00:00.%03d000000Z %s\n" % (milliseconds, text)


@pytest.fixture
def containers(monkeypatch):
    """The log of each container; all lines are from one second, so `since` returns all of them again."""
    logs = {FIRST: line(1, b"ready") + line(3, b"key \xff\x1b[2J"), SECOND: line(2, b"syncing")}

    def read(container, **_options):
        if container not in logs:
            raise NotFound(container)
        return logs[container]

    listed = [{"Names": [f"/redis-{INVENTORY.stack}-carrier"]}]
    api = SimpleNamespace(logs=read, containers=lambda **_options: listed)
    engines = SimpleNamespace(on=lambda _host: SimpleNamespace(api=api))
    monkeypatch.setattr(Stack, "access", lambda _stack: SimpleNamespace(inventory=INVENTORY))
    monkeypatch.setattr(command, "StackEngines", lambda *_arguments: engines)
    return logs


@pytest.mark.usefixtures("containers")
def test_lines_are_merged_by_time_and_cannot_control_the_terminal(capsys):
    assert exit_code(command.main, ["--stack", "shop"]) == ExitCode.OK
    assert capsys.readouterr().out.splitlines() == ["node-1 | ready", "node-2 | syncing", r"node-1 | key \xff\x1b[2J"]


def test_a_missing_container_does_not_hide_the_others(containers, capsys):
    del containers[FIRST]
    assert exit_code(command.main, ["--stack", "shop"]) == ExitCode.UNREACHABLE
    assert capsys.readouterr() == ("node-2 | syncing\n", f"the log of node-1 cannot be read: there is no container {FIRST}\n")


def test_following_prints_each_line_once_across_a_replacement(containers, capsys, monkeypatch):
    later_logs = [line(2, b"syncing") + line(4, b"stopping"), None, None, line(9, b"new")]

    def next_poll(_seconds):
        if not later_logs:
            raise KeyboardInterrupt
        containers.pop(SECOND, None)
        if log := later_logs.pop(0):
            containers[SECOND] = log

    monkeypatch.setattr(command.time, "sleep", next_poll)
    assert exit_code(command.main, ["node-2", "-f", "--stack", "shop"]) == ExitCode.INTERRUPTED
    output = capsys.readouterr()
    assert output.out.splitlines() == ["node-2 | syncing", "node-2 | stopping", "node-2 | new"]
    assert output.err.count("cannot be read") == 1


@pytest.mark.usefixtures("containers")
def test_it_says_which_logs_it_has_cut(capsys):
    assert exit_code(command.main, ["--stack", "shop", "--tail", "1"]) == ExitCode.OK
    output = capsys.readouterr()
    assert "ready" not in output.out
    assert output.err == "note: cut to the last 1 lines of node-1; --since or a larger --tail shows more\n"


@pytest.mark.usefixtures("containers")
def test_an_unknown_name_is_answered_with_the_known_ones(capsys):
    assert exit_code(command.main, ["--stack", "shop", "endpoint"]) == ExitCode.USAGE
    assert "has no container 'endpoint'; it has node-1, node-2" in capsys.readouterr().err
