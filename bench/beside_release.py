"""Measures this checkout beside an earlier commit, in one run, to show what a change costs.

usage: python -m bench.beside_release COMMIT [MEASUREMENT …] [--rounds N]

Each side runs this file with its own `topologies` and `bench`, so a measurement may use only what both of them have.
The sides take turns after each value, because a machine's speed changes within minutes.
"""

import json
import os
import site
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from collections.abc import Callable, Generator, Iterator
from contextlib import closing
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

Samples = Generator[tuple[str, str, float]]
"""The name of a figure, its unit, and one value."""
SAMPLE_MARK = "sample:"
RATIO = 1.1
TOPOLOGIES = ("sentinel", "cluster")


def _crashes(rounds: int) -> Samples:
    with our_stack({"topology": "sentinel"}) as sentinel, our_stack({"topology": "cluster"}) as cluster:
        for _ in failover._paced(rounds):
            for target in (sentinel, cluster):
                outage, *_ = failover._crash(target)
                failover.await_replicas(target)
                yield f"no writes after a crash, {target.topology}", "s", outage.seconds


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
                keys_per_second = resharding.move_slots(stack.access)
                carry_out(stack.access, propose(stack.access, placement=home), report=lambda _line: None)
                yield f"moving a key on {engine}", "µs", 1e6 / keys_per_second


def _first_up(rounds: int) -> Samples:
    for _ in range(rounds):
        with pulumi_stack("first-up", {"topology": "cluster"}) as stack:
            seconds = stack.up_seconds
        yield "first up of a cluster", "s", seconds


def _idle(rounds: int) -> Samples:
    for topology in TOPOLOGIES:
        with pulumi_stack(f"idle-{os.getpid()}", {"topology": topology}) as stack:
            containers = [node.container for node in stack.access.inventory.data_nodes]
            time.sleep(idle.SETTLE_SECONDS)
            for _ in range(rounds):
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
"""Both sides take each turn of these at the same time."""


def _check_out(commit: str, folder: Path) -> None:
    """The commit gets the packages that are installed here, but not this package."""
    export(commit, folder)
    subprocess.run([sys.executable, "-m", "venv", "--without-pip", ".venv"], cwd=folder, check=True)
    (packages,) = (folder / ".venv").glob("lib/python*/site-packages")
    (packages / "packages.pth").write_text("\n".join((str(folder), *site.getsitepackages())))


class _Side:
    """The process that measures one checkout. It prints a value for each line that it reads."""

    def __init__(self, checkout: Path, name: str, rounds: int) -> None:
        python = str(checkout / ".venv/bin/python")
        subprocess.run([python, "-m", "compileall", "-q", "topologies"], cwd=checkout, check=True)
        words = [python, "-P", __file__, "-", name, "--rounds", str(rounds)]
        self.process = subprocess.Popen(words, cwd=checkout, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.values: dict[tuple[str, str], list[float]] = defaultdict(list)

    def start_turn(self) -> None:
        print(file=self.process.stdin, flush=True)

    def await_turn(self) -> None:
        """Wait for the next value, or for the end of the measurement."""
        for line in self.process.stdout or ():
            if line.startswith(SAMPLE_MARK):
                figure, unit, value = json.loads(line.removeprefix(SAMPLE_MARK))
                self.values[figure, unit].append(value)
                return
        if self.process.wait():
            raise subprocess.CalledProcessError(self.process.returncode, self.process.args)


def _print_in_turns(samples: Samples) -> None:
    with closing(samples):
        while sys.stdin.readline() and (sample := next(samples, None)):
            print(SAMPLE_MARK, json.dumps(sample), flush=True)


def _compare(name: str, earlier: Path, rounds: int) -> Iterator[Comparison]:
    theirs, ours = _Side(earlier, name, rounds), _Side(ROOT, name, rounds)
    turns = [(theirs, ours)] if name in SIDE_BY_SIDE else [(theirs,), (ours,)]
    with theirs.process, ours.process:
        while ours.process.returncode is None:
            for sides in turns:
                for side in sides:
                    side.start_turn()
                for side in sides:
                    side.await_turn()
    for (figure, unit), values in ours.values.items():
        yield Comparison(figure, unit, tuple(values), tuple(theirs.values[figure, unit]), RATIO)


def main(
    commit: Annotated[str, typer.Argument(help="The earlier commit; with -, print a value for each line of input.")],
    names: Annotated[list[str] | None, typer.Argument(help=f"{', '.join(MEASUREMENTS)}; all without any.")] = None,
    rounds: Annotated[int, typer.Option(min=1, help="How often each figure is measured.")] = 5,
) -> ExitCode:
    """Exits with 10 if a median is over a tenth worse than that of the earlier commit."""
    if unknown := set(names or ()) - set(MEASUREMENTS):
        raise UsageError(f"there is no measurement {', '.join(sorted(unknown))}; use {', '.join(MEASUREMENTS)}")
    os.environ.setdefault(BUILD_IMAGES, "1")  # both sides run the same build of the engine
    if commit == "-":
        _print_in_turns(sample for name in names or MEASUREMENTS for sample in MEASUREMENTS[name](rounds))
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
