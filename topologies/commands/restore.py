"""Restores a backup, or some of its keys. The target is closed to applications until its data is verified, except with --merge.

--stack names the stack whose backups are used, and --into the stack that gets the data (default: the same); it is created if it
does not exist. The target must be empty, unless --accept-loss or --merge is given. --rebuild first creates nodes that are gone
with their volumes. After an interruption, the same command continues; --abandon opens the stack instead, with the data that it
holds; after a copy key by key, that needs --accept-loss.
"""

from collections.abc import Iterator
from contextlib import contextmanager, nullcontext
from functools import partial
from typing import Annotated

import typer

from topologies.backup.repository.catalogue import LATEST
from topologies.commands._chosen_stack import YesOption
from topologies.commands._command import JsonOption, StackOption
from topologies.commands._output import make_console, print_json
from topologies.util.plural import plural
from topologies.util.progress import Report
lazy from topologies.backup.restore.into_running_stack import abandon
lazy from topologies.backup.restore.request import RestoreRequest, refuse_combinations
lazy from topologies.backup.restore.run_restore import run_restore
lazy from topologies.backup.stored_data import second_of
lazy from topologies.commands._restore_output import print_restored
lazy from topologies.commands._working import without_bar, working
lazy from topologies.commands.backup import backups_of
lazy from topologies.commands.replay import telling
lazy from topologies.data.copy.key_filter import KeyFilter
lazy from topologies.data.copy.stream import CopyProgress
lazy from topologies.provision.lifecycle.confirmation import confirm, confirm_replacing, require_meant
lazy from topologies.stack.lock import RESTORE
lazy from topologies.stack.stack import Stack


def main(
    stack: StackOption,
    backup: Annotated[str, typer.Option("--backup", metavar="ID|latest", help="Which backup.")] = LATEST,
    at: Annotated[
        str | None, typer.Option("--at", metavar="TIME", help="The end of this second, from the archive instead of a backup.")
    ] = None,
    to: Annotated[
        str | None,
        typer.Option("--into", metavar="NAME", help="The stack that gets the data; it is created if it does not exist."),
    ] = None,
    match: Annotated[
        list[str] | None,
        typer.Option("--match", metavar="PATTERN", help="Only keys that fit this pattern of SCAN; may be repeated."),
    ] = None,
    exclude: Annotated[
        list[str] | None, typer.Option("--exclude", metavar="PATTERN", help="No keys that fit this pattern; may be repeated.")
    ] = None,
    merge: Annotated[bool, typer.Option("--merge", help="Add the keys that the target lacks, while it stays open.")] = False,
    dry_run: Annotated[bool, typer.Option("--dry-run", help="Count the keys, show some of them, and change nothing.")] = False,
    replace: Annotated[
        bool,
        typer.Option("--accept-loss", help="Give up the data that the target holds; with --merge, only the keys that differ."),
    ] = False,
    rebuild_first: Annotated[
        bool, typer.Option("--rebuild", help="First create the nodes that are gone with their volumes.")
    ] = False,
    shard: Annotated[
        int | None, typer.Option("--shard", min=1, help="Restore only this shard of a cluster; the others keep serving.")
    ] = None,
    shards: Annotated[
        int | None, typer.Option("--shards", min=1, help="The target's number of shards; a new --into stack is created with it.")
    ] = None,
    open_early: Annotated[
        bool, typer.Option("--open-early", help="Let applications in once the files are loaded; no digest is compared then.")
    ] = False,
    compare_digest: Annotated[
        bool, typer.Option("--compare-digest", help="Read every key before the stack opens, even where its files prove the data.")
    ] = False,
    give_up: Annotated[
        bool, typer.Option("--abandon", help="Give up an unfinished restore: open the stack with the data that it holds now.")
    ] = False,
    as_json: JsonOption = False,
    yes: YesOption = False,
    owner: Annotated[
        str | None,
        typer.Option("--owner", metavar="ID", help="With --at: whose archive to read; `archive ranges` shows the ids."),
    ] = None,
) -> None:
    """Bring the data of a backup into a stack: by files where its shape is the same, else key by key."""
    request = RestoreRequest(
        backup=backup,
        at=None if at is None else second_of(at),
        owner=owner,
        into=to,
        shards=shards,
        key_filter=KeyFilter.of(match or (), exclude or ()),
        merge=merge,
        dry_run=dry_run,
        accept_loss=replace,
        rebuild=rebuild_first,
        shard=shard,
        open_early=open_early,
        compare_digest=compare_digest,
    )
    if give_up:
        refuse_combinations({*request.given, "--abandon"})
        stack.locks.require_no_rival(RESTORE)
        _abandon(stack, replace, as_json)
        return
    creates_stack = to is not None and stack.project.new_spec_file(to) is not None  # its `up` writes to the terminal itself
    with nullcontext(make_console(stderr=True).print) if creates_stack else working() as say:
        restored = run_restore(stack, backups_of(stack), request, say, confirm=partial(_confirm, yes=yes), copying=_copying)
    print_restored(restored, stack.name, request, as_json)
    restored.require_proof()


def _confirm(target: Stack, keys: int | None, *, yes: bool) -> None:
    with without_bar():
        if keys is None:
            confirm_replacing(target, yes)
            return
        require_meant(target)
        confirm(f"this replaces {plural(keys, 'key')} of stack {target}", "Replace them?", yes)


@contextmanager
def _copying() -> Iterator[tuple[Report, CopyProgress]]:
    with without_bar(), telling() as callbacks:
        yield callbacks


def _abandon(stack: Stack, accepts_loss: bool, as_json: bool) -> None:
    opened = abandon(stack.access(), accepts_loss=accepts_loss)
    if as_json:
        print_json({"stack": stack.name, "opened": opened})
    else:
        make_console().print(f"stack {stack}: {', '.join(opened)} opened" if opened else f"stack {stack} is not closed")
