"""Fits a table into a narrow terminal without breaking a word. Rich would narrow its widest columns, whatever they hold."""

from copy import copy
from dataclasses import replace

from rich.console import Console, ConsoleOptions, RenderableType
from rich.measure import Measurement
from rich.table import Column, Table
from rich.text import Text

UNLIMITED_WIDTH = 100_000


def fitted(console: Console, options: ConsoleOptions, table: Table) -> Table | None:
    """The table with each column at least as wide as its longest word; None if those do not fit side by side."""
    unlimited = options.update_width(UNLIMITED_WIDTH)
    full_width = Measurement.get(console, unlimited, table).maximum
    if full_width <= options.max_width:
        return table

    ranges = [_width_range(console, unlimited, column) for column in table.columns]
    widths = [least for least, _ in ranges]
    gaps = full_width - sum(most for _, most in ranges)
    spare = options.max_width - gaps - sum(widths)
    if spare < 0:
        return None
    for _ in range(spare):
        wrapped = [index for index, (_, most) in enumerate(ranges) if widths[index] < most]
        widths[min(wrapped, key=widths.__getitem__)] += 1

    narrow = copy(table)
    narrow.columns = [replace(column, width=width) for column, width in zip(table.columns, widths, strict=True)]
    return narrow


def as_records(table: Table) -> Table:
    """One line for each cell that is not empty, behind its column's heading."""
    records = Table.grid(padding=(0, 2))
    records.add_column(style="dim", no_wrap=True)
    records.add_column()
    for row in zip(*(column.cells for column in table.columns), strict=True):
        for column, cell in zip(table.columns, row, strict=True):
            if not _is_empty(cell):
                records.add_row(column.header, cell)
        records.add_row()
    return records


def _width_range(console: Console, options: ConsoleOptions, column: Column) -> Measurement:
    cells = [Measurement.get(console, options, cell) for cell in (column.header, *column.cells)]
    most = max(cell.maximum for cell in cells)
    least = most if column.no_wrap else max(cell.minimum for cell in cells)
    return Measurement(least, most)


def _is_empty(cell: RenderableType) -> bool:
    return isinstance(cell, str | Text) and not cell
