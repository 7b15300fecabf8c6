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
       redis-topologies backup export FOLDER --stack NAME          plain RDB files of a backup, one for each shard
       redis-topologies backup export-key --stack NAME > FILE      a key that reads the backups without this machine
       redis-topologies backup import-key FILE --stack NAME        use that key on another machine
       redis-topologies backup secret NAME --stack NAME < FILE     store the repository's password or an object store's key
"""

import getpass
import sys
from collections.abc import Iterator
from contextlib import closing, contextmanager
from dataclasses import asdict
from datetime import UTC, datetime
from pathlib import Path
from typing import Annotated, Any

import typer
lazy from pydantic import TypeAdapter
lazy from rich.console import Console
lazy from rich.progress import BarColumn, DownloadColumn, Progress, TaskID, TextColumn, TransferSpeedColumn

from topologies.commands._command import JsonOption, NameOption, new_app, stack_of
from topologies.commands._output import make_console, print_json
from topologies.errors import ExitCode, Unreachable, UsageError
from topologies.remedies import guide
from topologies.util.byte_sizes import format_bytes
from topologies.util.plural import plural
lazy from topologies.backup.agent.schedule import rehearsal_due
lazy from topologies.backup.export import BackupExport, export_backup
lazy from topologies.backup.job import protocol
lazy from topologies.backup.job.protocol import Transfer, Watch
lazy from topologies.backup.job.run_job import JobContainer, run_job
lazy from topologies.backup.rehearsal_result import Rehearsal
lazy from topologies.backup.restore.digest_check import not_compared
lazy from topologies.backup.restore.rehearsal import opened_with_key, rehearse
lazy from topologies.backup.stack_backups import StackBackups
lazy from topologies.backup.verified_backup import create_verified, verify_with_digest
lazy from topologies.commands._backup_tables import print_backup, print_backups, print_export
lazy from topologies.commands._working import working
lazy from topologies.data.digest import Comparison, compare_copies, of_data
lazy from topologies.drills.report import rehearsal as rehearsal_report
lazy from topologies.stack.stack import Stack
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
        if not stack.is_configured:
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
    """Show all backups with their rehearsals, the newest last."""
    rows, rehearsals = _with_rehearsals(backups_of(stack_of(context, stack)), protocol.ListBackups())
    if as_json:
        by_backup = {rehearsal.backup: asdict(rehearsal) for rehearsal in rehearsals}
        print_json([asdict(row) | {"rehearsal": by_backup.get(row.id)} for row in rows])
    else:
        print_backups(rows, rehearsals)


def _with_rehearsals[T](backups: StackBackups, request: protocol.Request[T]) -> tuple[T, list[Rehearsal]]:
    with working() as report, closing(JobContainer()) as job:
        rehearsals = run_job(backups, protocol.ListRehearsals(), report, container=job)
        return run_job(backups, request, report, container=job), rehearsals


@app.command("show")
def show_command(
    context: typer.Context, backup: BackupArgument = "latest", stack: NameOption = None, as_json: JsonOption = False
) -> None:
    """Show one backup with its shards, and its last rehearsal or else that of the stack."""
    made, rehearsals = _with_rehearsals(backups_of(stack_of(context, stack)), protocol.Show(backup))
    own = [rehearsal for rehearsal in rehearsals if rehearsal.backup == made.id]
    last = next(reversed(own or rehearsals), None)
    if as_json:
        print_json(made.model_dump(mode="json") | {"last_rehearsal": asdict(last) if last else None})
    else:
        print_backup(made, last)


@app.command("export")
def export_command(
    context: typer.Context,
    folder: Annotated[Path, typer.Argument(metavar="FOLDER", help="Where the files go; it is created if it is missing.")],
    backup: Annotated[str, typer.Option("--backup", metavar="ID|latest", help="Which backup.")] = "latest",
    stack: NameOption = None,
    digest: DigestOption = True,
    as_json: JsonOption = False,
) -> None:
    """Write a backup as plain RDB files, one for each shard, and check them."""
    backups = backups_of(stack_of(context, stack))
    with working() as report:
        export = export_backup(backups, backup, folder, report, loads_data=digest)
    if as_json:
        print_json(TypeAdapter(BackupExport).dump_python(export, mode="json"))
    else:
        print_export(export)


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
    if digest and backups.access:
        with working() as report:
            done, manifest, found = verify_with_digest(backups, backups.access, backup, report)
        proof = found.to_data()
        comparison = compare_copies(of_data(manifest.digest), found) if manifest.digest else None
        outcome = f"{proof['keys']:,} keys loaded, {digest_outcome(comparison)}"
    else:
        with working() as report:
            done = run_job(backups, protocol.Verify(backup), report)
        outcome, proof = "only checksums were compared", None
        if digest:
            report(f"stack {backups.stack} is not up, so only checksums were compared")
    if as_json:
        print_json(asdict(done) | ({"digest": proof} if proof else {}))
        return
    make_console().print(f"backup {done.id} is intact: {format_bytes(done.bytes)} read in {done.seconds:.1f} s; {outcome}")


def digest_outcome(comparison: Comparison | None) -> str:
    """Describe the digest check of a verification. A missing or inconclusive digest is replaced by the new one."""
    if comparison is None or not comparison.equal:
        return "digest stored; there was none to compare with"
    return f"digest compared{not_compared(comparison.left_out, comparison.left_out_fields, comparison.left_out_values)}"


@app.command("check")
def check_command(
    context: typer.Context,
    stack: NameOption = None,
    read_data: Annotated[bool, typer.Option("--read-data", help="Read every object of the repository.")] = False,
    as_json: JsonOption = False,
) -> ExitCode:
    """Check the backups of a stack; exits with 10 when a check fails."""
    backups = backups_of(stack_of(context, stack))
    with working() as report:
        found = run_job(backups, protocol.Check(read_data), report)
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
    backups = backups_of(stack_of(context, stack))
    with working() as report:
        judged = run_job(backups, protocol.Prune(dry_run), report)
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
    report: Annotated[Path | None, typer.Option(metavar="DIR", help="Write report.html and junit.xml to this folder.")] = None,
    as_json: JsonOption = False,
) -> None:
    """Restore a backup into a temporary stack, use it, measure, remove it, and note the outcome in the catalogue."""
    if key is not None and (if_due or stack or context.obj):
        raise UsageError("--key says which stack's backups are meant; leave --stack and --if-due out")
    if if_due and (next_time := not_due(backups_of(stack_of(context, stack)), datetime.now(UTC))):
        if as_json:
            print_json({"due": False, "next": next_time.isoformat()})
        else:
            make_console().print(f"no rehearsal is due before {next_time.isoformat(timespec='minutes')}")
        return
    progress = make_console(stderr=True).print

    def run() -> dict[str, Any]:
        if key is not None:
            with opened_with_key(_read_key(key), passphrase(twice=False)) as opened:
                return rehearse(opened, None, backup, progress)
        found = stack_of(context, stack)
        return rehearse(backups_of(found), found.access().inventory.spec, backup, progress)

    show_rehearsal(rehearsal_report.with_report(run, report), as_json)
    if report:
        progress(f"report: {report / 'report.html'}")


def show_rehearsal(done: dict[str, Any], as_json: bool) -> None:
    if as_json:
        print_json(done)
    else:
        make_console().print(rehearsal_report.summary(done))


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
