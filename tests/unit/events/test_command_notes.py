"""A command is noted with its changes and its commit, and no failure of that reaches the command."""

import subprocess
import threading
from types import SimpleNamespace

import pytest

from topologies.errors import Unreachable
from topologies.events import command_notes
from topologies.events.command_events import command_events
from topologies.events.command_names import command_name, may_change
from topologies.events.command_notes import CommandNote, describe_changes, git_commit
from topologies.events.event_files import FoundNode
from topologies.events.location import Location
from topologies.spec.fields.stack import Spec
from topologies.util.event_record import parse_records


def spec(**fields):
    return Spec.model_validate({"topology": "standalone", **fields})


@pytest.fixture
def written(monkeypatch):
    """The lines that hosts have taken. The host `refusing` fails, and `silent` never answers."""
    lines, end = [], threading.Event()

    def connect(address, _seconds):
        if address == "silent":
            end.wait()
        if address != "working":
            raise Unreachable(address)
        return SimpleNamespace(close=lambda: None)

    monkeypatch.setattr(command_notes, "docker_client", connect)
    monkeypatch.setattr(command_notes, "find_nodes", lambda *_: [FoundNode("node-1", False, "id", "running")])
    monkeypatch.setattr(command_notes, "append", lambda *arguments: lines.extend(record.line for _, record in arguments[3]))
    monkeypatch.setattr(command_notes.socket, "gethostname", lambda: "laptop.example.com")
    monkeypatch.setenv("SUDO_USER", "bob")
    yield lines
    end.set()


def texts(lines):
    return [event.text for event in command_events(list(parse_records("node-1", "\n".join(lines))))]


def test_a_change_is_noted_once_and_waits_for_no_broken_host(written, monkeypatch):
    monkeypatch.setattr(command_notes, "WAIT_SECONDS", 3600)
    engines = {name: name for name in ("silent", "refusing", "working")}
    before, after = (Location("shop", "me", engines, spec(parameters={"hz": hz})) for hz in (10, 30))
    CommandNote("up", lambda: after, before=before).end(10)
    assert texts(written) == ["bob@laptop: up, exit 10: parameters.hz 10 -> 30"]


def test_a_stack_that_cannot_be_found_fails_no_command(written):
    note = CommandNote("up", lambda: 1 / 0)
    note.begin(may_remove_containers=True).join()
    note.end(0)
    assert written == []


@pytest.mark.parametrize(
    ("fields", "text"),
    [
        ('"command":"up","has_end":true', "up, still running or killed"),
        ('"command":"drill run crash-primary","exit_code":10', "drill run crash-primary, objective missed, exit 10"),
        ('"command":"backup rehearse latest","exit_code":0', "backup rehearse latest, ok, exit 0"),
        ('"command":"restore latest","exit_code":69', "restore latest, failed, exit 69"),
        ('"command":"cli GET"', "cli GET"),
    ],
)
def test_the_result_of_a_command(fields, text):
    assert texts(['{"at":1,"kind":"command","id":"a","user":"u","machine":"m",' + fields + "}"]) == [f"u@m: {text}"]


def test_changes_hold_no_secret():
    before = spec(monitoring={"webhook": "https://example.com/first-secret"}, backup={"repository": "rest:https://a/"})
    after = spec(monitoring={"webhook": "https://example.com/second-secret"}, backup={"repository": "rest:https://b/"})
    assert describe_changes(before, after)["changes"] == [
        {"field": "backup.repository", "old": "rest:https://a/", "new": "rest:https://b/"}
    ]


@pytest.mark.parametrize(
    ("words", "name"),
    [(["get", "set"], "GET"), (["config", "set", "x"], "CONFIG SET"), (["AUTH", "pw"], "AUTH"), (["hunter2"], None),
     (["--scan", "get"], None), ([], None)],
)  # fmt: skip
def test_only_the_name_of_a_known_command_is_kept(words, name):
    assert command_name(words) == name


def test_only_commands_that_may_change_something_count():
    names = ("GET", "INFO", "PING", "SCAN", "SET", "FLUSHALL", "CONFIG SET", "EVAL", "SHUTDOWN", "CLIENT PAUSE")
    assert list(filter(may_change, names)) == list(names[4:])


def test_the_commit_says_whether_the_spec_differs_from_it(tmp_path):
    file, other = tmp_path / "shop.yaml", tmp_path / "new.yaml"
    file.write_text("a")
    other.write_text("b")
    git = ["git", "-C", tmp_path, "-c", "user.name=test", "-c", "user.email=test@example.com"]
    subprocess.run([*git, "init"], check=True, capture_output=True)
    assert git_commit(file) == {}
    subprocess.run([*git, "add", file], check=True)
    subprocess.run([*git, "commit", "-qm", "Add"], check=True)
    commit = subprocess.check_output([*git, "rev-parse", "HEAD"], text=True).strip()
    assert git_commit(file) == {"git_commit": commit, "has_uncommitted_edits": False}
    assert git_commit(other)["has_uncommitted_edits"]
    file.write_text("c")
    assert git_commit(tmp_path)["has_uncommitted_edits"]
