"""The log file of all commands, and `-v`, which also prints the log.

Modules write to `logging.getLogger(__name__)` and pass no secret. Masking is the second line of defense, for the text of errors.
"""

import copy
import logging
import os
import sys
from collections.abc import Sequence
from functools import cache
from io import TextIOWrapper
from logging.handlers import RotatingFileHandler
from pathlib import Path
from typing import Annotated, Any

import typer

from topologies import __version__
from topologies.commands._escapes import printable
from topologies.util.secret_text import masked

FILE_BYTES = 2 * 1024**2
OLD_FILES = 2
VERBOSE = ("-v", "--verbose")
PULUMI_OUTPUT = "--verbose=0"
"""Pulumi's default. Like every option of its display, it brings Pulumi's own output in place of our progress."""

_package = logging.getLogger("topologies")
_package.addHandler(logging.NullHandler())
log = logging.getLogger(__name__)


class _Formatter(logging.Formatter):
    def format(self, record: logging.LogRecord) -> str:
        return printable(masked(super().format(record)))


class _LogFile(RotatingFileHandler):
    """Only its owner can read it. A full disk does not disturb the command."""

    def _open(self) -> TextIOWrapper:
        descriptor = os.open(self.baseFilename, os.O_WRONLY | os.O_APPEND | os.O_CREAT, 0o600)
        return os.fdopen(descriptor, "a", encoding="utf-8", errors="backslashreplace")

    def handleError(self, record: logging.LogRecord) -> None:
        if not isinstance(sys.exception(), OSError):
            super().handleError(record)


class _Terminal(logging.Handler):
    def emit(self, record: logging.LogRecord) -> None:
        print(self.format(record), file=sys.stderr, flush=True)


def start_log(file: Path, arguments: Sequence[str]) -> None:
    """Log to a file from here on. Where it cannot be written, the command runs without one."""
    _package.setLevel(logging.DEBUG)
    try:
        for folder in (file.parent.parent, file.parent):
            folder.mkdir(0o700, parents=True, exist_ok=True)
        handler = _LogFile(file, maxBytes=FILE_BYTES, backupCount=OLD_FILES)
    except OSError:
        return
    handler.setFormatter(_Formatter("%(asctime)s [%(process)d] %(name)s: %(message)s"))
    _package.addHandler(handler)
    log.info("version %s, Python %s: %s", __version__, sys.version.split()[0], " ".join(_without_values(arguments)))


def _without_values(arguments: Sequence[str]) -> list[str]:
    """The command and the names of its options. Any other word may be a password, as in `cli AUTH …`."""
    command = [word for word in arguments if word not in VERBOSE][:1]
    return [*command, *(word.partition("=")[0] for word in arguments if word.startswith("--") and word not in command)]


def log_file() -> str | None:
    return next((handler.baseFilename for handler in _package.handlers if isinstance(handler, _LogFile)), None)


def is_verbose() -> bool:
    return any(isinstance(handler, _Terminal) for handler in _package.handlers)


def set_verbose(is_wanted: bool) -> None:
    """Print the log to stderr, or stop that."""
    _package.handlers = [handler for handler in _package.handlers if not isinstance(handler, _Terminal)]
    if is_wanted:
        handler = _Terminal()
        handler.setFormatter(_Formatter("%(asctime)s %(message)s", "%H:%M:%S"))
        _package.addHandler(handler)
        _package.setLevel(logging.DEBUG)


def add_verbose_option(command: Any) -> None:
    """Give `-v` to a command and its subcommands. Those that pass options on to another program use `take_verbose`."""
    for inner in getattr(command, "commands", {}).values():
        add_verbose_option(inner)
    if not command.context_settings.get("ignore_unknown_options"):
        command.params.append(copy.copy(_option()))


@cache
def _option() -> Any:
    template = typer.Typer(add_completion=False)
    template.command()(_verbose_option)
    (option,) = typer.main.get_command(template).params
    option.expose_value = False
    return option


def _apply(is_given: bool) -> None:
    if is_given:
        set_verbose(True)


def _verbose_option(
    _is_given: Annotated[bool, typer.Option(*VERBOSE, help="Print the log to stderr.", callback=_apply, is_eager=True)] = False,
) -> None:
    """Declares the option."""


def take_verbose(options: Sequence[str]) -> list[str]:
    """Apply `-v` among options for Pulumi, and return what Pulumi gets. With a number, as in `-v 3`, it is Pulumi's own."""
    others = [
        word for word, following in zip(options, [*options[1:], ""], strict=False) if word not in VERBOSE or following.isdigit()
    ]
    if len(others) < len(options):
        set_verbose(True)
    return [PULUMI_OUTPUT, *others] if is_verbose() else others
