"""Terminal output of all commands. Keys, file names and logs are printed as they are, in any locale."""

import codecs
import io
import json
import os
import sys
from typing import Any

lazy from rich.console import Console

from topologies.commands._escapes import escaped
lazy from topologies.commands._console import WIDTH_WITHOUT_TERMINAL, PlainConsole

_ASCII = {"…": "...", "─": "-", "▶": ">", "·": "*", "●": "*", "○": "o", "◇": "+", "├": "+", "└": "+", "×": "x", "±": "+-"}
_ASCII_FALLBACK = "topologies.ascii"


def make_console(*, stderr: bool = False) -> Console:
    """A console that prints text as it is, and with wide lines for a pipe."""
    console = PlainConsole(stderr=stderr, highlight=False, markup=False, emoji=False, soft_wrap=stderr)
    if not console.is_terminal and "COLUMNS" not in os.environ:
        console.width = WIDTH_WITHOUT_TERMINAL
    return console


def print_json(data: Any) -> None:
    """Print data for programs to stdout. JSON is UTF-8, so on any other stream it uses escapes."""
    is_utf8 = codecs.lookup(sys.stdout.encoding or "utf-8").name == "utf-8"
    sys.stdout.write(json.dumps(data, indent=2, ensure_ascii=not is_utf8) + "\n")


def replace_closed_streams() -> None:
    """Open /dev/null for each standard stream that the caller has closed, as with `<&-`."""
    for name, mode in (("stdin", "r"), ("stdout", "w"), ("stderr", "w")):
        if getattr(sys, name) is None:
            descriptor = os.open(os.devnull, os.O_RDWR)  # gets the lowest free number, which is that of the stream
            os.set_inheritable(descriptor, True)
            setattr(sys, name, os.fdopen(descriptor, mode, encoding="utf-8"))


def tolerate_any_locale() -> None:
    """Make stdout and stderr write a substitute for a character that their encoding lacks, instead of raising."""
    codecs.register_error(_ASCII_FALLBACK, _substitute)
    for stream in (sys.stdout, sys.stderr):
        if isinstance(stream, io.TextIOWrapper):
            stream.reconfigure(errors=_ASCII_FALLBACK)


def _substitute(error: UnicodeError) -> tuple[str, int]:
    if not isinstance(error, UnicodeEncodeError):
        raise error
    return "".join(_ASCII.get(letter) or escaped(letter) for letter in error.object[error.start : error.end]), error.end
