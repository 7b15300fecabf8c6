#!/usr/bin/env python3
"""Compares this project with plain docker, redis-cli and restic, alternating on the same machine.

usage: python -m bench.run [COMPARISON …] [--rounds N] [--scale N] [--out FILE]

Prints minimum, median and maximum of every figure. Exit code 10 after a regression. Needs a machine that does nothing else.
"""

import compileall
import json
import os
import platform
import signal
import time
from collections.abc import Callable
from dataclasses import asdict
from pathlib import Path
from typing import Annotated

import typer
from rich.table import Table

from bench import (
    backups,
    ci_job,
    commands,
    drill_overhead,
    encryption,
    endpoint,
    failover,
    forwarder,
    idle,
    migrating,
    planned_failover,
    printed_url,
    provisioning,
    reboot,
    resharding,
    restore_on_hosts,
    rolling_change,
    sandboxes,
    some_keys,
    ssh,
    status,
    throughput,
)
from bench.comparison import Comparison
from bench.pulumi_stack import ROOT
from bench.regression import has_regressed
from topologies.commands._command import run
from topologies.commands._output import make_console
from topologies.errors import ExitCode, UsageError

COMPARISONS: dict[str, Callable[[int], list[Comparison]]] = {
    "commands": commands.compare,
    "provision": provisioning.compare_provisioning,
    "status": status.compare,
    "idle": idle.compare,
    "ssh": ssh.compare,
    "form": provisioning.compare_forming,
    "rolling": rolling_change.compare,
    "drill": drill_overhead.compare,
    "tls": encryption.compare,
    "sandbox": sandboxes.compare,
    "ci": ci_job.compare_warm,
    "cold-ci": ci_job.compare_cold,
    "lost": failover.compare_lost,
    "switchover": planned_failover.compare,
    "endpoint": endpoint.compare,
    "after-switchover": endpoint.compare_after_switchover,
    "url": printed_url.compare,
    "compose": forwarder.compare,
    "throughput": throughput.compare,
    "fields": throughput.compare_fields,
}
WITH_DATA: dict[str, Callable[[int, float], list[Comparison]]] = {
    "backup": backups.compare_backup,
    "restore": backups.compare_restore,
    "merge": some_keys.compare,
    "restore-hosts": restore_on_hosts.compare,
    "reshard": resharding.compare,
    "migrate": migrating.compare,
    "failover": failover.compare,
    "segfault": failover.compare_bugs,
    "reboot": reboot.compare,
}
"""These take the rounds and a factor for the amount of data."""
NAMES = (*COMPARISONS, *WITH_DATA)
ENGINES = {"REDIS_TOPOLOGIES_DEFAULT_ENGINES": "redis-8.0,valkey-8.1", "REDIS_TOPOLOGIES_BUILD_IMAGES": "1"}
"""Both sides run the same build of the engine, whatever the newest version is."""


def main(
    names: Annotated[list[str] | None, typer.Argument(help=f"{', '.join(NAMES)}; all without any.")] = None,
    rounds: Annotated[int, typer.Option(min=1, help="How often both sides are measured, in turns.")] = 3,
    scale: Annotated[float, typer.Option(min=0.01, help=f"Factor for the data of {', '.join(WITH_DATA)}.")] = 1,
    out: Annotated[Path | None, typer.Option(help="File for all figures, as JSON.")] = None,
) -> ExitCode:
    """Measure, and compare with the targets and the recorded figures."""
    if unknown := set(names or ()) - set(NAMES):
        raise UsageError(f"there is no comparison {', '.join(sorted(unknown))}; use {', '.join(NAMES)}")
    for variable, value in ENGINES.items():
        os.environ.setdefault(variable, value)
    # In the background, Ctrl-C is ignored. Pulumi's plugins would inherit that, and Pulumi would wait 5 s for their end.
    signal.signal(signal.SIGINT, signal.default_int_handler)
    compileall.compile_dir(ROOT / "topologies", quiet=1)  # as pip does, and has done for the peers' libraries
    console = make_console()
    table = Table("measured", "ours: min / median / max", "peer", "ratio", "target")
    found: dict[str, list[Comparison]] = {}
    for name in names or NAMES:
        make_console(stderr=True).print(f"measuring {name} …")
        found[name] = WITH_DATA[name](rounds, scale) if name in WITH_DATA else COMPARISONS[name](rounds)
        for comparison in found[name]:
            table.add_row(*comparison.cells, style=None if comparison.is_met else "yellow")
        if out is not None:  # after each one, so that an interruption keeps what is done
            machine = {"system": platform.platform(), "processors": os.cpu_count(), "date": time.strftime("%Y-%m-%d")}
            data = {name: [asdict(one) for one in several] for name, several in found.items()}
            out.write_text(json.dumps({**machine, "comparisons": data}, indent=1) + "\n")
    console.print(table)
    judged = [(one, has_regressed(one, scale if name in WITH_DATA else 1)) for name in found for one in found[name]]
    findings = {
        "targets missed": [one.name for one, _ in judged if not one.is_met],
        "no record to compare with": [one.name for one, is_worse in judged if is_worse is None],
        "regressions": [one.name for one, is_worse in judged if is_worse],
    }
    for title, listed in findings.items():
        if listed:
            console.print("\n  ".join([f"{title}:", *listed]))
    return ExitCode.MISSED if findings["regressions"] else ExitCode.OK


if __name__ == "__main__":
    run(main)
