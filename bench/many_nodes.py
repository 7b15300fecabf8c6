#!/usr/bin/env python3
"""Measures what every command costs on clusters of different sizes: time and processor time must not grow faster than the nodes.

usage: python -m bench.many_nodes [NODES …] [--only STEP …] [--out FILE]        (default: 6 24 48 96; each shard has one replica)

Steps that change nothing and take seconds run three times; the table has minimum / median / maximum.
Needs a machine that does nothing else: some 2 GB of memory for 96 nodes, and 15 minutes.
"""

import json
import resource
import subprocess
import sys
import time
from collections.abc import Callable, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Annotated, Any

import typer
from rich.table import Table

from bench.comparison import spread
from bench.pulumi_stack import ONE_STATE_WRITE, PulumiStack, pulumi_stack
from topologies.commands._command import run
from topologies.commands._output import make_console
from topologies.errors import ExitCode, ToolkitError
from topologies.paths import PROJECT_FOLDER
from topologies.stack.stack_config import PROJECT

SIZES = (6, 24, 48, 96)
LEAST_SHARDS = 3
ROUNDS = {"unchanged up": 3, "preview": 3, "status": 3}
Figures = dict[str, list[float]]


def spec_of(nodes: int) -> dict[str, Any]:
    small = {"memory": {"maxmemory": "16mb"}, "replication": {"backlog": "1mb", "replica_buffer": "8mb"}}
    return {"topology": "cluster", "shards": nodes // 2, "replicas": 1, **small, "data": {"on_destroy": "delete"}}


def measure(nodes: int, figures: Figures, report: Callable[[str], None], only: Sequence[str] = ()) -> None:
    """Add the figures of one size: seconds, processor seconds of the command (`cpu`, without Docker), and the size of the state.

    `only` names the steps after the first `up`; without any, all are measured.
    """
    before = processor_seconds()
    with pulumi_stack(f"cluster-of-{nodes}", spec_of(nodes)) as created:
        figures |= {"first up s": [created.up_seconds], "first up cpu": [processor_seconds() - before]}
        figures["state MB"] = [len(json.dumps(json.loads(created.pulumi("stack", "export")))) / 1e6]
        shards = max(LEAST_SHARDS, nodes // 2 - 4)
        # From now on Pulumi writes its state after every step, as it does for users.
        variables = {name: value for name, value in created.environment.items() if name not in ONE_STATE_WRITE}
        stack = replace(created, environment=variables)
        steps: dict[str, Callable[[], object]] = {
            "unchanged up": stack.up,
            "preview": lambda: stack.pulumi("preview"),
            "status": lambda: _script(stack, "status"),
            "verify": lambda: _script(stack, "verify"),
            "drill crash-primary": lambda: report(_crash_primary(stack)),
        }
        if shards < nodes // 2:
            steps["fewer shards"] = lambda: _scale(stack, shards)
        report(f"{nodes} nodes: first up {stack.up_seconds:.1f} s")
        for name, step in steps.items():
            if only and name not in only:
                continue
            for _ in range(ROUNDS.get(name, 1)):
                began, cpu = time.perf_counter(), processor_seconds()
                step()
                seconds, used = time.perf_counter() - began, processor_seconds() - cpu
                figures.setdefault(f"{name} s", []).append(seconds)
                figures.setdefault(f"{name} cpu", []).append(used)
                report(f"{nodes} nodes: {name} {seconds:.1f} s, processor {used:.1f} s")


def processor_seconds() -> float:
    """Processor time of all commands that this process has started and waited for."""
    used = resource.getrusage(resource.RUSAGE_CHILDREN)
    return used.ru_utime + used.ru_stime


def _script(stack: PulumiStack, name: str, *arguments: str, allowed: Sequence[ExitCode] = (ExitCode.OK,)) -> str:
    """Run a command as its users do, and return its JSON. Raises ToolkitError when it fails: its time would mean nothing."""
    command = [sys.executable, f"scripts/{name}.py", *arguments, "--stack", stack.name, "--json"]
    done = subprocess.run(command, cwd=PROJECT_FOLDER, env=dict(stack.environment), capture_output=True, text=True, check=False)
    if done.returncode not in allowed:
        # An error is the last of the messages, a verdict the first part of the JSON.
        raise ToolkitError(f"{name} failed on {stack.name}: {done.stderr[-1000:] or done.stdout[:1000]}")
    return done.stdout


def _crash_primary(stack: PulumiStack) -> str:
    """What the drill has found, in a sentence."""
    verdicts = (ExitCode.OK, ExitCode.MISSED, ExitCode.UNKNOWN)
    return str(json.loads(_script(stack, "drill", "run", "crash-primary", "--no-up", allowed=verdicts))["summary"])


def _scale(stack: PulumiStack, shards: int) -> None:
    stack.pulumi("config", "set", f"{PROJECT}:shards", str(shards))
    stack.up()


def main(
    sizes: Annotated[list[int] | None, typer.Argument(metavar="NODES", help="Numbers of nodes.")] = None,
    only: Annotated[list[str] | None, typer.Option(help="A step after the first up, such as 'status'; may be repeated.")] = None,
    out: Annotated[Path | None, typer.Option(help="File for all figures, as JSON.")] = None,
) -> None:
    """Measure clusters of different sizes."""
    found: dict[int, Figures] = {}

    def report(line: str) -> None:
        make_console(stderr=True).print(line)
        if out is not None:  # after each step, so that an interruption keeps what is done
            out.write_text(json.dumps(found, indent=1) + "\n")

    for nodes in sizes or SIZES:
        found[nodes] = {}
        measure(nodes, found[nodes], report, only or ())
    table = Table("measured", *(f"{nodes} nodes" for nodes in found))
    for name in dict.fromkeys(name for figures in found.values() for name in figures):
        table.add_row(name, *(spread(figures.get(name, ())) for figures in found.values()))
    make_console().print(table)


if __name__ == "__main__":
    run(main)
