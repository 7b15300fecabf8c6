"""Creates, lists, verifies, rehearses and prunes the backups of a stack.

usage: redis-topologies backup create --stack NAME [--json]        a snapshot of every shard, stored in the repository
       redis-topologies backup list --stack NAME [--json]          all backups, also failed ones
       redis-topologies backup show [ID|latest] --stack NAME       everything about one backup
       redis-topologies backup verify [ID|latest] --stack NAME     read a backup completely and compare it with its manifest
       redis-topologies backup check --stack NAME [--read-data]    checks of repository, age, verification and key
       redis-topologies backup accept ID --stack NAME              trust a backup that is far smaller than the one before
       redis-topologies backup prune --stack NAME [--dry-run]      remove what the retention does not keep
       redis-topologies backup rehearse [ID|latest] --stack NAME   restore into a temporary stack, use it, measure
       redis-topologies backup rehearse --if-due --stack NAME      the same when backup.rehearsal says so; for cron, a timer, CI
       redis-topologies backup rehearse --key FILE                 the same with nothing but an exported key
       redis-topologies backup export-key --stack NAME > FILE      a key that reads the backups without this machine
       redis-topologies backup import-key FILE --stack NAME        use that key on another machine
       redis-topologies backup secret NAME --stack NAME < FILE     store the repository's password or an object store's key
"""

import getpass
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import asdict
from datetime import UTC, datetime
from pathlib import Path
from typing import Annotated, Any

import typer
lazy from rich.console import Console
lazy from rich.progress import BarColumn, DownloadColumn, Progress, TaskID, TextColumn, TransferSpeedColumn
lazy from rich.text import Text

from topologies.commands._command import JsonOption, NameOption, new_app, stack_of
from topologies.commands._output import make_console, print_json
from topologies.errors import ExitCode, Unreachable, UsageError
from topologies.remedies import Remedy, guide
from topologies.util.byte_sizes import format_bytes
from topologies.util.plural import plural
lazy from topologies.backup.agent.schedule import rehearsal_due
lazy from topologies.backup.job import protocol
lazy from topologies.backup.job.protocol import BackupSummary, Transfer, Watch
lazy from topologies.backup.job.run_job import run_job
lazy from topologies.backup.repository.manifest import Manifest
lazy from topologies.backup.restore.digest_check import not_compared, verify_digest
lazy from topologies.backup.restore.rehearsal import METHODS, opened_with_key, rehearse
lazy from topologies.backup.stack_backups import StackBackups
lazy from topologies.backup.verified_backup import create_verified
lazy from topologies.commands._console import new_table
lazy from topologies.commands._fitting_table import FittingTable
lazy from topologies.data.digest import Comparison, compare_copies, of_data
lazy from topologies.servers.replies import format_slots
lazy from topologies.stack.spec_project import SpecStack
lazy from topologies.stack.stack import Stack
lazy from topologies.util.progress import Report
lazy from topologies.util.user_files import read_piped_text, read_user_text

app = new_app(no_args_is_help=True)
BackupArgument = Annotated[str, typer.Argument(metavar="ID", help="A backup, the beginning of its name, or latest.")]
DigestOption = Annotated[
    bool, typer.Option("--digest/--no-digest", help="Compute the digest; needs the memory of the largest shard.")
]


def backups_of(stack: Stack) -> StackBackups:
    """Return a stack's backup settings and access to its nodes. If it is not up, the settings come from its spec."""
    try:
        access = stack.access()
    except Unreachable:
        if not (isinstance(stack, SpecStack) and stack.config.file.exists()):
            raise
        return StackBackups(stack.name, stack.spec().backup, configured_owner=stack.owner)
    return StackBackups(stack.name, access.inventory.declared.backup, access)


@app.callback()
def main(context: typer.Context, stack: NameOption = None) -> None:
    """Backups of a stack in an encrypted restic repository."""
    context.obj = stack


@app.command("create")
def create_command(
    context: typer.Context, stack: NameOption = None, digest: DigestOption = True, as_json: JsonOption = False
) -> None:
    """Store a snapshot of every shard, then compute the digest of the backup."""
    backups = backups_of(stack_of(context, stack))
    console = make_console(stderr=True)
    with progress_bars(console) as watch:
        if digest and backups.access:
            made = create_verified(backups, backups.access, console.print, watch)
        else:
            made = run_job(backups, protocol.Create(), console.print, watch=watch)
    if as_json:
        print_json(made.model_dump(mode="json"))
        return
    pause = made.pause_seconds or 0
    cut = f"one cut, writes paused for {pause * 1000:.0f} ms" if made.consistent else f"skew {made.skew_seconds:.2f} s"
    make_console().print(
        f"backup {made.id}: {plural(len(made.shards), 'shard')}, about {plural(made.keys, 'key')}, {format_bytes(made.bytes)} in "
        f"{made.ended - made.began:.1f} s, {cut}",
    )


@app.command("list")
def list_command(context: typer.Context, stack: NameOption = None, as_json: JsonOption = False) -> None:
    """Show all backups, the newest last."""
    rows = run_job(backups_of(stack_of(context, stack)), protocol.ListBackups())
    if as_json:
        print_json([asdict(row) for row in rows])
        return
    if not rows:
        make_console().print("no backup yet")
        return
    columns = ("backup", "state", "shards", "keys", "size", "skew", "engine", "verified", "")
    shown = [dict(zip(columns, map(Text, cells(row)), strict=True)) for row in rows]
    numbers, left_out_first = ("shards", "keys", "size", "skew"), ("skew", "shards", "engine", "size", "keys")
    make_console().print(FittingTable(shown, numbers, wrapped=("engine", ""), left_out_first=left_out_first))


def cells(row: BackupSummary) -> Iterator[str]:
    """Yield the table cells of one backup."""
    yield row.id
    yield "suspect" if row.suspicion and row.state == "complete" else row.state
    yield str(row.shards or "")
    yield f"{row.keys:,}" if row.keys is not None else ""
    yield format_bytes(row.bytes) if row.bytes is not None else ""
    yield "none" if row.consistent else f"{row.skew_seconds:.2f} s" if row.skew_seconds is not None else ""
    yield row.engine or ""
    yield str(row.verified or "no")[:19]
    yield row.reason or row.suspicion or ""


@app.command("show")
def show_command(
    context: typer.Context, backup: BackupArgument = "latest", stack: NameOption = None, as_json: JsonOption = False
) -> None:
    """Show one backup with its shards."""
    chosen = stack_of(context, stack)
    made = run_job(backups_of(chosen), protocol.Show(backup))
    if as_json:
        print_json(made.model_dump(mode="json"))
        return
    console = make_console()
    console.print(f"backup {made.id} of stack {made.stack}: {made.topology}, {made.engine} {made.version}")
    table = new_table(
        "shard", "slots", "read from", "offset", "cut", "keys", "size", "sha256", numbers=("offset", "keys", "size")
    )
    for shard in made.shards:
        slots = format_slots(shard.slots) or "all"
        cut = datetime.fromtimestamp(shard.cut).astimezone().isoformat(timespec="milliseconds")
        words = (slots, f"{shard.source} ({shard.source_role})", str(shard.offset), cut, f"{shard.keys:,}")
        table.add_row(str(shard.shard), *words, format_bytes(shard.bytes), shard.sha256[:16])
    console.print(table)
    proof = made.digest
    summary = (
        f"digest {proof['digest']} of {proof['keys']:,} keys"
        if proof
        else f"no digest yet: `{Remedy.VERIFY_BACKUP(chosen, made.id).command()}` reads it"
    )
    console.print(summary)


@app.command("secret")
def secret_command(
    context: typer.Context,
    name: Annotated[str, typer.Argument(help="password, AWS_SECRET_ACCESS_KEY, RESTIC_REST_PASSWORD, …")],
    stack: NameOption = None,
) -> None:
    """Store a secret that the repository needs; its value is read from standard input."""
    backups = backups_of(stack_of(context, stack))
    is_former_kept = run_job(backups, protocol.StoreSecret(name, read_piped_text()))
    make_console().print(f"stored {name} for the backups of stack {backups.stack}")
    if is_former_kept:
        make_console().print(f"the former one is kept, because backups that were made with it need it: see {guide('backup')}")


@app.command("verify")
def verify_command(
    context: typer.Context, backup: BackupArgument = "latest", stack: NameOption = None, digest: DigestOption = True,
    as_json: JsonOption = False,
) -> None:  # fmt: skip
    """Read a backup completely, and compare its checksums and digest."""
    backups = backups_of(stack_of(context, stack))
    console = make_console(stderr=True)
    done = run_job(backups, protocol.Verify(backup, loads_data=digest and backups.access is not None), console.print)
    outcome, proof = "only checksums were compared", None
    if digest and backups.access is None:
        console.print(f"stack {backups.stack} is not up, so only checksums were compared")
    elif digest:
        made = run_job(backups, protocol.Show(done.id))
        proof = proven(backups, made, console.print)
        run_job(backups, protocol.Record(done.id, "verification", "passed", asdict(done)))
        comparison = compare_copies(of_data(made.digest), of_data(proof)) if made.digest else None
        outcome = f"{proof['keys']:,} keys loaded, {digest_outcome(comparison)}"
    if as_json:
        print_json(asdict(done) | ({"digest": proof} if proof else {}))
        return
    make_console().print(f"backup {done.id} is intact: {format_bytes(done.bytes)} read in {done.seconds:.1f} s; {outcome}")


def digest_outcome(comparison: Comparison | None) -> str:
    """Describe the digest check of a verification. A missing or inconclusive digest is replaced by the new one."""
    if comparison is None or not comparison.equal:
        return "digest stored; there was none to compare with"
    return f"digest compared{not_compared(comparison.left_out, comparison.left_out_fields, comparison.left_out_values)}"


def proven(backups: StackBackups, made: Manifest, report: Report) -> dict[str, Any]:
    """Compute a backup's digest, and compare it with the catalogue's or store it there. The stack must be up."""
    assert backups.access is not None  # noqa: S101 - callers ask first
    return verify_digest(backups, backups.access.inventory, made, report).to_data()


@app.command("check")
def check_command(
    context: typer.Context,
    stack: NameOption = None,
    read_data: Annotated[bool, typer.Option("--read-data", help="Read every object of the repository.")] = False,
    as_json: JsonOption = False,
) -> ExitCode:
    """Check the backups of a stack; exits with 10 when a check fails."""
    found = run_job(backups_of(stack_of(context, stack)), protocol.Check(read_data), make_console(stderr=True).print)
    if as_json:
        print_json([asdict(check) for check in found])
    for one in () if as_json else found:
        hint = "" if one.ok or not one.hint else f" -> {one.hint}"
        make_console().print(f"{'ok ' if one.ok else 'BAD'} {one.name}: {one.text}{hint}")
    return ExitCode.OK if all(one.ok for one in found) else ExitCode.MISSED


@app.command("accept")
def accept_command(
    context: typer.Context,
    backup: Annotated[str, typer.Argument(metavar="ID", help="A backup, or the beginning of its name.")],
    stack: NameOption = None,
) -> None:
    """Trust a suspect backup whose data was deleted on purpose, or one whose data has failed a verification."""
    accepted = run_job(backups_of(stack_of(context, stack)), protocol.Accept(backup), make_console(stderr=True).print)
    make_console().print(f"backup {accepted} is trusted; earlier ones are pruned as backup.retention says")


@app.command("prune")
def prune_command(
    context: typer.Context,
    stack: NameOption = None,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Only show what would be removed.")] = False,
    as_json: JsonOption = False,
) -> None:
    """Remove the backups that the retention does not keep; the same report with and without --dry-run."""
    judged = run_job(backups_of(stack_of(context, stack)), protocol.Prune(dry_run), make_console(stderr=True).print)
    if as_json:
        print_json([asdict(decision) for decision in judged])
        return
    outcome = "would be removed" if dry_run else "removed"
    for one in judged:
        make_console().print(f"{one.id}  {'kept' if one.keep else outcome}: {', '.join(one.reasons)}")


@app.command("rehearse")
def rehearse_command(
    context: typer.Context,
    backup: BackupArgument = "latest",
    stack: NameOption = None,
    if_due: Annotated[bool, typer.Option("--if-due", help="Only when backup.rehearsal says that it is time.")] = False,
    key: Annotated[
        Path | None,
        typer.Option(
            "--key", metavar="FILE", help="Prove that this exported key alone opens the backups; asks for its passphrase."
        ),
    ] = None,
    as_json: JsonOption = False,
) -> None:
    """Restore a backup into a temporary stack, use it, measure, remove it, and note the outcome in the catalogue."""
    if key is not None:
        if if_due or stack or context.obj:
            raise UsageError("--key says which stack's backups are meant; leave --stack and --if-due out")
        with opened_with_key(_read_key(key), passphrase(twice=False)) as opened:
            show_rehearsal(rehearse(opened, None, backup, make_console(stderr=True).print), as_json)
        return
    found = stack_of(context, stack)
    access, backups = found.access(), backups_of(found)
    console = make_console(stderr=True)
    if if_due and (next_time := not_due(backups, datetime.now(UTC))):
        if as_json:
            print_json({"due": False, "next": next_time.isoformat()})
        else:
            make_console().print(f"no rehearsal is due before {next_time.isoformat(timespec='minutes')}")
        return
    show_rehearsal(rehearse(backups, access.inventory.spec, backup, console.print), as_json)


def show_rehearsal(done: dict[str, Any], as_json: bool) -> None:
    if as_json:
        print_json(done)
        return
    make_console().print(
        f"backup {done['id']} was rehearsed: {done['keys']:,} keys, restored {METHODS[done['method']]}; a new stack stood after "
        f"{done['up_seconds']:.1f} s and was open to applications after {done['rto_seconds']:.1f} s; "
        f"digest of {done['digest_keys']:,} keys compared"
        f"{not_compared(done['digest_left_out_keys'], done['digest_left_out_fields'])}",
    )


def not_due(backups: StackBackups, now: datetime) -> datetime | None:
    """Return when the next rehearsal is due, or None if it is due now. Raises UsageError without `backup.rehearsal`."""
    settings = backups.settings
    if settings.rehearsal is None:
        raise UsageError(f"stack {backups.stack} has no schedule for rehearsals; set backup.rehearsal, or leave --if-due out")
    due = rehearsal_due(settings.rehearsal, settings.zone, run_job(backups, protocol.LastRehearsal()), now)
    return due if due is not None and due > now else None


@app.command("export-key")
def export_key_command(context: typer.Context, stack: NameOption = None) -> None:
    """Write the repository's password and secrets to standard output, encrypted with a passphrase."""
    backups = backups_of(stack_of(context, stack))
    sys.stdout.write(run_job(backups, protocol.ExportKey(passphrase(twice=True))))
    make_console(stderr=True).print("keep this text and the passphrase in different places, away from this machine")


@app.command("import-key")
def import_key_command(
    context: typer.Context,
    file: Annotated[Path, typer.Argument(help="What export-key wrote.", exists=True, dir_okay=False)],
    stack: NameOption = None,
    replace: Annotated[bool, typer.Option("--replace", help="Replace the repository password; the old one is kept.")] = False,
) -> None:
    """Import an exported key, so that this stack reads the repository of another machine."""
    backups = backups_of(stack_of(context, stack))
    origin = run_job(backups, protocol.ImportKey(_read_key(file), passphrase(twice=False), replace))
    make_console().print(
        f"stack {backups.stack} has the key of the backups of stack {origin.stack} (repository {origin.repository})",
    )


def _read_key(file: Path) -> str:
    try:
        return read_user_text(file)
    except OSError as error:
        raise UsageError(f"the key {file} cannot be read: {error}; name a file that `backup export-key` wrote") from None


def passphrase(twice: bool) -> str:
    """Prompt for the passphrase on a terminal; otherwise read one line of standard input."""
    if not sys.stdin.isatty():
        return read_piped_text(first_line=True)
    given = getpass.getpass("passphrase: ")
    if twice and getpass.getpass("again: ") != given:
        raise UsageError("the two passphrases differ; nothing was exported")
    return given


@contextmanager
def progress_bars(console: Console) -> Iterator[Watch | None]:
    """Yield a callback that draws a progress bar per shard, or None without a terminal."""
    columns = (TextColumn("{task.description}"), BarColumn(), DownloadColumn(), TransferSpeedColumn())
    with Progress(*columns, console=console, transient=True, disable=not console.is_terminal) as bars:
        tasks: dict[str, TaskID] = {}

        def watch(transfer: Transfer) -> None:
            if transfer.name not in tasks:
                tasks[transfer.name] = bars.add_task(transfer.name, total=transfer.total)
            bars.update(tasks[transfer.name], completed=transfer.bytes)

        yield watch if console.is_terminal else None
