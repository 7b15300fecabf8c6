"""Shows at a terminal that a command is at work, while it has nothing else to say."""

import sys
from collections.abc import Iterator
from contextlib import AbstractContextManager, contextmanager, nullcontext

lazy from rich.progress import BarColumn, Progress, TimeElapsedColumn

from topologies.commands._output import make_console
from topologies.util.progress import Report

_shown: list[Progress] = []


@contextmanager
def working() -> Iterator[Report]:
    """A moving bar with the elapsed time, on stderr. Lines for the yielded function appear above it."""
    console = make_console(stderr=True)
    console.file = sys.stderr  # The checks of `verify` run in pytest, which replaces `sys.stderr`.
    if not console.is_interactive:
        yield console.print
        return
    with Progress(BarColumn(), TimeElapsedColumn(), console=console, transient=True) as bar:
        bar.add_task("", total=None)
        _shown.append(bar)
        try:
            yield console.print
        finally:
            _shown.remove(bar)


def moving_bar() -> AbstractContextManager[object]:
    """`working` for a command that prints nothing until it has its answer. Without a terminal, it imports nothing."""
    return working() if sys.stderr.isatty() else nullcontext()


@contextmanager
def without_bar() -> Iterator[None]:
    """Hide the moving bar while something else needs the terminal, such as a question."""
    for bar in _shown:
        bar.stop()
    yield
    for bar in _shown:
        bar.start()
