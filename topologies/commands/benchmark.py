"""Measures throughput and latency of a running stack from inside its network, and compares two runs: see the guide on tuning."""

from pathlib import Path
from statistics import median
from typing import Annotated

import typer
lazy from rich.console import Console

from topologies.commands._command import JsonOption, StackOption
from topologies.commands._numbers import rate_option
from topologies.commands._output import make_console, print_json
from topologies.errors import ExitCode, InvalidInput
lazy from topologies.commands._console import new_table
lazy from topologies.tuning.benchmark.measure import run as run_benchmark
lazy from topologies.tuning.benchmark.result import FIGURES, Comparison, LoadSettings, Result, Round, compare, read_result
lazy from topologies.util.user_files import read_user_text

SATURATED = 0.9
"""Part of a processor from which a client process is the bottleneck."""


def main(
    stack: StackOption,
    as_json: JsonOption = False,
    before: Annotated[
        Path | None,
        typer.Option("--compare", metavar="FILE", help="An earlier result (--json) to compare with.", show_default=False),
    ] = None,
    clients: Annotated[int, typer.Option(min=1, max=5000, help="Connections, spread over the primaries.")] = 24,
    rate: Annotated[float, rate_option("Requests per second; 0: as many as the stack answers.")] = 0,
    reads: Annotated[float, typer.Option(min=0, max=1, help="Part of the requests that are GET; the others are SET.")] = 0.8,
    size: Annotated[int, typer.Option(min=1, max=100_000, help="Bytes of a value.")] = 100,
    keys: Annotated[int, typer.Option(min=100, max=1_000_000, help="Number of keys; they expire after an hour.")] = 10_000,
    processes: Annotated[int, typer.Option(min=1, max=64, help="Client processes; one sends some ten thousand requests/s.")] = 1,
    rounds: Annotated[int, typer.Option(min=3, max=100, help="Measurements; their spread is the noise.")] = 5,
    seconds: Annotated[float, typer.Option(min=0.5, max=3600, help="Length of a measurement.")] = 3.0,
) -> ExitCode:
    """Run GET and SET on a healthy stack and show requests per second and latency.

    Exit code 10 when a figure is worse than in the run to compare with, 20 when requests were refused.
    """
    load = LoadSettings(clients, rate, reads, size, keys, processes, seconds)
    earlier = _read(before) if before else None
    messages = make_console(stderr=True)

    def report(one: Round) -> None:
        messages.print(
            f"{one.requests_per_second:>10,.0f} requests/s, p50 {one.p50_ms:.2f} ms, p99 {one.p99_ms:.2f} ms", markup=False
        )

    result = run_benchmark(stack.access(), load, rounds, report)
    compared = compare(earlier, result) if earlier else ()
    if as_json:
        print_json(result.as_data() | ({"comparison": [vars(one) for one in compared]} if earlier else {}))
    else:
        _show(make_console(), result, compared)
    if result.errors:
        return ExitCode.UNKNOWN
    return ExitCode.MISSED if any(one.verdict == "worse" for one in compared) else ExitCode.OK


def _read(path: Path) -> Result:
    try:
        return read_result(read_user_text(path), str(path))
    except OSError as error:
        raise InvalidInput(f"{path} cannot be read: {error}; save the output of `benchmark --json` there") from None


def _show(console: Console, result: Result, compared: tuple[Comparison, ...]) -> None:
    if compared:
        changes = ("before", "now", "change", "noise")
        table = new_table("", *changes, "verdict", numbers=changes)
        for one in compared:
            cells = (f"{one.before:,.2f}", f"{one.after:,.2f}", f"{one.change:+.0%}", f"±{one.noise:.0%}", one.verdict)
            table.add_row(FIGURES[one.figure], *cells)
    else:
        spread = ("median", "least", "most")
        table = new_table("", *spread, numbers=spread)
        for figure, name in FIGURES.items():
            values = result.values(figure)
            table.add_row(name, *(f"{value:,.2f}" for value in (median(values), min(values), max(values))))
    console.print(table, markup=False)
    if max(result.values("client_load")) >= SATURATED:
        console.print("a client process used a whole CPU: the stack can do more; use more --processes", style="yellow")
    for name, count in result.errors.items():
        console.print(f"{count:,} requests were refused with {name}: these figures prove nothing", style="red", markup=False)
