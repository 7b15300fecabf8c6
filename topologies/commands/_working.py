"""Shows at a terminal that a command is at work, while it has nothing else to say."""

import sys
from collections.abc import Iterator
from contextlib import contextmanager

from rich.progress import BarColumn, Progress, TimeElapsedColumn

from topologies.commands._output import make_console
from topologies.util.progress import Report

_shown: list[Progress] = []


@contextmanager
def working() -> Iterator[Report]:
    """A moving bar with the elapsed time, on stderr. Lines for the yielded function appear above it."""
    console = make_console(stderr=True)
    console.file = sys.stderr  # The checks of `verify` run in pytest, which replaces `sys.stderr`.
    columns = (BarColumn(), TimeElapsedColumn())
    with Progress(*columns, console=console, transient=True, disable=not console.is_terminal) as bar:
        bar.add_task("", total=None)
        _shown.append(bar)
        try:
            yield console.print
        finally:
            _shown.remove(bar)


@contextmanager
def without_bar() -> Iterator[None]:
    """Hide the moving bar while something else needs the terminal, such as a question."""
    for bar in _shown:
        bar.stop()
    yield
    for bar in _shown:
        bar.start()
