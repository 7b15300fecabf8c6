"""Shows at a terminal that a command is at work, while it has nothing else to say."""

from collections.abc import Iterator
from contextlib import contextmanager

from rich.progress import BarColumn, Progress, TimeElapsedColumn

from topologies.commands._output import make_console
from topologies.util.progress import Report


@contextmanager
def working() -> Iterator[Report]:
    """A moving bar with the elapsed time, on stderr. Lines for the yielded function appear above it."""
    console = make_console(stderr=True)
    columns = (BarColumn(), TimeElapsedColumn())
    with Progress(*columns, console=console, transient=True, disable=not console.is_terminal) as bar:
        bar.add_task("", total=None)
        yield console.print
