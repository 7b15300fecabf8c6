"""Looks at a running stack for some seconds, and advises what to change: see the guide on tuning."""

from dataclasses import asdict
from pathlib import Path
from typing import Annotated, Any

import typer
lazy from rich.console import Console

from topologies.commands._command import JsonOption, StackOption
from topologies.commands._output import make_console, print_json
from topologies.errors import ExitCode
from topologies.remedies import Remedy
from topologies.util.byte_sizes import format_bytes
lazy from topologies.commands._console import new_table
lazy from topologies.commands._working import working
lazy from topologies.tuning.collect import collect
lazy from topologies.tuning.html_report import milliseconds, save
lazy from topologies.tuning.key_groups import readable
lazy from topologies.tuning.recommendation import NotMeasurable, Recommendation
lazy from topologies.tuning.tuning_report import TuningReport, build_report

SHOWN = 8
"""Rows of a table on the terminal; the report has them all."""


def main(
    stack: StackOption,
    as_json: JsonOption = False,
    seconds: Annotated[float, typer.Option(min=5, max=3600, help="How long to look; longer is more exact.")] = 30.0,
    report: Annotated[
        Path | None, typer.Option("--report", metavar="DIR", help="Also write report.html there.", show_default=False)
    ] = None,
) -> ExitCode:
    """Look at keys, commands and memory of a running stack, and advise what to change, with the evidence.

    Takes at most 1 % of the time of a node and changes nothing. Exit code 20 when a node could not be looked at.
    """
    access = stack.access()
    if not as_json:
        make_console(stderr=True).print(f"looking at {stack} for {seconds:g} s", markup=False)
    with working():
        found = build_report(collect(access, seconds), access.inventory.spec)
    if report is not None:
        path = save(found, report)
        make_console(stderr=True).print(f"report: {path}", markup=False)
    if as_json:
        print_json(data(found))
    else:
        _show(make_console(), found)
    return ExitCode.UNKNOWN if found.sample.unseen else ExitCode.OK


def set_commands(stack: str, finding: Recommendation | NotMeasurable) -> list[str]:
    """The commands that apply a recommendation: `up` with its changes to the spec, and its own command."""
    options = []
    for path, value in finding.spec.items():
        options += ["--set", f"{path}={value}"]
    commands = []
    if options:
        commands.append(Remedy.UP(stack, *options).command())
    if isinstance(finding, Recommendation) and finding.command:
        commands.append(finding.command)
    return commands


def _show(console: Console, found: TuningReport) -> None:
    sample = found.sample
    for number, advice in enumerate(found.recommendations, start=1):
        console.print(f"{number}. {advice.headline}", style="bold yellow", markup=False)
        for line in advice.evidence:
            console.print(f"   - {line}", markup=False)
        console.print(f"   {advice.action} {advice.effect}".rstrip(), markup=False)
        for command in set_commands(sample.stack, advice):
            console.print(f"     {command}", style="cyan", markup=False, soft_wrap=True)
    if found.groups:
        numbers = ("number", "memory", "share of memory", "without expiry")
        keys = new_table("keys", "type", *numbers, numbers=numbers)
        for group in found.groups[:SHOWN]:
            cells = (
                f"{group.keys:,.0f}",
                format_bytes(group.bytes),
                group.share_of_bytes.percent(),
                group.without_expiry.percent(),
            )
            keys.add_row(group.pattern, group.type, *cells)
        console.print(keys, markup=False)
    if found.commands:
        timings = ("calls/s", "node busy", "p50", "p99", "p99.9")
        calls = new_table("command", *timings, numbers=timings)
        for one in found.commands[:SHOWN]:
            latency = (milliseconds(value) for value in (one.p50, one.p99, one.p999))
            calls.add_row(one.command, f"{one.calls_per_second:,.1f}", f"{one.load:.1%}", *latency)
        console.print(calls, markup=False)
    for unknown in found.not_measurable:
        effect = f". {unknown.effect}" if unknown.effect else ""
        console.print(f"not measurable: {unknown.what}, because {unknown.reason}{effect}", style="dim", markup=False)
        for command in set_commands(sample.stack, unknown):
            console.print(f"     {command}", style="dim", markup=False, soft_wrap=True)
    count = len(found.recommendations)
    console.print(
        f"{count} piece{'s' * (count != 1)} of advice for {sample.stack}" if count else f"nothing to advise for {sample.stack}",
        style="bold yellow" if count else "green",
        markup=False,
    )


def data(found: TuningReport) -> dict[str, Any]:
    """The same for programs. Figures from samples have the range in which they are with a probability of 95 %."""
    sample = found.sample
    return {
        "stack": sample.stack,
        "seconds": sample.seconds,
        "advice": [{**asdict(one), "apply": set_commands(sample.stack, one)} for one in found.recommendations],
        "not_measurable": [{**asdict(one), "apply": set_commands(sample.stack, one)} for one in found.not_measurable],
        "keys": [
            {
                "pattern": group.pattern,
                "type": group.type,
                "keys": round(group.keys),
                "bytes": round(group.bytes),
                "share_of_keys": asdict(group.share_of_keys),
                "share_of_bytes": asdict(group.share_of_bytes),
                "without_expiry": asdict(group.without_expiry),
            }
            for group in found.groups
        ],
        "commands": [asdict(one) for one in found.commands],
        "shards": [
            {
                "shard": shard.shard,
                "node": shard.node,
                "keys": shard.keys,
                "sampled": len(shard.sampled),
                "searched_share": shard.searched_share,
                "busy_seconds": shard.busy_seconds,
                "largest": [
                    {"key": readable(key.name), "database": key.database, "type": key.type, "bytes": key.size_bytes}
                    for key in shard.largest
                ],
            }
            for shard in sample.shards
        ],
        "unseen": dict(sample.unseen),
    }
