"""The console behind `make_console`, and its tables. They have a module of their own because rich is slow to import."""

from collections.abc import Collection, Iterable
from typing import Any

from rich import box
from rich.console import Console, ConsoleOptions, RenderableType
from rich.segment import Segment
from rich.table import Table
from rich.text import Text

from topologies.commands._escapes import printable


def new_table(*columns: str, numbers: Collection[str] = (), unwrapped: Collection[str] = (), ruled: bool = True) -> Table:
    """`numbers` are aligned to the right. Without `ruled`, no line stands below the heading, as in the output of `docker ps`."""
    table = Table(box=box.SIMPLE_HEAD if ruled else None, pad_edge=False)
    for name in columns:
        table.add_column(name, justify="right" if name in numbers else "left", no_wrap=name in (*numbers, *unwrapped))
    return table


class PlainConsole(Console):
    """A console that shows control characters as escapes, folds long words in tables, and leaves a broken pipe to `exit_code`."""

    def render_str(self, text: str, **options: Any) -> Text:
        return super().render_str(printable(text), **options)

    def render(self, renderable: RenderableType, options: ConsoleOptions | None = None) -> Iterable[Segment]:
        for column in renderable.columns if isinstance(renderable, Table) else ():
            if not column.no_wrap:
                column.overflow = "fold"
        for segment in super().render(renderable, options):  # a `Text` does not pass through `render_str`
            yield segment if segment.control else segment._replace(text=printable(segment.text))

    def on_broken_pipe(self) -> None:
        raise BrokenPipeError
