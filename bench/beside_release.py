"""Measures this checkout beside an earlier commit, in one run, to show what a change costs.

usage: python -m bench.beside_release COMMIT [MEASUREMENT …] [--rounds N]

Each side runs this file with its own `topologies` and `bench`, so a measurement may use only what both of them have.
"""

import json
import os
import site
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Annotated

import typer
from rich.table import Table

from bench import failover, idle, planned_failover, resharding
from bench.comparison import Comparison
from bench.crash_targets import our_stack
from bench.pulumi_stack import ROOT, pulumi_stack
from topologies.commands._command import run
from topologies.commands._output import make_console
from topologies.errors import ExitCode, UsageError
from topologies.operations.reshard.move_slots import carry_out
from topologies.operations.reshard.proposal import propose
from topologies.spec.engine_candidates import BUILD_IMAGES
from topologies.throwaway.stack import throwaway_stack
lazy from bench.earlier_commit import export  # the earlier commit lacks it

Samples = Iterator[tuple[str, str, float]]
"""The name of a figure, its unit, and one value."""
RATIO = 1.1
TOPOLOGIES = ("sentinel", "cluster")


def _crashes(rounds: int) -> Samples:
    with our_stack({"topology": "sentinel"}) as sentinel, our_stack({"topology": "cluster"}) as cluster:
        for _ in failover._paced(rounds):
            for target in (sentinel, cluster):
                yield f"no writes after a crash, {target.topology}", "s", failover._crash(target)[0].seconds
                failover.await_replicas(target)


def _planned_failovers(rounds: int) -> Samples:
    with throwaway_stack({"topology": "sentinel"}, "bench", "planned") as stack:
        for _ in range(rounds):
            yield "longest pause in a switchover", "s", planned_failover._switch_over(stack.access).longest_pause
            yield "longest pause in a stop", "s", planned_failover._stop_primary(stack.access).longest_pause


def _atomic_resharding(rounds: int) -> Samples:
    for engine in ("redis-8.8", "valkey-9.1"):
        with throwaway_stack(resharding._spec(engine, 1), "bench", "reshard") as stack:
            home = dict(resharding._slots(stack.access).owners)
            resharding.fill(stack.access)
            for _ in range(rounds):
                yield f"moving a key on {engine}", "µs", 1e6 / resharding.move_slots(stack.access)
                carry_out(stack.access, propose(stack.access, placement=home), report=lambda _line: None)


def _first_up(rounds: int) -> Samples:
    for _ in range(rounds):
        with pulumi_stack("first-up", {"topology": "cluster"}) as stack:
            yield "first up of a cluster", "s", stack.up_seconds


def _idle(_rounds: int) -> Samples:
    for topology in TOPOLOGIES:
        with pulumi_stack(f"idle-{os.getpid()}", {"topology": topology}) as stack:
            containers = [node.container for node in stack.access.inventory.data_nodes]
            time.sleep(idle.SETTLE_SECONDS)
            before = idle._read(containers)
            time.sleep(idle.ROUND_SECONDS)
            yield f"CPU time of an idle {topology} node in a minute", "ms", idle._per_minute(before, idle._read(containers))


MEASUREMENTS: dict[str, Callable[[int], Samples]] = {
    "crash": _crashes,
    "planned": _planned_failovers,
    "reshard": _atomic_resharding,
    "up": _first_up,
    "idle": _idle,
}
SIDE_BY_SIDE = ("idle",)
"""Both sides run these in the same minutes."""


def _check_out(commit: str, folder: Path) -> None:
    """The commit gets the packages that are installed here, but not this package."""
    export(commit, folder)
    subprocess.run([sys.executable, "-m", "venv", "--without-pip", ".venv"], cwd=folder, check=True)
    (packages,) = (folder / ".venv").glob("lib/python*/site-packages")
    (packages / "packages.pth").write_text("\n".join((str(folder), *site.getsitepackages())))


def _measure_in(checkout: Path, name: str, rounds: int) -> dict[tuple[str, str], list[float]]:
    python = str(checkout / ".venv/bin/python")
    subprocess.run([python, "-m", "compileall", "-q", "topologies"], cwd=checkout, check=True)
    printed = subprocess.check_output([python, "-P", __file__, "-", name, "--rounds", str(rounds)], cwd=checkout)
    values = defaultdict(list)
    for figure, unit, value in json.loads(printed.splitlines()[-1]):
        values[figure, unit].append(value)
    return values


def _compare(name: str, earlier: Path, rounds: int) -> Iterator[Comparison]:
    with ThreadPoolExecutor(2 if name in SIDE_BY_SIDE else 1) as pool:
        theirs, ours = pool.map(lambda checkout: _measure_in(checkout, name, rounds), (earlier, ROOT))
    for (figure, unit), values in ours.items():
        yield Comparison(figure, unit, tuple(values), tuple(theirs[figure, unit]), RATIO)


def main(
    commit: Annotated[str, typer.Argument(help="The earlier commit; with -, measure only this checkout, and print JSON.")],
    names: Annotated[list[str] | None, typer.Argument(help=f"{', '.join(MEASUREMENTS)}; all without any.")] = None,
    rounds: Annotated[int, typer.Option(min=1, help="How often each figure is measured.")] = 5,
) -> ExitCode:
    """Exits with 10 if a median is over a tenth worse than that of the earlier commit."""
    if unknown := set(names or ()) - set(MEASUREMENTS):
        raise UsageError(f"there is no measurement {', '.join(sorted(unknown))}; use {', '.join(MEASUREMENTS)}")
    os.environ.setdefault(BUILD_IMAGES, "1")  # both sides run the same build of the engine
    if commit == "-":
        print(json.dumps([sample for name in names or MEASUREMENTS for sample in MEASUREMENTS[name](rounds)]))
        return ExitCode.OK
    with tempfile.TemporaryDirectory(suffix="-former") as folder:
        _check_out(commit, Path(folder))
        found = [row for name in names or MEASUREMENTS for row in _compare(name, Path(folder), rounds)]
    table = Table("measured", "now: min / median / max", commit, "ratio", "target")
    for comparison in found:
        table.add_row(*comparison.cells, style=None if comparison.is_met else "yellow")
    make_console().print(table)
    return ExitCode.OK if all(comparison.is_met for comparison in found) else ExitCode.MISSED


if __name__ == "__main__":
    run(main)
