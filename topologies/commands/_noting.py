"""Notes the running command for `events`, on each stack that it changes.

A command is noted when it takes a lock of a stack, so one that refuses earlier or finds nothing to do leaves no event.
"""

import os
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Any

from topologies.stack.lock_watchers import watchers
lazy from topologies.events import command_notes
lazy from topologies.events.command_names import command_name, may_change
lazy from topologies.events.location import locate
lazy from topologies.stack import lock
lazy from topologies.stack.stack import Stack

WITHOUT_LOCK = (
    "alerts silence", "backup accept", "backup create", "backup import-key", "backup prune", "backup secret", "backup verify",
    "benchmark", "kept discard",
)  # fmt: skip
"""Commands that are noted as soon as they have found their stack."""
SHOWN_ARGUMENTS = {
    "alerts silence": ("duration",),
    "backup rehearse": ("backup",),
    "backup verify": ("backup",),
    "drill run": ("name",),
    "hosts drain": ("host",),
    "hosts forget": ("host",),
    "hosts resume": ("host",),
    "restore": ("at", "backup"),
    "rotate": ("what",),
}
"""The first of these parameters that has a value is noted. No other is, because it may be a key, a value or a secret."""

_noted: dict[str, command_notes.CommandNote] = {}
"""By the name of the stack."""
_contexts: list[Any] = []
"""Typer's context of the running command."""


def remember_contexts(command: Any) -> None:
    """Make a command and its subcommands tell this module when they run."""
    for inner in getattr(command, "commands", {}).values():
        remember_contexts(inner)
    invoke = command.invoke

    def remembering(context: Any) -> Any:
        _contexts[:] = [context]
        return invoke(context)

    command.invoke = remembering


@contextmanager
def noting_locks() -> Iterator[None]:
    """Commands are noted only within this block."""
    watchers.append(_on_lock)
    try:
        yield
    finally:
        watchers.pop()


def note_if_without_lock(stack: Stack, context: Any) -> None:
    if _on_lock in watchers and command_of(context) in WITHOUT_LOCK:
        _begin(stack, context, may_remove_containers=False)


def note_client(stack: Stack, words: Sequence[str]) -> None:
    """Note `cli` before the process becomes the client, unless its command only reads. Only the command's name is kept."""
    name = command_name(words)
    if name is None or may_change(name):
        command_notes.CommandNote(f"cli {name}" if name else "cli", partial(locate, stack)).note_without_end("cli")


def note_end(exit_code: int) -> None:
    while _noted:
        _, note = _noted.popitem()
        note.end(exit_code)


def _on_lock(stack: Stack, task: str) -> None:
    if task != lock.DIGEST:
        _begin(stack, _contexts[0], may_remove_containers=task in (lock.UPDATE, lock.ROTATION, lock.RESTORE))


def _begin(stack: Stack, context: Any, may_remove_containers: bool) -> None:
    if stack.name in _noted or context.params.get("dry_run") or "--preview-only" in context.args:
        return
    command = command_of(context)
    words = " ".join((command, *_shown_words(command, context.params)))
    source = (lambda: stack.source) if command == "up" else None  # Only `up` applies a spec.
    note = command_notes.CommandNote(words, partial(locate, stack), source=source)
    _noted[stack.name] = note
    os.environ[command_notes.VARIABLE] = "1"
    note.begin(may_remove_containers)


def command_of(context: Any) -> str:
    """For example `up` or `backup create`, also if it runs as a script."""
    function = context.command.callback
    name = function.__module__.rpartition(".")[2].replace("_", "-")
    return str(name if function.__name__ == "main" else f"{name} {context.command.name}")


def _shown_words(command: str, parameters: dict[str, Any]) -> Iterator[str]:
    values = [parameters[name] for name in SHOWN_ARGUMENTS.get(command, ()) if parameters.get(name)]
    if values:
        yield Path(str(values[0])).name  # A drill may be a file.
    if any(parameters.get(name) is True for name in ("accept_loss", "replace", "takeover")):
        yield "--accept-loss"
