"""Renders the diagnosis of a stack for `status`, as text and as JSON."""

from collections.abc import Iterator, Sequence
from dataclasses import asdict
from datetime import UTC, datetime
from typing import Any

lazy from rich.console import Group
lazy from rich.text import Text

from topologies.commands._command import advice_as_json, locating_options
from topologies.commands._log import is_verbose
from topologies.errors import ExitCode
from topologies.health.diagnosing.problem_types import StackState
from topologies.remedies import Advice
from topologies.util.byte_sizes import format_bytes
lazy from topologies.commands._fitting_table import FittingTable
lazy from topologies.health.diagnosing.diagnosis import Diagnosis
lazy from topologies.health.diagnosing.node_summary import summarize_nodes
lazy from topologies.health.observing.observation import Observation
lazy from topologies.stack.inventory import Inventory

COLOURS = {StackState.OK: "green", StackState.DEGRADED: "yellow", StackState.UNKNOWN: "magenta", StackState.DOWN: "red"}
NUMBERS = ("shard", "lag", "memory", "keys")
WRAPPED = ("slots", "persistence")
MOST_PROBLEMS = 3
"""Of one cause, without --verbose."""
LEFT_OUT_FIRST = ("persistence", "slots", "shard", "memory")


def size(count: int | None) -> str:
    """Bytes for a table: 2359296 -> '2.2M'."""
    return "" if count is None else format_bytes(count).replace(" ", "").removesuffix("iB")


def table(observation: Observation, inventory: Inventory) -> FittingTable:
    """One row for each node; columns that say nothing about a topology are left out."""
    rows = []
    for node in summarize_nodes(observation, inventory):
        role = "standby" if node.is_standby else node.role or f"({node.provisioned_role})"
        preposition = "watches" if node.role == "sentinel" else "of"
        cells = {"node": node.node, "role": f"{role} {preposition} {node.follows}" if node.follows else role}
        if inventory.topology == "cluster":
            cells |= {"shard": str(node.shard or ""), "slots": f"{node.slots} ({node.slot_count})" if node.slots else ""}
        used = size(node.used_memory_bytes)
        cells |= {
            "lag": size(node.lag_bytes) if node.standby_lag_seconds is None else f"{node.standby_lag_seconds} s",
            "memory": f"{used}/{size(node.maxmemory_bytes)}" if node.maxmemory_bytes else used,
            "keys": "" if node.keys is None else f"{node.keys:,}",
            "persistence": node.persistence or "",
        }
        health = Text(node.health, style="green" if node.health == "ok" else "red")
        rows.append({name: Text(cell) for name, cell in cells.items()} | {"health": health})
    return FittingTable(rows, NUMBERS, WRAPPED, LEFT_OUT_FIRST)


def _helps(advice: Sequence[Advice]) -> list[str]:
    return [step.line(locating_options()) for step in advice]


def cause_lines(judged: Diagnosis, with_symptoms: bool) -> Iterator[Text]:
    """The state, then each cause with its symptoms and what helps."""
    if not judged.causes:
        yield Text(judged.line, style=COLOURS[judged.state])
    given: set[tuple[Advice, ...]] = {()}
    for cause in judged.causes:
        shown = cause.problems if with_symptoms else cause.problems[:MOST_PROBLEMS]
        for problem in shown:
            lead = judged.state if problem is judged.problems[0] else "and"
            yield Text(f"{lead}: {problem.text}", style=COLOURS[judged.state])
        symptoms = cause.symptoms if with_symptoms else cause.symptoms[:1]
        yield from (Text(f"  so: {symptom.text}", style="dim") for symptom in symptoms)
        if hidden := len(cause.problems) + len(cause.symptoms) - len(shown) - len(symptoms):
            yield Text(f"  and {hidden} more, which --verbose lists", style="dim")
        for number, line in enumerate(() if cause.advice in given else _helps(cause.advice)):
            yield Text(f"{'  or, ' if number else 'what helps: '}{line}", no_wrap=True, overflow="ignore")
        given.add(cause.advice)


def view(observation: Observation, inventory: Inventory, judged: Diagnosis, hints: tuple[str, ...]) -> Group:
    """Table, diagnosis, warnings and hints."""
    engine = f"{inventory.engine.name} {inventory.engine.version}"
    moment = datetime.fromtimestamp(observation.at, UTC).astimezone().strftime("%H:%M:%S")
    return Group(
        Text(f"{inventory.stack}: {inventory.topology}, {engine}, {moment}", style="bold"),
        table(observation, inventory),
        *cause_lines(judged, is_verbose()),
        *(Text(f"warning: {warning}", style="yellow", no_wrap=True, overflow="ignore") for warning in judged.warnings),
        *(Text(f"hint: {hint}", style="dim", no_wrap=True, overflow="ignore") for hint in hints),
    )


def data(observation: Observation, inventory: Inventory, judged: Diagnosis, hints: tuple[str, ...]) -> dict[str, Any]:
    """The output of `status --json`. A cause that waits for an earlier one has that one's `remedy`."""
    problems = [
        {"kind": problem.kind, "nodes": problem.nodes, "text": problem.text, "is_symptom": problem in cause.symptoms}
        | {"remedy": "; ".join(_helps(cause.advice or judged.advice[:1]))}
        for cause in judged.causes
        for problem in (*cause.problems, *cause.symptoms)
    ]
    return {
        "stack": inventory.stack,
        "topology": inventory.topology,
        "engine": inventory.engine.model_dump(mode="json"),
        "observed_at": datetime.fromtimestamp(observation.at, UTC).isoformat(),
        "took_seconds": round(observation.took_seconds, 4),
        "state": judged.state.value,
        "verdict": judged.line,
        "reasons": list(judged.reasons),
        "problems": problems,
        "advice": advice_as_json(judged.advice),
        "warnings": list(judged.warnings),
        "hints": list(hints),
        "nodes": [asdict(row) for row in summarize_nodes(observation, inventory)],
    }


def exit_code_of(observation: Observation, judged: Diagnosis) -> ExitCode:
    """Map a verdict to the exit codes that `status.py` lists."""
    if not observation.answering:
        return ExitCode.UNREACHABLE
    return {StackState.OK: ExitCode.OK, StackState.UNKNOWN: ExitCode.UNKNOWN}.get(judged.state, ExitCode.MISSED)
