"""The ranges of options that several commands have. An upper end also refuses `inf` and `nan`."""

from typing import Any

import typer

LONGEST_SECONDS = 86_400
HIGHEST_RATE = 10_000_000


def seconds_option(*names: str, help_text: str) -> Any:
    return typer.Option(*names, min=0, max=LONGEST_SECONDS, metavar="SECONDS", help=help_text)


def rate_option(help_text: str) -> Any:
    """Requests per second, where 0 stands for no limit."""
    return typer.Option(min=0, max=HIGHEST_RATE, callback=_zero_or_at_least_one, help=help_text)


def _zero_or_at_least_one(rate: float) -> float:
    if 0 < rate < 1:
        raise typer.BadParameter("the lowest rate is 1 per second, and 0 means no limit")
    return rate
