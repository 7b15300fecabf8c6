"""When the current folder points to another stack than the one that a command has found."""

from pathlib import Path

import pytest

from tests.unit.stack.test_find_project import brought_up, installed  # noqa: F401 - a fixture
from topologies.stack.find_project import find_project
from topologies.stack.intended_stack import doubt_about, note_about


def found_in(folder, name, monkeypatch, files=(), text="topology: sentinel\n"):
    """The stack `redis` of a/redis.yaml, as a command in `folder` finds it."""
    brought_up("a/redis.yaml")
    for file in map(Path, files):
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(text)
    Path(folder).mkdir(parents=True, exist_ok=True)
    monkeypatch.chdir(folder)
    return find_project(name).stack(name)


@pytest.mark.parametrize(
    ("folder", "name", "other"),
    [
        ("b", None, "b/redis.yaml"),
        ("b", "redis", "b/redis.yaml"),
        ("b", None, "b/blog.yml"),
        ("b", None, "b/deploy/redis.yaml"),
        ("b/src", None, "b/redis.yaml"),
        (".", None, "b/redis.yaml"),
    ],
)
def test_a_spec_of_another_project_raises_a_doubt(folder, name, other, monkeypatch, tmp_path):
    stack = found_in(folder, name, monkeypatch, [other])
    assert doubt_about(stack) == f"stack redis belongs to the spec {tmp_path}/a/redis.yaml, not to {tmp_path / other}"


@pytest.mark.parametrize(
    ("folder", "name", "files"),
    [
        ("a", None, ["a/blog.yaml", "a/old/redis.yaml", "b/redis.yaml"]),
        ("a/src", None, ["redis.yaml"]),
        (".", None, []),
        ("b", "redis", ["b/blog.yaml"]),
    ],
)
def test_what_is_not_ambiguous_needs_no_word(folder, name, files, monkeypatch):
    assert note_about(found_in(folder, name, monkeypatch, files)) is None


def test_a_file_of_another_tool_is_no_spec_but_a_distant_stack_is_named(monkeypatch):
    stack = found_in("b", None, monkeypatch, ["b/redis.yaml"], "services:\n  redis:\n    topology: none\n")
    assert doubt_about(stack) is None
    assert "a/redis.yaml" in note_about(stack)


def test_a_job_may_name_a_stack_whose_checkout_is_gone(monkeypatch, tmp_path):
    stack = found_in("b", "redis", monkeypatch, ["b/redis.yaml"])
    (tmp_path / "a" / "redis.yaml").unlink()
    assert doubt_about(stack) is None
