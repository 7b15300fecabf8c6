"""What `backup list`, `backup show` and `backup export` print for people."""

from collections.abc import Sequence
from datetime import datetime

from rich.text import Text

from topologies.backup.job.protocol import BackupSummary
from topologies.backup.rehearsal_result import METHODS, Rehearsal
from topologies.backup.repository.manifest import Manifest
from topologies.commands._fitting_table import FittingTable
from topologies.commands._output import make_console
from topologies.remedies import Remedy
from topologies.servers.replies import format_slots
from topologies.util.byte_sizes import format_bytes
from topologies.util.plural import plural
lazy from topologies.backup.export import BackupExport

EXPORT_CHECKS = {
    "checksums": "only checksums were compared",
    "loaded": "the checksums are right, and a server has loaded each file",
    "digest": "a server has loaded each file, and found the backup's digest",
}


def print_backups(backups: Sequence[BackupSummary], rehearsals: Sequence[Rehearsal]) -> None:
    console = make_console()
    if not backups:
        console.print("no backup yet")
        return
    by_backup = {rehearsal.backup: rehearsal for rehearsal in rehearsals}
    rows = [_as_texts(cells(backup, by_backup.get(backup.id))) for backup in backups]
    numbers = ("shards", "keys", "size", "skew")
    console.print(FittingTable(rows, numbers, wrapped=("engine",), left_out_first=("skew", "shards", "engine", "size", "keys")))
    for backup in backups:
        if note := backup.reason or backup.suspicion:
            console.print(f"{backup.id}: {note}")
    console.print(describe_rehearsal(rehearsals[-1] if rehearsals else None))


def cells(backup: BackupSummary, rehearsal: Rehearsal | None) -> dict[str, str]:
    """The table cells of one backup, by column."""
    skew = "" if backup.skew_seconds is None else f"{backup.skew_seconds:.2f} s"
    rehearsed: str = rehearsal.result if rehearsal else "no"
    if rehearsal and rehearsal.rto_seconds is not None:
        rehearsed += f", {rehearsal.rto_seconds:.1f} s"
    return {
        "backup": backup.id,
        "state": "suspect" if backup.suspicion and backup.state == "complete" else backup.state,
        "shards": str(backup.shards or ""),
        "keys": "" if backup.keys is None else f"{backup.keys:,}",
        "size": "" if backup.bytes is None else format_bytes(backup.bytes),
        "skew": "none" if backup.consistent else skew,
        "engine": backup.engine or "",
        "verified": backup.verified.partition("T")[0] if backup.verified else "no",
        "rehearsed": rehearsed,
    }


def describe_rehearsal(rehearsal: Rehearsal | None) -> str:
    if rehearsal is None:
        return "last rehearsal: none"
    ended = datetime.fromisoformat(rehearsal.at).astimezone().isoformat(timespec="seconds")
    lines = [f"last rehearsal: {rehearsal.result} at {ended}, backup {rehearsal.backup}"]
    if rehearsal.rto_seconds is not None:
        method = f", {METHODS[rehearsal.method]}" if rehearsal.method else ""
        lines.append(f"time to restore: {rehearsal.rto_seconds:.1f} s{method}")
    if rehearsal.reason:
        lines.append(f"reason: {rehearsal.reason}")
    return "\n".join(lines)


def print_backup(manifest: Manifest, rehearsal: Rehearsal | None) -> None:
    console = make_console()
    console.print(f"backup {manifest.id} of stack {manifest.stack}: {manifest.topology}, {manifest.engine} {manifest.version}")
    console.print(f"taken at {manifest.at.astimezone().isoformat(timespec='seconds')}")
    rows = []
    for shard in manifest.shards:
        row = {
            "shard": str(shard.shard),
            "slots": format_slots(shard.slots) if manifest.topology == "cluster" else "all",
            "read from": f"{shard.source} ({shard.source_role})",
            "offset": str(shard.offset),
            "cut": datetime.fromtimestamp(shard.cut).time().isoformat(timespec="milliseconds"),
            "keys": f"{shard.keys:,}",
            "size": format_bytes(shard.bytes),
            "sha256": shard.sha256[:16],
        }
        rows.append(_as_texts(row))
    left_out_first = ("sha256", "offset", "cut", "read from")
    console.print(FittingTable(rows, ("offset", "keys", "size"), wrapped=("slots", "read from"), left_out_first=left_out_first))
    if manifest.digest:
        console.print(f"digest {manifest.digest['digest']} of {plural(manifest.digest['keys'], 'key')}")
    else:
        console.print(f"no digest yet: `{Remedy.VERIFY_BACKUP(manifest.stack, manifest.id).command()}` reads it", soft_wrap=True)
    console.print(describe_rehearsal(rehearsal))


def print_export(export: BackupExport) -> None:
    console = make_console()
    for file in export.files:
        slots = f", slots {format_slots(file.slots)}" if file.slots else ""
        console.print(f"{file.path}: about {plural(file.keys, 'key')}, {format_bytes(file.bytes)}{slots}", soft_wrap=True)
    console.print(f"exported backup {export.backup}; {EXPORT_CHECKS[export.checked]}")
    console.print(f"the files load into {', and into '.join(f'{oldest} or later' for oldest in export.loads_into)}")
    if export.modules:
        console.print(f"keys and indexes of modules need their module; the stack had {', '.join(export.modules)}")


def _as_texts(row: dict[str, str]) -> dict[str, Text]:
    return {column: Text(cell) for column, cell in row.items()}
