"""Moves slots between the shards of a running cluster, online: shows the plan first, then progress.

usage: redis-topologies reshard --stack NAME [--dry-run] [--weights NODE=WEIGHT,…] [--by slots|keys|bytes] [--json]
       redis-topologies reshard resume --stack NAME          continues an interrupted move
       redis-topologies reshard abort --stack NAME [--back]  stops a move; with --back slots return to where they were
"""

import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from dataclasses import replace
from typing import Annotated, Any

import typer
lazy from rich.console import Console
lazy from rich.progress import BarColumn, TextColumn, TimeElapsedColumn
lazy from rich.progress import Progress as ProgressBar

from topologies.commands._chosen_stack import YesOption
from topologies.commands._command import JsonOption, NameOption, new_app, stack_of
from topologies.commands._output import make_console, print_json
from topologies.errors import CheckFailed, UsageError
from topologies.remedies import Message, Remedy, joined
from topologies.util.byte_sizes import format_bytes
from topologies.util.plural import plural
lazy from topologies.commands._console import new_table
lazy from topologies.docker.state.state_guard import current_access
lazy from topologies.health.diagnosing.guarantees import WHY_THREE, lacks_voters
lazy from topologies.health.diagnosing.problem_types import shorten
lazy from topologies.health.observing.observation import observe_fleet, observe_stack
lazy from topologies.health.observing.slots import cluster_slots
lazy from topologies.monitoring.operations import mark_operation
lazy from topologies.operations.converge.dissolved_shards import dissolved_shards, refound_shards
lazy from topologies.operations.reshard.description import consequences, headline, outcome
lazy from topologies.operations.reshard.key_mover import Progress
lazy from topologies.operations.reshard.move_slots import MoveResult, abort, carry_out, resume
lazy from topologies.operations.reshard.proposal import Proposal, propose
lazy from topologies.operations.reshard.readiness import refusing_targets
lazy from topologies.operations.reshard.slot_plan import Measure, total
lazy from topologies.operations.reshard.target_replicas import absent_replicas, one_copy_refusal
lazy from topologies.operations.reshard.throttle import Limits
lazy from topologies.provision.lifecycle.confirmation import confirm
lazy from topologies.servers.node_connections import Fleet
lazy from topologies.stack.inventory import Access, Inventory
lazy from topologies.stack.lock import RESHARD
lazy from topologies.stack.stack import locks_of

PRINT_SECONDS = 2.0
"""Interval between progress lines when the output is not a terminal."""

app = new_app(invoke_without_command=True)
StallOption = Annotated[
    float | None,
    typer.Option(
        "--stall-ms",
        min=1,
        max=100,
        help="Move key by key, and let a node serve clients after about this many ms of moving; key by key, the default is 2.",
    ),
]
RateOption = Annotated[
    float | None,
    typer.Option(
        "--rate-mb", min=0.1, max=100_000, help="Move key by key, at most this many MB/s from or to a node; default: no limit."
    ),
]


def limits(stall_ms: float | None, rate_mb: float | None) -> Limits:
    """Convert --stall-ms and --rate-mb to seconds and bytes per second."""
    stall_seconds = stall_ms / 1000 if stall_ms else Limits.stall_seconds
    return Limits(stall_seconds, rate_mb * 1e6 if rate_mb else None, insists_on_keys=stall_ms is not None)


@app.callback()
def main(
    context: typer.Context,
    stack: NameOption = None,
    plan: Annotated[bool, typer.Option("--dry-run", help="Show the plan and change nothing.")] = False,
    weights: Annotated[
        str,
        typer.Option(metavar="NODE=WEIGHT,…", help="Shares by node or by number of a shard; 1 if not named, 0 gives all away."),
    ] = "",
    by: Annotated[str, typer.Option(metavar="slots|keys|bytes", help="What to balance.")] = "slots",
    way: Annotated[str, typer.Option(metavar="auto|keys", help="keys: use MIGRATE instead of atomic migration.")] = "auto",
    stall_ms: StallOption = None,
    rate_mb: RateOption = None,
    as_json: JsonOption = False,
    yes: YesOption = False,
) -> None:
    """Give each shard of a cluster its share of slots, keys or bytes, moving as few slots as possible."""
    context.obj = stack
    if (subcommand := context.invoked_subcommand) is not None:
        given = {
            "--dry-run": plan, "--weights": weights, "--by": by != "slots", "--way": way != "auto", "--stall-ms": stall_ms,
            "--rate-mb": rate_mb, "--json": as_json,
        }  # fmt: skip
        if ignored := [option for option, value in given.items() if value]:
            raise UsageError(
                f"{', '.join(ignored)} before `{subcommand}` would have no effect; `{subcommand}` takes --stall-ms, --rate-mb "
                "and --json, after its name"
            )
        return
    if by not in ("slots", "keys", "bytes") or way not in ("auto", "keys"):
        raise UsageError(f"--by is slots, keys or bytes, --way is auto or keys; got {by} and {way}")
    measure: Measure = by  # type: ignore[assignment]  # checked above
    access = current_access(stack_of(context, stack))
    chosen, shares = limits(stall_ms, rate_mb), parse_weights(weights)
    if not shares:
        _include_dissolved_shards(access, plan)
    proposal = propose(access, shares, measure, method="keys" if way == "keys" else None, limits=chosen)
    proposal = replace(proposal, problems=(*proposal.problems, *_refusals(access, proposal)))
    if as_json and plan:
        print_json(plan_json(proposal))
    elif not as_json:
        show_plan(make_console(), proposal)
    if proposal.problems:
        raise CheckFailed(joined("\n  - ", ("this plan cannot be carried out:", *proposal.problems)))
    confirm_cost(access.inventory, proposal, yes or plan)
    if plan or not proposal.moves:
        if as_json and not plan:
            print_json({"plan": plan_json(proposal), "done": None})
        return
    with _moving(access) as (report, watch):
        result = carry_out(access, proposal, chosen, report, watch)
    show_result(result, as_json, proposal)


def _include_dissolved_shards(access: Access, is_dry_run: bool) -> None:
    """Equal shares are for all declared shards, so a shard whose nodes have joined others gets a primary first."""
    report = make_console(stderr=True).print
    if not (numbers := dissolved_shards(observe_stack(access), access.inventory)):
        return
    if is_dry_run:
        report(f"shard {', '.join(map(str, numbers))} has no primary; it first gets one, and then a share that this plan omits")
        return
    with locks_of(access).hold(RESHARD):
        refound_shards(access, report)


def _refusals(access: Access, proposal: Proposal) -> tuple[str | Message, ...]:
    """Targets that refuse writes or lack replicas.

    `propose` leaves them out, because `up` previews a move before it has repaired them. The move waits for replicas that copy.
    """
    inventory = access.inventory
    with Fleet(access, inventory.data_nodes) as fleet:
        refusals = refusing_targets(fleet, proposal.moves, inventory.stack)
        cluster = cluster_slots(observe_fleet(fleet, inventory), inventory)
    absent = absent_replicas(cluster, {move.target for move in proposal.moves}.intersection(cluster.primaries))
    silent = {name: line for name, line in absent.items() if not cluster.observation.of(name).reachable}
    return (*refusals, one_copy_refusal(silent, inventory.stack)) if silent else refusals


def confirm_cost(inventory: Inventory, proposal: Proposal, yes: bool) -> None:
    """Warn of a move that ends automatic failover, and ask at a terminal. Raises Declined."""
    voters = len(proposal.owners_afterwards)
    if proposal.emptied and lacks_voters(inventory, voters):
        cost = (
            f"warning: only {plural(voters, 'shard')} will own slots, and {WHY_THREE}. `status` reports that as a problem until "
            f"`{Remedy.RESHARD(inventory.stack).command()}` has given every shard slots again"
        )
        confirm(cost, "Move the slots?", yes)


@app.command("resume")
def resume_command(
    context: typer.Context,
    stack: NameOption = None,
    stall_ms: StallOption = None,
    rate_mb: RateOption = None,
    as_json: JsonOption = False,
) -> None:
    """Continue a move that was interrupted, on this or on another machine."""
    access = current_access(stack_of(context, stack))
    with _moving(access) as (report, watch):
        result = resume(access, limits(stall_ms, rate_mb), report, watch)
    show_result(result, as_json)


@app.command("abort")
def abort_command(
    context: typer.Context,
    stack: NameOption = None,
    back: Annotated[bool, typer.Option("--back", help="Move slots back to where they were before.")] = False,
    stall_ms: StallOption = None,
    rate_mb: RateOption = None,
    as_json: JsonOption = False,
) -> None:
    """Stop a move: half-moved slots are finished, all others stay where they are."""
    access = current_access(stack_of(context, stack))
    with _moving(access) as (report, watch):
        result = abort(access, back, limits(stall_ms, rate_mb), report, watch)
    show_result(result, as_json)


def parse_weights(text: str) -> dict[str, float]:
    """`node-1-1=2,3=0` as a mapping; raises UsageError for anything else."""
    weights = {}
    for part in filter(None, text.split(",")):
        name, separator, value = part.strip().partition("=")
        try:
            weights[name] = float(value)
        except ValueError:
            separator = ""
        if not separator or not name:
            raise UsageError(f"--weights has {part!r}; write NODE=WEIGHT, for example --weights node-1-1=2,node-3-1=0")
    return weights


def plan_json(proposal: Proposal) -> dict[str, Any]:
    """Convert the plan for --json. Sizes are estimates in bytes, and slot ranges are inclusive."""
    return {
        "goal": proposal.goal,
        "way": proposal.method,
        "slots": proposal.slots,
        "keys": proposal.total.keys,
        "bytes": proposal.total.bytes,
        "estimated_seconds": round(proposal.seconds, 1),
        "moves": [
            {"from": move.source, "to": move.target, "slots": move.ranges, "keys": size.keys, "bytes": size.bytes}
            for move in proposal.moves
            for size in [total([move], proposal.sizes)]
        ],
        "emptied": proposal.emptied,
        "problems": [str(problem) for problem in proposal.problems],
    }


def show_plan(console: Console, proposal: Proposal) -> None:
    """Print the plan as a table."""
    if not proposal.moves:
        console.print(f"nothing to move: {proposal.goal} already")
        return
    table = new_table("from", "to", "slots", "", "keys", "about", numbers=("slots", "keys", "about"), ruled=False)
    for move in proposal.moves:
        size = total([move], proposal.sizes)
        cells = (str(len(move.slots)), shorten(move.slots), f"{size.keys:,}", format_bytes(size.bytes))
        table.add_row(move.source, move.target, *cells)
    console.print(table)
    console.print(headline(proposal))
    for line in consequences(proposal):
        console.print(line)
    for name in proposal.emptied:
        console.print(f"{name} gives all of its slots away and stays, empty")


@contextmanager
def _moving(access: Access) -> Iterator[tuple[Callable[[str], None], Callable[[Progress], None]]]:
    """Hold the lock of a reshard, and show its progress."""
    inventory = access.inventory
    with (
        locks_of(access).hold(RESHARD),
        mark_operation(inventory, "reshard"),
        show_progress(make_console(stderr=True)) as callbacks,
    ):
        yield callbacks


@contextmanager
def show_progress(console: Console) -> Iterator[tuple[Callable[[str], None], Callable[[Progress], None]]]:
    """Callbacks for a move: one prints a line, the other shows progress, as a bar or as a line now and then."""
    columns = (TextColumn("{task.description}"), BarColumn(), TextColumn("{task.fields[details]}"), TimeElapsedColumn())
    with ProgressBar(*columns, console=console, transient=True, disable=not console.is_terminal) as bar:
        task = bar.add_task("moving slots", total=None, details="")
        last_printed = time.monotonic()

        def watch(progress: Progress) -> None:
            nonlocal last_printed
            details = (
                f"{progress.slots:,} of {progress.total_slots:,} slots, {plural(progress.keys, 'key')}, "
                f"{format_bytes(progress.bytes)}"
            )
            bar.update(task, total=progress.total_slots, completed=progress.slots, details=details)
            if not console.is_terminal and time.monotonic() - last_printed > PRINT_SECONDS:
                last_printed = time.monotonic()
                console.print(details)

        yield bar.console.print, watch


def show_result(result: MoveResult, as_json: bool, proposal: Proposal | None = None) -> None:
    """Print what was done."""
    if as_json:
        figures = {"slots": result.slots, "keys": result.keys, "bytes": result.bytes, "seconds": round(result.seconds, 3)}
        figures["keys_before"] = result.keys_before
        print_json({"plan": plan_json(proposal), "done": figures} if proposal else {"done": figures})
        return
    rate = f", {result.keys / result.seconds:,.0f} keys/s" if result.seconds > 0 and result.keys else ""
    make_console().print(f"{outcome(result)}{rate}; all slots are served, none is open")
