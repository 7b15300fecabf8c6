"""Break a running stack, or any Redis, while clients write to it, and report what was lost and for how long writes stopped."""

import getpass
import random
import sys
import time
from collections.abc import Mapping, Sequence
from dataclasses import asdict, replace
from pathlib import Path
from typing import Annotated, Any, Literal

import typer
lazy from rich.console import Console

from topologies.commands._command import JsonOption, StackOption, new_app
from topologies.commands._numbers import HIGHEST_RATE, rate_option, seconds_option
from topologies.commands._output import make_console, print_json
from topologies.drills.defaults import (
    CLIENTS,
    COMMAND_TIMEOUT_SECONDS,
    COMMAND_WARM_UP_SECONDS,
    EXTERNAL_TIMEOUT_SECONDS,
    KEY_PREFIX,
    RATE,
)
from topologies.errors import ExitCode, InvalidInput, ToolkitError, UsageError
from topologies.migration.source_login import LOGIN_ADVICE, PASSWORD, LoginFiles
from topologies.util.plural import plural
lazy from topologies.commands._console import new_table
lazy from topologies.drills import run_drills as drills
lazy from topologies.drills.catalogue_files import listed_drills
lazy from topologies.drills.definition import catalogue
lazy from topologies.drills.drill_file import drill_named, json_schema
lazy from topologies.drills.external.address import Address
lazy from topologies.drills.external.external_redis import ExternalRedis, check_commands, check_options
lazy from topologies.drills.external.layout import Layout, LoginRefused, discover
lazy from topologies.drills.external.scenario import Waits, announcement, load_for
lazy from topologies.drills.faults.heal import heal_stack, wait_until_healed
lazy from topologies.drills.faults.power_switch import PowerSwitch
lazy from topologies.drills.judge.verdict import Verdict
lazy from topologies.drills.leftover_keys import remove_leftover_keys
lazy from topologies.drills.load.load_plan import Load, required_acks
lazy from topologies.drills.lock import drill_lock
lazy from topologies.drills.report import journal as journals
lazy from topologies.drills.report.files import COMMAND_LOG
lazy from topologies.drills.report.journal import Journal, worst_workload_results
lazy from topologies.drills.run_drills import DrillResult
lazy from topologies.drills.runner import DrillRequest
lazy from topologies.drills.user_command import UserCommand, connection_now
lazy from topologies.drills.workloads.database import parse_postgres_url
lazy from topologies.drills.workloads.registry import WORKLOADS, choose_workloads
lazy from topologies.scripting import read_address
lazy from topologies.util.progress import Report
lazy from topologies.util.shell_secrets import redact, secrets_in
lazy from topologies.util.user_files import read_user_text

app = new_app(help=__doc__)

REPORTS = Path("reports")
HEAL_SECONDS = 90.0
"""How long `heal` waits for nodes that it has started."""
ReportOption = Annotated[
    Path | None, typer.Option("--report", metavar="DIR", help="Where the report goes; default: reports/STACK-NAME.")
]
RepeatOption = Annotated[int, typer.Option(min=1, max=1000, help="How many times to repeat the fault.")]
SeedOption = Annotated[int | None, typer.Option(min=0, help="Repeats the random choices of an earlier run.")]
RateOption = Annotated[float, rate_option("Requests per second of all clients together; 0: as fast as answers come.")]
ClientsOption = Annotated[int, typer.Option(min=1, max=500, help="Concurrent clients; each shard gets at least one.")]
ModeOption = Annotated[Literal["plain", "wait", "waitaof"], typer.Option(help="What a client does after each write.")]
AcksOption = Annotated[
    int | None,
    typer.Option(min=0, max=8, help="Replicas that must confirm; default: all with --mode wait, none with waitaof."),
]
FromOption = Annotated[
    Literal["network", "host"],
    typer.Option("--clients-on", help="Clients in the stack's network, or through published ports."),
]
WorkloadOption = Annotated[
    str | None,
    typer.Option(
        metavar="W,...", help="Applications to simulate: names that `workloads` shows, or all, or careless (the naive versions)."
    ),
]
OriginOption = Annotated[
    Path | None,
    typer.Option(metavar="FILE", help="A file with the URL of a PostgreSQL database behind the caches, instead of SQLite."),
]
PowerOffOption = Annotated[
    str | None,
    typer.Option(
        metavar="COMMAND", help="For drills that take a host away: turns the machine {host} off, as `virsh destroy {host}` does."
    ),
]
PowerOnOption = Annotated[str | None, typer.Option(metavar="COMMAND", help="Turns that machine on again.")]
WithOption = Annotated[
    str | None,
    typer.Option("--with", metavar="COMMAND", help="Your own load: a shell line that gets REDIS_URL, and must exit with 0."),
]
WarmUpOption = Annotated[float, seconds_option("--with-warm-up", help_text="Minimum run time of --with before the fault.")]
WithTimeoutOption = Annotated[
    float, seconds_option("--with-timeout", help_text="Time limit of --with after the heal, then SIGTERM.")
]
UpOption = Annotated[bool, typer.Option("--up/--no-up", help="End with a `pulumi up`, and check that it keeps all roles.")]


@app.command("list")
def list_drills(as_json: JsonOption = False) -> None:
    """Show all drills."""
    if as_json:
        print_json([drill.model_dump(mode="json") for drill in catalogue().values()])
        return
    table = new_table("drill", "for", "what is done", ruled=False)
    for drill in listed_drills():
        table.add_row(drill.name, ", ".join(drill.topologies), drill.description)
    make_console().print(table)


@app.command("workloads")
def list_workloads(as_json: JsonOption = False) -> None:
    """Show the workloads that a drill can play, and the naive version of each."""
    if as_json:
        print_json([{"name": one.name, "title": one.title, "twin": one.naive_version_of} for one in WORKLOADS.values()])
        return
    table = new_table("workload", "what it is", "naive version of", ruled=False)
    for one in WORKLOADS.values():
        table.add_row(one.name, one.title, one.naive_version_of or "")
    make_console().print(table)


@app.command()
def schema() -> None:
    """Print the JSON schema of a drill file, for editors."""
    print_json(json_schema())


@app.command("run")
def run_drill(
    name: Annotated[str, typer.Argument(metavar="NAME|FILE", help="One of `list`, or your own YAML file.", show_default=False)],
    stack: StackOption,
    report: ReportOption = None,
    repeat: RepeatOption = 1,
    seed: SeedOption = None,
    rate: RateOption = RATE,
    clients: ClientsOption = CLIENTS,
    mode: ModeOption = "plain",
    acks: AcksOption = None,
    place: FromOption = "network",
    workload: WorkloadOption = None,
    origin: OriginOption = None,
    power_off: PowerOffOption = None,
    power_on: PowerOnOption = None,
    command: WithOption = None,
    warm_up: WarmUpOption = COMMAND_WARM_UP_SECONDS,
    timeout: WithTimeoutOption = COMMAND_TIMEOUT_SECONDS,
    apply: UpOption = True,
    as_json: JsonOption = False,
) -> ExitCode:
    """Run one drill and write its report."""
    drill = drill_named(name)
    if bool(power_off) != bool(power_on) or (power_off and not drill.traits.uses_power_switch):
        raise UsageError(
            "--power-off and --power-on belong together, and to lose-host, lose-zone, restart-host or shut-down-host"
        )
    if command is not None and not command.strip():
        raise UsageError("--with is empty; write for example --with 'npm test'")
    origin_url = read_origin(origin) if origin else ""
    access = stack.access()
    workloads, notes = choose_workloads(workload, access.inventory) if workload is not None else ((), ())
    request = DrillRequest(
        drill=drill,
        directory=report or REPORTS / f"{stack}-{drill.name}",
        load=Load(clients=clients, rate=rate, mode=mode, acks=required_acks(mode, acks, access.inventory.replicas)),
        repetitions=repeat,
        seed=new_seed() if seed is None else seed,
        in_network=place == "network",
        check_roles=apply,
        workloads=workloads,
        notes=notes,
        origin_url=origin_url,
        power=PowerSwitch(power_off, power_on) if power_off and power_on else None,
        command=UserCommand(command, connection_now(stack.connection(), access), warm_up, timeout) if command else None,
    )
    journal = drills.run_drill(access, request, progress_on(make_console(stderr=True)))
    if as_json:
        print_json(summary_of(journal, request.directory))
    else:
        show_journal(journal, request.directory)
    return journal.exit_code


@app.command()
def against(
    url: Annotated[
        str,
        typer.Argument(
            metavar="URL",
            help="A server, proxy, sentinel or cluster node: redis://USER@HOST:PORT, or rediss://.",
            show_default=False,
        ),
    ],
    inject: Annotated[str, typer.Option(metavar="COMMAND", help="A shell line that makes the fault.", show_default=False)],
    heal: Annotated[
        str | None, typer.Option(metavar="COMMAND", help="A shell line that undoes it; it runs whatever happens.")
    ] = None,
    max_downtime: Annotated[
        float | None, seconds_option(help_text="How long a shard may refuse writes; default: not judged.")
    ] = None,
    max_loss: Annotated[
        float | None,
        seconds_option(help_text="Seconds of acknowledged writes that a shard may lose; default: not judged."),
    ] = None,
    timeout: Annotated[
        float,
        seconds_option(help_text="Limit of each wait: for a new primary, for writes, for servers to settle."),
    ] = EXTERNAL_TIMEOUT_SECONDS,
    watch: Annotated[
        float | None,
        seconds_option(help_text="How long to watch after --inject; default: until a primary changes."),
    ] = None,
    rate: Annotated[
        float, typer.Option(min=1, max=HIGHEST_RATE, metavar="N", help="Writes per second of all clients together, at most.")
    ] = RATE,
    clients: ClientsOption = CLIENTS,
    prefix: Annotated[str, typer.Option(metavar="TEXT", help="The beginning of the drill's keys.")] = KEY_PREFIX,
    password_file: Annotated[
        Path | None, typer.Option(metavar="FILE", help=f"The password; default: {PASSWORD}, or a prompt.")
    ] = None,
    ca: Annotated[Path | None, typer.Option(metavar="FILE", help="The CA of the servers; default: public ones.")] = None,
    cert: Annotated[Path | None, typer.Option(metavar="FILE", help="A client certificate, if the servers want one.")] = None,
    key: Annotated[Path | None, typer.Option(metavar="FILE", help="Its key, unless that is in the same file.")] = None,
    any_name: Annotated[bool, typer.Option("--no-check-hostname", help="Accept any certificate of your own --ca.")] = False,
    report: Annotated[
        Path | None, typer.Option(metavar="DIR", help="Where the report goes; default: reports/HOST-PORT-against.")
    ] = None,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Say what the drill would do, and change nothing.")] = False,
    as_json: JsonOption = False,
) -> ExitCode:
    """Measure what your own fault costs on any Redis; it needs no stack.

    Clients write while --inject runs, and until a primary has changed and writes are back. After --heal, every acknowledged
    write is read back.
    """
    check_commands(inject, heal)
    check_options(prefix, Waits(timeout, watch))
    address, layout = log_in(read_address(url, LoginFiles(password_file, ca, cert, key, checks_hostname=not any_name)))
    console = make_console(stderr=True)
    commands = f"The fault is `{inject}`, and " + (f"the heal is `{heal}`." if heal else "there is no heal.")
    console.print(redact(commands, [*address.passwords, *secrets_in(inject), *secrets_in(heal or "")]))
    if dry_run:
        plan = announcement(address, layout, load_for(layout, clients=clients, rate=rate), prefix)
        if as_json:
            print_json({"plan": plan})
        else:
            make_console().print("\n".join(plan))
        return ExitCode.OK
    external = ExternalRedis(address)
    with external.under_load(
        "against",
        max_downtime_seconds=max_downtime,
        max_loss_seconds=max_loss,
        report=report,
        rate=rate,
        clients=clients,
        progress=progress_on(console),
        prefix=prefix,
        timeout_seconds=timeout,
        watch_seconds=watch,
    ) as drill:
        external.inject(inject, heal=heal)
    directory = drill.report.directory
    journal = journals.load(directory)
    if as_json:
        print_json(summary_of(journal, directory))
    else:
        show_journal(journal, directory, with_notes=True)
    return journal.exit_code


def log_in(address: Address) -> tuple[Address, Layout]:
    """Find out what answers at an address, and prompt for a password if one is needed and missing."""
    try:
        return address, discover(address)
    except LoginRefused as error:
        if address.password or not sys.stdin.isatty():
            raise LoginRefused(error, LOGIN_ADVICE) from None
    address = replace(address, password=getpass.getpass(f"password for {address}: "))
    return address, discover(address)


def new_seed() -> int:
    return random.SystemRandom().randrange(2**31)


def progress_on(console: Console) -> Report:
    return console.print


def read_origin(file: Path) -> str:
    """Read the PostgreSQL URL from a file, which keeps its password off the command line. Raises InvalidInput."""
    try:
        url = read_user_text(file).strip()
        parse_postgres_url(url)
    except (OSError, ValueError) as error:
        raise InvalidInput(f"--origin {file} cannot be used: {error}") from None
    return url


@app.command("run-all")
def run_all(
    stack: StackOption, report: ReportOption = None, repeat: RepeatOption = 1, workload: WorkloadOption = None,
    apply: UpOption = True, as_json: JsonOption = False,
) -> ExitCode:  # fmt: skip
    """Run every drill that fits the stack, one after the other, even if one is refused or breaks.

    The exit code is the worst one: missed (10), interrupted (130), broken (30), refused (its own code), unknown (20), ok (0).
    """
    access = stack.access()
    workloads, notes = choose_workloads(workload, access.inventory) if workload is not None else ((), ())
    folder, seed = report or REPORTS / f"{stack}-all", new_seed()
    requests = [
        DrillRequest(
            drill, folder / drill.name, repetitions=repeat, seed=seed, check_roles=apply, workloads=workloads, notes=notes
        )
        for drill in catalogue().values()
        if drill.misfit(access.inventory) is None and not drill.traits.changes_other_stack
    ]
    console, began = make_console(stderr=True), time.monotonic()
    summaries: list[dict[str, Any]] = []

    def finished(result: DrillResult) -> None:
        name, journal, directory = result.request.drill.name, result.journal, result.request.directory
        summaries.append(summary_of(journal, directory) if journal else summary_without_journal(result, stack.name))
        seconds = time.monotonic() - began
        console.print(f"{len(summaries)} of {len(requests)} drills after {seconds:.0f} s: {name}: {summaries[-1]['result']}")
        if journal and not as_json:
            show_journal(journal, directory)

    exit_code = drills.run_all(access, requests, progress_on(console), finished)
    if as_json:
        print_json(summaries)
    else:
        show_summaries(summaries)
    return exit_code


@app.command()
def show(directory: Annotated[Path, typer.Argument(metavar="DIR", help="Where the report of a drill is.")]) -> ExitCode:
    """Show the result of an earlier drill."""
    journal = journals.load(directory)
    show_journal(journal, directory)
    return journal.exit_code


@app.command()
def heal(stack: StackOption) -> ExitCode:
    """Undo whatever a drill left behind: after Ctrl-C, after kill -9, from another machine."""
    console, access = make_console(), stack.access()
    for line in (done := heal_stack(access)):
        console.print(line)
    with drill_lock(access, "heal"):  # otherwise this could delete the keys of a drill that has just started
        problem = wait_until_healed(access, HEAL_SECONDS)  # only primaries can remove keys
        removed = remove_leftover_keys(access)
    for name, answer in removed.items():
        if isinstance(answer, ToolkitError):
            console.print(f"keys of drills on {name} are left: {answer!s}")
        elif answer:
            console.print(f"{plural(answer, 'key')} of drills on {name}: removed")
    if not done and not any(removed.values()):
        console.print(f"nothing of a drill was left in stack {stack}")
    if problem:
        console.print(f"stack {stack} is still not healthy: {problem}")
    return ExitCode.MISSED if problem or any(isinstance(answer, ToolkitError) for answer in removed.values()) else ExitCode.OK


def summary_of(journal: Journal, directory: Path) -> dict[str, Any]:
    """Build the --json summary of a drill."""
    workloads = [asdict(use) for use, _ in worst_workload_results(journal.repetitions)]
    return {
        "drill": journal.drill.name,
        "stack": journal.stack,
        "result": journal.result,
        "summary": journal.summary,
        "figures": {figure.name: figure.model_dump(mode="json") for figure in journal.figures},
        "workloads": [{name: value for name, value in use.items() if name != "drawing"} for use in workloads],
        "commands": [command.model_dump(mode="json") for command in journal.commands],
        "problems": journal.problems,
        "notes": journal.notes,
        "report": str(directory / "report.html"),
    }


def summary_without_journal(result: DrillResult, stack: str) -> dict[str, Any]:
    """Build the --json summary of a drill that did not run."""
    reason = str(result.refusal or "interrupted before it began")
    return {
        "drill": result.request.drill.name,
        "stack": stack,
        "result": "refused" if result.refusal else "interrupted",
        "summary": reason,
        "figures": {},
        "workloads": [],
        "commands": [],
        "problems": [reason],
        "notes": [],
        "report": None,
    }


def show_summaries(summaries: Sequence[Mapping[str, Any]]) -> None:
    """Print one row per drill."""
    table = new_table("drill", "result", "what happened", ruled=False)
    for summary in summaries:
        table.add_row(summary["drill"], summary["result"], summary["summary"])
    make_console().print(table)


def show_journal(journal: Journal, directory: Path, *, with_notes: bool = False) -> None:
    """Print the figures and the result of a drill."""
    console = make_console()
    is_one_run = len(journal.repetitions) == 1
    values = ["value"] if is_one_run else ["min", "median", "max"]
    table = new_table("figure", *values, "", "allowed", numbers=(*values, "allowed"), ruled=False)
    console.print(f"{journal.drill.title} on {journal.stack}")
    for figure in journal.figures:
        digits = 3 if figure.unit == "s" else 0
        measured = [figure.most] if is_one_run else [figure.least, figure.middle, figure.most]
        numbers = [f"{value:,.{digits}f}" for value in measured]
        limit = "" if figure.limit is None else f"{figure.limit:,.{digits}f}"
        table.add_row(figure.name, *numbers, figure.unit, limit)
    console.print(table)
    show_workloads(journal)
    for command in journal.commands:
        console.print(f"run {command.repetition}: {command.sentence}; its output is in {directory / COMMAND_LOG}")
    if with_notes:
        for note in journal.notes:
            console.print(f"note: {note}")
    for problem in journal.problems:
        console.print(f"problem: {problem}")
    console.print(f"{journal.word}: {journal.summary}")
    console.print(f"report: {directory / 'report.html'}")


def show_workloads(journal: Journal) -> None:
    """Print each workload's result in its worst repetition."""
    results = worst_workload_results(journal.repetitions)
    if not results:
        return
    table = new_table("workload", "", "what happened", ruled=False)
    words = {Verdict.TRUE: "holds", Verdict.FALSE: "BROKEN", Verdict.UNKNOWN: "unknown"}
    for use, number in results:
        where = f" (run {number})" if len(journal.repetitions) > 1 else ""
        table.add_row(use.name, words[use.verdict], use.sentence + where)
    make_console().print(table)
