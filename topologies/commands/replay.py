"""Copies the data files of any Redis into a running stack of any shape, key by key.

usage: redis-topologies replay --stack S FILE... [--accept-loss] [--json]

FILE is an RDB file, an append-only file, an appendonlydir or a server's data folder; files may be compressed with gzip.
"""

import hashlib
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import Annotated

import typer
lazy from rich.progress import Progress, TextColumn, TimeElapsedColumn

from topologies.commands._chosen_stack import YesOption
from topologies.commands._command import JsonOption, StackOption
from topologies.commands._output import make_console, print_json
from topologies.errors import InvalidInput, UsageError
from topologies.util.byte_sizes import format_bytes
from topologies.util.plural import plural
lazy from topologies.backup.restore.by_copy import copy_into_closed_stack
lazy from topologies.backup.restore.digest_check import not_compared
lazy from topologies.data.copy.copy_snapshots import CopyResult
lazy from topologies.data.copy.stream import CopyProgress
lazy from topologies.data.digest import compare
lazy from topologies.data.scratch_content import SnapshotFile, snapshot_file
lazy from topologies.data.snapshot_digest import digest_snapshot
lazy from topologies.docker.state.state_guard import current_access
lazy from topologies.provision.lifecycle.confirmation import confirm_replacing
lazy from topologies.servers.closed_for_restore import FILES
lazy from topologies.stack.inventory import Inventory, database_count
lazy from topologies.util.progress import Report

SECONDS_BETWEEN_LINES = 5.0


def main(
    stack: StackOption,
    files: Annotated[
        list[Path],
        typer.Argument(
            metavar="FILE", help="For each shard of the source an RDB or append-only file (also gzip), or a folder of them."
        ),
    ],
    replace: Annotated[bool, typer.Option("--accept-loss", help="Give up what the stack holds now.")] = False,
    as_json: JsonOption = False,
    yes: YesOption = False,
) -> None:
    """Load the files into scratch servers, copy every key to the shard where it belongs, and compare digests."""
    if len({path.resolve() for path in files}) < len(files):
        raise UsageError("a file is named twice")
    access = current_access(stack)
    databases = database_count(access.inventory.parameters)
    snapshots = [snapshot_file(path, str(number), databases) for number, path in enumerate(files, start=1)]
    if replace:
        confirm_replacing(stack, yes)
    with telling() as (say, watch):
        for snapshot in snapshots:
            require_current(snapshot, access.inventory, say)
        done = copy_into_closed_stack(access, snapshots, replace, name_of(snapshots), say=say, watch=watch)
    if as_json:
        print_json(as_data(done))
    else:
        show(done, stack.name)


def require_current(snapshot: SnapshotFile, inventory: Inventory, say: Report) -> None:
    """Report which RDB file of a data folder is not loaded; raises InvalidInput when it is newer than the rest, and different.

    After a clean shutdown it is newer and the same. It differs when the server had stopped writing append-only files.
    """
    origin, rdb = snapshot.files.origin, snapshot.files.unused_rdb
    if rdb is None:
        return
    if not snapshot.files.is_rdb_newer:
        say(f"loading {origin}, and not the older {rdb}")
        return
    say(f"comparing {origin} with the newer {rdb}")
    engine, stack = inventory.temporary_engine, inventory.stack
    loaded = digest_snapshot(snapshot, engine, stack)
    other = digest_snapshot(snapshot_file(rdb, snapshot.name, snapshot.databases), engine, stack, loaded.boundaries_ms)
    if differences := compare(loaded, other).differences:
        raise InvalidInput(
            f"{origin} and the newer {rdb} hold different data ({differences[0]}). Nothing was changed; "
            "name the one that you mean"
        )


def name_of(snapshots: Sequence[SnapshotFile]) -> str:
    """Derive the copy's name from its files, so that an interrupted copy of the same files resumes."""
    return f"{FILES}{hashlib.sha256(''.join(one.source for one in snapshots).encode()).hexdigest()[:12]}"


@contextmanager
def telling() -> Iterator[tuple[Report, CopyProgress]]:
    """Yield callbacks that print phases and key counts: a live line on a terminal, else a line every few seconds."""
    console = make_console(stderr=True)
    columns = (TextColumn("{task.description}"), TimeElapsedColumn())
    keys = size = 0
    last = time.monotonic()
    with Progress(*columns, console=console, transient=True, disable=not console.is_terminal) as bar:
        task = bar.add_task("", total=None)

        def watch(more_keys: int, more_bytes: int) -> None:
            nonlocal keys, size, last
            keys, size = keys + more_keys, size + more_bytes
            copied = f"{plural(keys, 'key')}, {format_bytes(size)}"
            bar.update(task, description=copied)
            if keys and not console.is_terminal and time.monotonic() - last > SECONDS_BETWEEN_LINES:
                last = time.monotonic()
                console.print(copied)

        yield bar.console.print, watch


def as_data(done: CopyResult) -> dict[str, object]:
    return {
        "keys": done.keys,
        "bytes": done.bytes,
        "loaded_seconds": round(done.loaded_seconds, 3),
        "streamed_seconds": round(done.streamed_seconds, 3),
        "redundant_seconds": round(done.redundant_seconds, 3),
        "verified_seconds": round(done.verified_seconds, 3),
        "keys_compared": done.comparison.compared,
        "keys_left_out": done.comparison.left_out,
        "fields_left_out": done.comparison.left_out_fields,
        "module_values_left_out": done.comparison.left_out_values,
        "keys_expired": done.expired,
        "resumed": done.resumed,
    }


def show(done: CopyResult, stack: str) -> None:
    console = make_console()
    seconds = done.streamed_seconds - done.loaded_seconds
    rate = f", {done.keys / seconds:,.0f} keys/s" if seconds > 0 else ""
    expired = f"; {plural(done.expired, 'key')} had expired and {'was' if done.expired == 1 else 'were'} not copied"
    console.print(
        f"stack {stack} holds {plural(done.keys, 'key')}, {format_bytes(done.bytes)}: loaded after {done.loaded_seconds:.1f} s, "
        f"copied after {done.streamed_seconds:.1f} s{rate}, replicas in sync after {done.redundant_seconds:.1f} s; after "
        f"{done.verified_seconds:.1f} s the digest of {done.comparison.compared:,} keys was found the same"
        f"{not_compared(done.comparison.left_out, done.comparison.left_out_fields)}{expired if done.expired else ''}",
    )
    if values := done.comparison.left_out_values:
        console.print(f"{plural(values, 'key')} of modules: compared by name, type and expiry; the values passed a trial copy")
