"""The console behind `make_console`, and its tables. They have a module of their own because rich is slow to import."""

from collections.abc import Collection, Iterable
from typing import Any

from rich import box
from rich.console import Console, ConsoleOptions, RenderableType
from rich.segment import Segment
from rich.table import Table
from rich.text import Text

from topologies.commands._escapes import printable
from topologies.commands._whole_words import as_records, fitted

WIDTH_WITHOUT_TERMINAL = 120


def new_table(*columns: str, numbers: Collection[str] = (), unwrapped: Collection[str] = (), ruled: bool = True) -> Table:
    """`numbers` are aligned to the right. Without `ruled`, no line stands below the heading, as in the output of `docker ps`."""
    table = Table(box=box.SIMPLE_HEAD if ruled else None, pad_edge=False)
    for name in columns:
        table.add_column(name, justify="right" if name in numbers else "left", no_wrap=name in (*numbers, *unwrapped))
    return table


class PlainConsole(Console):
    """Shows control characters as escapes, keeps the words of tables whole, and leaves a broken pipe to `exit_code`."""

    def render_str(self, text: str, **options: Any) -> Text:
        return super().render_str(printable(text), **options)

    def render(self, renderable: RenderableType, options: ConsoleOptions | None = None) -> Iterable[Segment]:
        if isinstance(renderable, Table):
            renderable = self._readable(renderable, options or self.options)
        for segment in super().render(renderable, options):  # a `Text` does not pass through `render_str`
            yield segment if segment.control else segment._replace(text=printable(segment.text))

    def _readable(self, table: Table, options: ConsoleOptions) -> Table:
        """A word is folded only if no layout has room for it. A pipe always gets the columns."""
        shown = fitted(self, options, table)
        if shown is None:
            is_narrow = options.max_width < WIDTH_WITHOUT_TERMINAL
            shown = as_records(table) if is_narrow and table.show_header else table
        for column in shown.columns:
            if not column.no_wrap:
                column.overflow = "fold"
        return shown

    def show_cursor(self, show: bool = True) -> bool:  # noqa: ARG002
        """Leave the cursor alone. One that a progress bar hides would stay hidden if the command is killed."""
        return False

    def on_broken_pipe(self) -> None:
        raise BrokenPipeError
