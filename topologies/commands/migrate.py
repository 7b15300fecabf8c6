"""Migrate from a running Redis or Valkey while applications keep writing.

A source can also be a stack: --from stack:NAME. For a service of the Compose project in this folder, use --from compose:SERVICE.

The password of the source comes from REDIS_SOURCE_PASSWORD, from --password-file or from a prompt, never from the command line.
Sentinels with another login than their servers get it from REDIS_SENTINEL_USER and REDIS_SENTINEL_PASSWORD.
"""

import getpass
import os
import shlex
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from dataclasses import asdict, replace
from ipaddress import ip_address
from pathlib import Path
from typing import Annotated, get_args

import typer
lazy from rich.progress import Progress, TextColumn, TimeElapsedColumn

from topologies.commands._chosen_stack import YesOption
from topologies.commands._command import ChosenStack, JsonOption, new_app, project_of, stack_of, stack_option
from topologies.commands._output import make_console, print_json
from topologies.errors import CheckFailed, ToolkitError, Unreachable, UsageError
from topologies.migration.source_login import LOGIN_ADVICE, PASSWORD, SENTINEL_PASSWORD, SENTINEL_USER, LoginFiles, read_login
from topologies.remedies import Remedy, guide
from topologies.util.byte_sizes import format_bytes
from topologies.util.plural import plural
lazy from topologies.commands._compose_service import service_address
lazy from topologies.compose.project import choose_service, read_project
lazy from topologies.docker.state.state_guard import current_access
lazy from topologies.migration.abandon import abandon
lazy from topologies.migration.application_changes import application_changes, usage_changes
lazy from topologies.migration.copy_and_follow import copy_source, foresee_stack_problems
lazy from topologies.migration.cut_over import Switch, confirm, cut_over, go_back
lazy from topologies.migration.fitting_spec import FittingSpec, fitting_spec, unfit
lazy from topologies.migration.module_obstacles import TargetModules
lazy from topologies.migration.obstacles import foresee_detours, foresee_refusals
lazy from topologies.migration.release import recorded_source
lazy from topologies.migration.same_password import password_notes, with_same_password
lazy from topologies.migration.source import Source, SourceAddress, find_source
lazy from topologies.migration.source_facts import SourceFacts, read_facts
lazy from topologies.migration.source_flows import Status, Watch, now_ms
lazy from topologies.migration.source_server import Login, SourceLoginRefused
lazy from topologies.migration.target import stack_as_source
lazy from topologies.operations.saving import save_copied_keys
lazy from topologies.provision.lifecycle.confirmation import confirm_replacing
lazy from topologies.spec.engine_versions import release
lazy from topologies.spec.fields.stack import Spec, TopologyName
lazy from topologies.stack.inventory import Access
lazy from topologies.stack.stack import Stack
lazy from topologies.util.progress import Report

STACK = "stack:"
"""Prefix of a --from value that names a stack."""
COMPOSE = "compose:"
NO_CHANGE = "nothing, by the commands that the source has served since its start"
SECONDS_BETWEEN_LINES = 5.0

app = new_app(help=__doc__)

FROM_HELP = "A server of the source: redis://USER@HOST:PORT, or rediss:// for TLS; or stack:NAME, or compose:SERVICE."
FromOption = Annotated[str, typer.Option("--from", metavar="URL", help=FROM_HELP)]
ToOption = Annotated[ChosenStack, stack_option("--stack", help_text="The stack that gets the data.")]
PasswordOption = Annotated[
    Path | None,
    typer.Option("--password-file", metavar="FILE", help=f"The password of the source; default: {PASSWORD}, or a prompt."),
]
AuthorityOption = Annotated[
    Path | None,
    typer.Option("--ca", metavar="FILE", help="The authority behind the source's certificate; default: public ones."),
]
CertificateOption = Annotated[
    Path | None, typer.Option("--cert", metavar="FILE", help="A client certificate, for a source that wants one.")
]
KeyOption = Annotated[
    Path | None, typer.Option("--key", metavar="FILE", help="The key of the client certificate, unless it is in the same file.")
]
AnyNameOption = Annotated[bool, typer.Option("--no-check-hostname", help="Accept any certificate of your own --ca.")]


@app.command()
def plan(
    context: typer.Context,
    source: FromOption,
    stack: Annotated[
        str | None,
        typer.Option("--stack", metavar="STACK", help="The stack that will get the data.", callback=lambda value: value),
    ] = None,
    topology: Annotated[str | None, typer.Option(help="Another topology than that of the source, for example cluster.")] = None,
    password_file: PasswordOption = None,
    authority: AuthorityOption = None,
    certificate: CertificateOption = None,
    key: KeyOption = None,
    keep_password: Annotated[
        bool, typer.Option("--keep-password", help="Let applications log in to the new stack with the password of the source.")
    ] = False,
    any_name: AnyNameOption = False,
) -> None:
    """Inspect the source, and write a spec for the stack or check its existing one.

    A new spec is written to STACK.yaml (in a checkout, under configs/); without --stack, it is printed. Exits with 10 when `run`
    would refuse the source.
    """
    if topology not in (None, *get_args(TopologyName)):
        raise UsageError(f"--topology is {topology}; use {', '.join(get_args(TopologyName))}")
    files = LoginFiles(password_file, authority, certificate, key, checks_hostname=not any_name)
    found = find(context, source, files)
    facts = read_facts(found)
    console = make_console(stderr=True)
    console.print(describe_source(found, facts))
    target = stack_of(context, stack) if stack else None
    if target and target.is_declared:
        spec = with_present_version(target)
        notes = (*unfit(facts, spec), *stack_problems(found, target), *password_notes(spec.as_data(), found.login))
        if keep_password:
            console.print("--keep-password changes no spec that exists", style="yellow")
        console.print(f"stack {stack} has a spec already, which was compared with the source:")
    else:
        fitting = fitting_spec(facts, topology, source_stack(context, source).inventory.declared if found.stack else None)
        if keep_password:
            fitting = with_source_password(fitting, found.login, password_file)
        spec, notes = Spec.model_validate(fitting.data), (*fitting.notes, *password_notes(fitting.data, found.login))
        if target:
            path = Path(os.path.relpath(target.source))
            path.write_text(fitting.text, encoding="utf-8")
            console.print(f"wrote {path}:")
        sys.stdout.write(fitting.text)
    modules = target_modules(target, spec)
    changes = [f"applications must change {change!s}" for change in usage_changes(facts, spec, stack)]
    for note in (*notes, *changes, *foresee_detours(found, facts, modules)):
        console.print(f"- {note}", style="yellow")
    if refusals := [*foresee_refusals(found, facts, spec, modules)]:
        raise CheckFailed("\n  - ".join(("`run` would refuse this source:", *refusals)))
    if stack:
        migrate = Remedy.MIGRATE(stack, "--from", source, *files.options)
        console.print(f"next: `{Remedy.UP(stack).command()}`, then `{migrate.command()}`")


def with_source_password(fitting: FittingSpec, login: Login, file: Path | None) -> FittingSpec:
    """Let the spec name the file or the variable from which this command has the password of the source."""
    is_lasting = file is not None and file.is_file() and not file.is_relative_to("/dev")  # not a pipe or standard input
    source = {"file": str(file.absolute())} if file and is_lasting else {"env": PASSWORD}
    is_missing = not is_lasting and os.environ.get(PASSWORD) != login.password
    notes = [f"export {PASSWORD} with the password of the source before `up`, which reads it there"] if is_missing else []
    return FittingSpec(with_same_password(fitting.data, login, source), (*fitting.notes, *notes))


def with_present_version(stack: Stack) -> Spec:
    """Return the stack's spec with an unset engine version resolved: to the deployed one, else the newest."""
    spec = stack.spec()
    if not spec.engine.is_version_open:
        return spec
    try:
        version = release(spec.engine.name, stack.access().inventory.engine.version).version
    except ToolkitError:
        version = spec.engine.versions[0]
    return spec.model_copy(update={"engine": spec.engine.with_fields(version=version)})


def target_modules(stack: Stack | None, spec: Spec) -> TargetModules:
    """The modules of a running stack, else those that its spec will give it."""
    if stack:
        with suppress(ToolkitError):  # it is not deployed, or `stack_problems` says what is wrong with it
            servers = stack_as_source(stack.access())
            return TargetModules.running(servers, read_facts(servers))
    engine = spec.engine.with_fields(version=spec.engine.versions[0])
    return TargetModules.declared(engine, spec.topology == "cluster")


def stack_problems(source: Source, stack: Stack) -> list[str]:
    """Why `run` would refuse a stack that is deployed already."""
    try:
        access = stack.access()
    except ToolkitError:  # `redis-topologies up` comes next, and reports what keeps it from deploying
        return []
    return [f"`run` would refuse the stack as it is now: {problem!s}" for problem in foresee_stack_problems(source, access)]


def describe_source(source: Source, facts: SourceFacts) -> str:
    """Summarise a source in one line."""
    keys = sum(facts.keys.values())
    shape = f"{facts.shards} shards" if facts.shards > 1 else facts.topology
    size = f"{plural(keys, 'key')}, {format_bytes(facts.data_bytes)} of data"
    return f"{source.primaries[0]}: {facts.engine} {facts.version}, {shape}, {size}"


@app.command()
def run(
    context: typer.Context,
    stack: ToOption,
    source: Annotated[
        str | None, typer.Option("--from", metavar="URL", help=f"{FROM_HELP} Default: that of the migration that has begun.")
    ] = None,
    password_file: PasswordOption = None,
    authority: AuthorityOption = None,
    replace_data: Annotated[
        bool,
        typer.Option("--accept-loss", help="Give up what the stack holds now, and let a cache take more than fits."),
    ] = False,
    again: Annotated[bool, typer.Option("--again", help="Copy everything again instead of resuming.")] = False,
    as_json: JsonOption = False,
    certificate: CertificateOption = None,
    key: KeyOption = None,
    any_name: AnyNameOption = False,
    yes: YesOption = False,
) -> None:
    """Copy all data while the source is in use, replicate its changes, and compare. Exits when the stack is in sync."""
    files = LoginFiles(password_file, authority, certificate, key, checks_hostname=not any_name)
    if source is None and files.options:
        raise UsageError(f"--from is missing; add it, or leave out {shlex.join(files.options)} to use the login that was stored")
    access, found = current_access(stack), recorded_source(stack.name) if source is None else find(context, source, files)
    if replace_data:
        confirm_replacing(stack, yes)
    began = time.monotonic()
    with progress_output() as (say, report):
        status, compared = copy_source(found, access.accepting_eviction(replace_data), replace_data, again, say, report)
        save_copied_keys(access, say)
    seconds = time.monotonic() - began
    keys, fields = compared.left_out(now_ms())
    changes = [str(change) for change in application_changes(found, access)]
    if as_json:
        left_out = {"keys_left_out": keys, "fields_left_out": fields}
        print_json(
            {
                **asdict(status),
                "compared": compared.keys,
                **left_out,
                "seconds": round(seconds, 3),
                "application_changes": changes,
            }
        )
        return
    if found.primaries[0].is_container:
        service = ["--service", source.removeprefix(COMPOSE)] if source and source != COMPOSE else []
        next_step = f"to switch the project to the stack: `{Remedy.COMPOSE(stack, *service, '--switch').command()}`"
    else:
        next_step = f"when your applications can reach the stack: `{Remedy.CUT_OVER(stack).command()}`"
    make_console().print(
        f"stack {stack} holds what {found.primaries[0]} holds: {plural(compared.keys, 'key')} compared, after {seconds:.1f} s; "
        f"{status.changes:,} changes were passed on meanwhile\n{not_compared(keys, fields)}\n"
        + "".join(f"applications must change {change}\n" for change in changes or [NO_CHANGE])
        + next_step,
        soft_wrap=True,
    )


@app.command("cut-over")
def cut_over_command(
    stack: ToOption,
    are_stopped: Annotated[
        bool, typer.Option("--stopped", help="For a source that cannot block writes: you have stopped all writers.")
    ] = False,
    as_json: JsonOption = False,
    accept_loss: Annotated[bool, typer.Option("--accept-loss", help="Let a cache evict the keys that do not fit.")] = False,
) -> None:
    """Stop writes on the source, apply and compare the last changes, and open the stack."""
    access = stack.access().accepting_eviction(accept_loss)
    with progress_output() as (say, report):
        done = cut_over(access, are_stopped, say, report)
        save_copied_keys(access, say)
    if done and access.inventory.may_evict:
        done = replace(done, notes=(*done.notes, "the stack now evicts the keys that do not fit its memory"))
    show(done, f"stack {stack} is open" + ("" if are_stopped else ", and the source refuses writes"), as_json)


@app.command("back")
def back_command(
    stack: ToOption,
    discard: Annotated[
        bool, typer.Option("--accept-loss", help="Give up what only the source holds, and let a cache evict keys.")
    ] = False,
    as_json: JsonOption = False,
) -> None:
    """Return to the source with everything that was written since the cut-over. Closes the stack."""
    access = stack.access()
    with progress_output() as (say, report):
        done = go_back(access, discard, say, report)
    show(done, f"the source accepts writes again, and stack {stack} is closed", as_json)


@app.command("confirm")
def confirm_command(stack: ToOption) -> None:
    """End a migration after its cut-over: forget the source and its password. After that, `back` is impossible."""
    confirm(stack.access())
    make_console().print("the migration is over; switch the source off when nothing reads from it any more")


@app.command("abandon")
def abandon_command(stack: ToOption) -> None:
    """Give up a migration before its cut-over: empty the stack, and open it. The source stays as it is.

    After the cut-over, this is for a stack that has lost the data: the source accepts writes again, and both keep what they have.
    """
    is_empty = abandon(stack.access())
    what = "is empty and open; the source was not changed" if is_empty else "was not changed; the source accepts writes again"
    make_console().print(f"stack {stack} {what}")


def show(done: Switch | None, result: str, as_json: bool) -> None:
    if as_json:
        fields = asdict(done) if done else {"seconds": None}
        print_json({name: round(value, 4) if isinstance(value, float) else value for name, value in fields.items()})
    elif done is None:
        make_console().print(f"{result}: an earlier run had moved the writes already")
    else:
        make_console().print(
            f"{result}\nwrites paused for {done.seconds * 1000:,.0f} ms: the last changes arrived after "
            f"{done.reached * 1000:,.0f} ms, and were compared after {done.compared * 1000:,.0f} ms\n"
            f"nothing was lost: {plural(done.keys, 'key')} compared, and {plural(done.last_keys, 'changed key')} again "
            f"while writes paused\n{not_compared(done.keys_left_out, done.fields_left_out)}"
            + "".join(f"\n{note}" for note in done.notes)
        )


def not_compared(keys: int, fields: int) -> str:
    """Describe what the comparison leaves out."""
    counts = [f"{count:,} {what}" for count, what in ((keys, "keys"), (fields, "fields of hashes")) if count]
    expiring = f"copied, but not compared: up to {' and '.join(counts)} that were about to expire\n" if counts else ""
    return f"{expiring}neither copied nor compared: cached scripts, users, parameters, stream consumers that never got an entry"


def find(context: typer.Context, url: str, files: LoginFiles) -> Source:
    """Connect to the source, and prompt for a password if one is needed and missing. A `stack:` source needs none."""
    if url.startswith(STACK):
        return stack_as_source(source_stack(context, url))
    if url.startswith(COMPOSE):
        project = read_project()
        address, known_password = service_address(project, choose_service(project, url.removeprefix(COMPOSE)))
    else:
        address, known_password = SourceAddress.parse(url), ""
    sentinel_user = os.environ.get(SENTINEL_USER, "")
    sentinel_password = os.environ.get(SENTINEL_PASSWORD, "")
    login = read_login(address, files)
    login = replace(login, password=login.password or known_password)
    try:
        return find_source(address, login, sentinel_password, sentinel_user)
    except SourceLoginRefused as error:
        if login.password or not sys.stdin.isatty():
            raise SourceLoginRefused(error, LOGIN_ADVICE) from None
    except Unreachable as error:
        if not _may_be_a_container(address):
            raise
        hint = f". If it is a service of a Compose project, write --from {COMPOSE}SERVICE in that folder; see {guide('compose')}"
        raise type(error)(error, hint) from None
    password = getpass.getpass(f"password for {address.host}:{address.port}: ")
    return find_source(address, replace(login, password=password), sentinel_password, sentinel_user)


def source_stack(context: typer.Context, url: str) -> Access:
    name = url.removeprefix(STACK)  # not `stack_of`: the command stays on the Docker engine of the target
    return project_of(context, name).stack(name).access()


def _may_be_a_container(address: SourceAddress) -> bool:
    """Whether the user has typed an address that perhaps only other containers reach: a private one, or a bare name."""
    if address.is_container or address.is_encrypted:
        return False
    try:
        return ip_address(address.host).is_private
    except ValueError:
        return "." not in address.host


@contextmanager
def progress_output() -> Iterator[tuple[Report, Watch]]:
    """Yield callbacks that print phases and progress: a live line on a terminal, else a line every few seconds."""
    console = make_console(stderr=True)
    columns = (TextColumn("{task.description}"), TimeElapsedColumn())
    began = last = time.monotonic()
    with Progress(*columns, console=console, transient=True, disable=not console.is_terminal) as bar:
        task = bar.add_task("", total=None)

        def report(status: Status) -> None:
            nonlocal last
            line = describe(status, time.monotonic() - began)
            bar.update(task, description=line)
            if not console.is_terminal and time.monotonic() - last > SECONDS_BETWEEN_LINES:
                last = time.monotonic()
                console.print(line)

        yield bar.console.print, report


def describe(status: Status, seconds: float) -> str:
    """Format the progress of a migration as one line."""
    if status.expected or status.received:
        expected = f" of {format_bytes(status.expected)}" if status.expected else ""
        return f"{status.phase}: {format_bytes(status.received)}{expected}"
    parts = [f"{status.phase}: {status.keys:,} of {status.total:,} keys, {format_bytes(status.size)}, {status.changes:,} changes"]
    if 0 < status.keys < status.total:
        parts.append(f"about {seconds / status.keys * (status.total - status.keys):,.0f} s left")
    if status.lag > 1e6:
        parts.append(f"{format_bytes(status.lag)} of changes behind")
    if status.stale:
        parts.append(f"{status.stale:,} keys to copy again")
    return ", ".join(parts)
