"""Examines a stack for `status` and `ls`, and prints the result."""

import json
import re
import shlex
import time
from collections.abc import Callable, Iterable
from concurrent.futures import Future, ThreadPoolExecutor
from dataclasses import asdict, replace
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any

from rich.console import Group
from rich.live import Live
from rich.text import Text

from topologies.commands._command import _locating_options, make_console, print_json
from topologies.commands._fitting_table import FittingTable
from topologies.errors import ExitCode, Unreachable
from topologies.health.examination import examine
from topologies.health.node_summary import summarize_nodes
from topologies.health.observation import Observation, look
from topologies.health.paused_writes import with_paused_writes
from topologies.health.problem_types import UP, PlainProblem, Problem, StackState
from topologies.health.stored_copies import KeptListing, list_kept_files, stale_copies, with_kept_files
from topologies.health.verdict import StackVerdict
from topologies.hosts.kernel_settings import host_hints
from topologies.rotation.old_password_use import old_password_use
from topologies.rotation.progress import authority_warning, describe
from topologies.servers.node_connections import Fleet
from topologies.spec.checks.standby import can_be_site
from topologies.spec.engine_versions import version_notes
from topologies.stack.inventory import Access, Inventory
from topologies.stack.pending_edits import edit_notes
from topologies.stack.spec_project import SpecStack
from topologies.stack.stack import Stack

if TYPE_CHECKING:
    from topologies.backup.agent.health import BackupHealth

COLOURS = {StackState.OK: "green", StackState.DEGRADED: "yellow", StackState.UNKNOWN: "magenta", StackState.DOWN: "red"}
NUMBERS = ("shard", "lag", "memory", "keys")
WRAPPED = ("slots", "persistence")
LEFT_OUT_FIRST = ("persistence", "slots", "shard", "memory")


def size(count: int | None) -> str:
    """Bytes for a table: 2359296 -> '2.2M'."""
    if count is None:
        return ""
    amount = float(count)
    for unit in ("B", "K", "M", "G"):
        if amount < 1024 or unit == "G":
            return f"{amount:.0f}{unit}" if unit == "B" else f"{amount:.1f}{unit}"
        amount /= 1024
    raise AssertionError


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


def _advice(problem: Problem, inventory: Inventory) -> str:
    return problem.remedy.format(stack=inventory.stack)


def _commands(remedies: Iterable[str]) -> list[dict[str, Any]]:
    found = (
        match for remedy in remedies for match in re.findall(r"redis-topologies [a-z -]+ --(?:(?![,.:] | && )[^;()`])*", remedy)
    )
    lossy = {"--accept-loss", "--abandon"}
    commands = sorted(dict.fromkeys(map(str.strip, found)), key=lambda line: not lossy.isdisjoint(line.split()))
    where = " ".join(("", *map(shlex.quote, _locating_options))).rstrip()
    return [{"command": line + where, "gives_up_data": not lossy.isdisjoint(line.split())} for line in commands]


def view(observation: Observation, inventory: Inventory, judged: StackVerdict, hints: tuple[str, ...]) -> Group:
    """Table, verdict with its reasons, warnings and hints."""
    engine = f"{inventory.engine.name} {inventory.engine.version}"
    moment = datetime.fromtimestamp(observation.at, UTC).astimezone().strftime("%H:%M:%S")
    lines: list[Text | FittingTable] = [
        Text(f"{inventory.stack}: {inventory.topology}, {engine}, {moment}", style="bold"),
        table(observation, inventory),
        Text(judged.line if len(judged.reasons) < 2 else f"{judged.state}:", style=COLOURS[judged.state]),
    ]
    if len(judged.reasons) > 1:
        lines += [Text(f"  - {reason}") for reason in judged.reasons]
    remedies = dict.fromkeys(_advice(problem, inventory) for problem in judged.problems)
    lines += [Text(f"what helps: {remedy}", no_wrap=True, overflow="ignore") for remedy in remedies]
    lines += [Text(f"warning: {warning}", style="yellow") for warning in judged.warnings]
    lines += [Text(f"hint: {hint}", style="dim") for hint in hints]
    return Group(*lines)


def data(observation: Observation, inventory: Inventory, judged: StackVerdict, hints: tuple[str, ...]) -> dict[str, Any]:
    """The output of `status --json`."""
    return {
        "stack": inventory.stack,
        "topology": inventory.topology,
        "engine": inventory.engine.model_dump(mode="json"),
        "observed_at": datetime.fromtimestamp(observation.at, UTC).isoformat(),
        "took_seconds": round(observation.took_seconds, 4),
        "state": judged.state.value,
        "verdict": judged.line,
        "reasons": list(judged.reasons),
        "problems": [
            {"kind": one.kind, "nodes": one.nodes, "text": one.text, "remedy": _advice(one, inventory)} for one in judged.problems
        ],
        "advice": _commands(_advice(problem, inventory) for problem in judged.problems),
        "warnings": list(judged.warnings),
        "hints": list(hints),
        "nodes": [asdict(row) for row in summarize_nodes(observation, inventory)],
    }


def exit_code_of(observation: Observation, judged: StackVerdict) -> ExitCode:
    """Map a verdict to the exit codes that `status.py` lists."""
    if not observation.answering:
        return ExitCode.UNREACHABLE
    return {StackState.OK: ExitCode.OK, StackState.UNKNOWN: ExitCode.UNKNOWN}.get(judged.state, ExitCode.MISSED)


def with_backups(judged: StackVerdict, backups: "BackupHealth | None") -> StackVerdict:
    """Add the backup agent's problems to a verdict, and its hints as warnings."""
    if backups is None:
        return judged
    problems = (
        PlainProblem("backup", (), text, remedy="redis-topologies backup check --stack {stack}") for text in backups.problems
    )
    return replace(
        judged,
        problems=(*judged.problems, *problems),
        warnings=(*judged.warnings, *backups.hints),
        summary=f"{judged.summary}; backups: {backups.summary}",
    )


def judge(fleet: Fleet, access: Access, observation: Observation, kept: Future[KeptListing] | None = None) -> StackVerdict:
    """The verdict on the nodes of a stack, their kept files, its backups and its monitoring."""
    judged, declared = examine(fleet, access, observation), access.inventory.declared
    if judged.state is not StackState.OK:
        ages = (copy.describe(observation.at) for copy in stale_copies(observation, access.inventory).values() if copy.keys)
        judged = replace(judged, warnings=(*judged.warnings, *ages))
    judged = with_paused_writes(judged, fleet, observation)
    running = [node.name for node in observation.answering]
    judged = with_kept_files(judged, kept.result() if kept else list_kept_files(access.inventory, running))
    if can_be_site(declared):
        from topologies.standby.problems import with_other_site  # noqa: PLC0415 - slow, and not every stack needs it

        judged = with_other_site(judged, access, observation)
    if declared.backup.needs_agent:
        from topologies.backup.agent.notes import look_at_backups  # noqa: PLC0415 - slow, and not every stack needs it

        judged = with_backups(judged, look_at_backups(access.inventory))
    if declared.monitoring is not None:
        from topologies.monitoring.problems import with_monitoring  # noqa: PLC0415 - slow, and not every stack needs it

        judged = with_monitoring(judged, access.inventory)
    return judged


def show_status(stack: Stack, as_json: bool, watch: bool, interval: float) -> ExitCode:
    access = stack.access()
    with Fleet(access) as fleet, ThreadPoolExecutor(3) as pool:
        first = look(fleet, access.inventory)
        running = [node.name for node in first.answering]
        of_hosts = pool.submit(host_hints, access.inventory, running)
        kept = pool.submit(list_kept_files, access.inventory, running)
        returned = pool.submit(_returned_hosts, stack, access.inventory)
        judged = judge(fleet, access, first, kept)
        judged = replace(judged, warnings=(*judged.warnings, *returned.result()))
        if judged.state is not StackState.OK:
            from topologies.hosts.state_guard import require_current_state  # noqa: PLC0415 - a healthy stack does not need it

            require_current_state(stack)  # an older state would be the real cause
        hints = kept.result().hints + of_hosts.result() + edit_notes(stack)
        hints += tuple(use.describe(datetime.now(UTC)) for use in old_password_use(fleet, access.inventory))
        hints += _rotation_hints(stack, access.inventory)
        hints += tuple(version_notes(access.inventory.engine.name, access.inventory.engine.version))
        if warning := authority_warning(access.inventory, datetime.now(UTC)):
            hints += (warning,)
        if watch:
            _watch(fleet, access, hints, as_json, interval)
        if as_json:
            print_json(data(first, access.inventory, judged, hints) | {"kept_files": list(map(asdict, kept.result().folders))})
        elif first.answering:
            make_console().print(view(first, access.inventory, judged, hints), crop=False)
        else:
            raise Unreachable(_without_answer(judged, access.inventory))
    return exit_code_of(first, judged)


def _returned_hosts(stack: Stack, inventory: Inventory) -> tuple[str, ...]:
    if not any(host.drained for host in inventory.declared.hosts.values()):
        return ()
    from topologies.provision.lifecycle.old_copies import returned_hosts  # noqa: PLC0415 - slow, and not every stack needs it

    return tuple(returned_hosts(stack, inventory))


def _without_answer(judged: StackVerdict, inventory: Inventory) -> str:
    """The one message about a stack of which no node answers."""
    problem = judged.problems[0]
    advice = _advice(problem, inventory)
    return f"stack {inventory.stack}: {problem.text}" + (
        f"; run `{advice}`" if problem.remedy == UP else f"\nwhat helps: {advice}"
    )


def _rotation_hints(stack: Stack, inventory: Inventory) -> tuple[str, ...]:
    """Describe the rotations in the configuration file. A program's stack gets no hints, because asking Pulumi is too slow."""
    return tuple(describe(stack.rotations(), inventory, datetime.now(UTC))) if isinstance(stack, SpecStack) else ()


def _watch(fleet: Fleet, access: Access, hints: tuple[str, ...], as_json: bool, interval: float) -> None:
    """Refresh the output until Ctrl-C."""

    def refreshed() -> tuple[Observation, StackVerdict]:
        observation = look(fleet, access.inventory)
        return observation, judge(fleet, access, observation)

    def repeat(show: Callable[[Observation, StackVerdict], None]) -> None:
        while True:
            show(*refreshed())
            time.sleep(interval)

    if as_json:
        repeat(lambda seen, judged: print(json.dumps(data(seen, access.inventory, judged, hints)), flush=True))
    console = make_console()
    with Live(console=console, auto_refresh=False, screen=console.is_terminal) as live:
        repeat(lambda seen, judged: live.update(view(seen, access.inventory, judged, hints), refresh=True))
