"""A table that leaves out columns in a narrow terminal, so that names and numbers stay whole. A pipe gets all of them."""

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass

from rich import box
from rich.console import Console, ConsoleOptions, JustifyMethod
from rich.table import Table
from rich.text import Text

from topologies.commands._console import WIDTH_WITHOUT_TERMINAL

WRAPPED_WIDTH = len("10923-16383")
COLUMN_GAP = 3


@dataclass(frozen=True)
class FittingTable:
    """`rows` have the same columns; `numbers` are aligned to the right, and only `wrapped` ones take several lines."""

    rows: Sequence[Mapping[str, Text]]
    numbers: Collection[str]
    wrapped: Collection[str]
    left_out_first: Sequence[str]

    def __rich_console__(self, console: Console, options: ConsoleOptions) -> Iterator[Table]:
        columns = list(self.rows[0])
        for name in self.left_out_first if options.max_width < WIDTH_WITHOUT_TERMINAL else ():
            if name in columns and sum(map(self._width, columns)) > options.max_width:
                columns.remove(name)
        shown = Table(box=box.SIMPLE_HEAD, pad_edge=False)
        for name in columns:
            justify: JustifyMethod = "right" if name in self.numbers else "left"
            shown.add_column(name, justify=justify, no_wrap=name not in self.wrapped, overflow="fold")
        for row in self.rows:
            shown.add_row(*(row[name] for name in columns))
        yield shown

    def _width(self, column: str) -> int:
        longest = max(len(column), *(len(row[column]) for row in self.rows))
        return (min(longest, WRAPPED_WIDTH) if column in self.wrapped else longest) + COLUMN_GAP
