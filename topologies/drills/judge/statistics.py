"""Summaries of figures."""

from collections.abc import Iterable
from dataclasses import dataclass
from statistics import median


@dataclass(frozen=True)
class Summary:
    """Smallest, median and largest of several figures, and the figures themselves in their order."""

    least: float
    middle: float
    most: float
    values: tuple[float, ...]


def summarise(values: Iterable[float | None]) -> Summary | None:
    """The summary of the figures that are known, or None if there are none."""
    known = tuple(value for value in values if value is not None)
    return Summary(min(known), median(known), max(known), known) if known else None
