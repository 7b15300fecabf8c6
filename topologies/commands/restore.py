"""Restores a backup into a running stack, which is closed to applications until its data is verified.

--stack names the stack whose backups are used, and --into the stack that gets the data (default: the same). The target must be
empty, unless --accept-loss is given. With --shards it must have so many shards; a stack that does not exist is created with them.
--rebuild first creates nodes that are gone with their volumes. After an interruption, the same command continues; --abandon
opens the stack instead, with the data that it holds; after a copy key by key, that needs --accept-loss.
"""

import time
from contextlib import closing
from typing import Annotated, Any

import typer

from topologies.backup.repository.catalogue import LATEST
from topologies.commands._chosen_stack import YesOption
from topologies.commands._command import JsonOption, StackOption
from topologies.commands._output import make_console, print_json
from topologies.errors import CheckFailed, Undetermined, UsageError
from topologies.util.plural import plural
lazy from topologies.backup.job.protocol import Show
lazy from topologies.backup.job.run_job import JobContainer, run_job
lazy from topologies.backup.repository.manifest import Manifest, gaps
lazy from topologies.backup.restore.by_files import FileRestoreResult, choose_backup
lazy from topologies.backup.restore.compatibility import require_restorable, require_shard
lazy from topologies.backup.restore.digest_check import not_compared
lazy from topologies.backup.restore.expired_keys import expiry_warning
lazy from topologies.backup.restore.into_running_stack import abandon, restore
lazy from topologies.backup.restore.options import Proof, RestoreOptions
lazy from topologies.backup.restore.rebuild_lost_nodes import prepare_blank_nodes, rebuild
lazy from topologies.backup.restore.shard_count import bring_up, is_new, require_shards, spec_of
lazy from topologies.backup.stack_backups import StackBackups
lazy from topologies.commands.archive import restore_moment
lazy from topologies.commands.backup import backups_of
lazy from topologies.commands.replay import as_data as copy_as_data
lazy from topologies.commands.replay import show as show_copy
lazy from topologies.data.copy.copy_snapshots import CopyResult
lazy from topologies.data.digest import Comparison
lazy from topologies.docker.state.state_guard import current_access
lazy from topologies.operations.converge.standby_links import await_standby_after_restore
lazy from topologies.provision.lifecycle.confirmation import confirm_replacing
lazy from topologies.servers.closed_for_restore import with_source
lazy from topologies.stack.inventory import Access
lazy from topologies.stack.lock import RESTORE
lazy from topologies.stack.spec_project import SpecStack
lazy from topologies.stack.stack import Stack

ARCHIVE = "archive"
"""What blank nodes are closed for before a restore of the archive."""


def main(
    stack: StackOption,
    backup: Annotated[str, typer.Option("--backup", metavar="ID|latest", help="Which backup.")] = LATEST,
    at: Annotated[
        str | None, typer.Option("--at", metavar="TIME", help="The end of this second, from the archive instead of a backup.")
    ] = None,
    to: Annotated[str | None, typer.Option("--into", metavar="NAME", help="The stack that gets the data.")] = None,
    replace: Annotated[bool, typer.Option("--accept-loss", help="Give up the data that the target holds.")] = False,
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
    """Bring the data of a backup into a running stack: by files where its shape is the same, else key by key."""
    given = {
        "--backup": backup != LATEST,
        "--at": at,
        "--into": to,
        "--accept-loss": replace,
        "--rebuild": rebuild_first,
        "--shard": shard,
        "--shards": shards,
        "--open-early": open_early,
        "--compare-digest": compare_digest,
        "--abandon": give_up,
        "--owner": owner is not None,
    }
    _refuse_combinations({option for option, value in given.items() if value})
    is_made = shards is not None and to is not None and at is None and is_new(stack.project, to)
    receiver = stack.project.stack(to) if to else stack
    receiver.locks.require_no_rival(RESTORE)
    if give_up:
        _abandon(stack, replace, as_json)
    elif at is not None:
        if shards is not None:
            require_shards(receiver.access().inventory, shards)
        name = with_source(ARCHIVE, source=stack.name, target=receiver.name)
        (rebuild if rebuild_first else prepare_blank_nodes)(current_access(receiver), name, make_console(stderr=True).print)
        restore_moment(stack, at, to, replace, as_json, owner, yes)
    elif is_made and shards is not None and isinstance(receiver, SpecStack):
        if unfit := [option for option in ("--accept-loss", "--rebuild", "--open-early", "--compare-digest") if given[option]]:
            raise UsageError(f"stack {to} is made by --shards; leave {', '.join(unfit)} out")
        _restore_into_new(backups_of(stack), backup, shards, receiver, as_json)
    else:
        backups = backups_of(stack)
        target = current_access(receiver)
        if shards is not None:
            require_shards(target.inventory, shards)
        if shard is not None:
            require_shard(target.inventory, shard)
        proof: Proof = "none" if open_early else "digest" if compare_digest else "files"
        report = make_console(stderr=True).print
        with closing(JobContainer()) as job:
            manifest = choose_backup(backups, target, backup, job)
            if shard is None and (warning := expiry_warning(manifest, manifest.shards, time.time())):
                report(warning)
            if replace:
                confirm_replacing(receiver, yes)
            require_restorable(manifest, target.inventory)
            former = [one.slots for one in manifest.shards]
            name = with_source(manifest.id, source=stack.name, target=receiver.name)
            (rebuild if rebuild_first else prepare_blank_nodes)(target, name, report, former)
            target = current_access(receiver) if rebuild_first else target
            options = RestoreOptions(replace=replace, proof=proof, shard=shard, job=job)
            done = restore(backups, target, manifest, report, options=options)
        await_standby_after_restore(target, report)
        _print_result(done, target, manifest, as_json)


GOES_WITH: dict[str, set[str]] = {
    "--abandon": {"--accept-loss"},
    "--at": {"--into", "--accept-loss", "--shards", "--rebuild", "--owner"},
    "--shard": {"--backup", "--into", "--accept-loss", "--rebuild", "--open-early", "--compare-digest"},
    "--compare-digest": {"--backup", "--into", "--accept-loss", "--rebuild", "--shard", "--shards"},
}
"""The only options that each of these can be combined with."""


def _refuse_combinations(given: set[str]) -> None:
    if "--owner" in given and "--at" not in given:
        raise UsageError("--owner chooses the archive for --at; add --at TIME, or leave --owner out")
    for option, others in GOES_WITH.items():
        if option in given and (extra := given - others - {option}):
            raise UsageError(f"{option} does not go together with {', '.join(sorted(extra))}")


def _abandon(stack: Stack, accepts_loss: bool, as_json: bool) -> None:
    opened = abandon(stack.access(), accepts_loss=accepts_loss)
    if as_json:
        print_json({"stack": stack.name, "opened": opened})
    else:
        make_console().print(f"stack {stack}: {', '.join(opened)} opened" if opened else f"stack {stack} is not closed")


def _print_result(done: FileRestoreResult | CopyResult, target: Access, manifest: Manifest, as_json: bool) -> None:
    if isinstance(done, CopyResult):
        if as_json:
            named = {"backup": manifest.id, "stack": target.inventory.stack}
            print_json({**named, "reshaped": True, **copy_as_data(done), **as_common_data(done)})
        else:
            show_copy(done, target.inventory.stack)
        return
    if as_json:
        print_json(as_data(done))
    else:
        show(done)
    if done.unproven:
        raise Undetermined(
            f"stack {done.stack} is restored and open, and its files have the right checksums, but its data could not be "
            f"compared with the backup's digest: {done.unproven}"
        )


def show(done: FileRestoreResult) -> None:
    names = {"fetched": "files in place", "open": "open to applications"}
    times = ", ".join(f"{names.get(step, step)} after {seconds:.1f} s" for step, seconds in steps(done).items())
    proof = "no digest was compared"
    if done.comparison:
        how = "proven by checksums and key counts" if done.by_files else plural(done.comparison.compared, "key")
        proof = f"digest as in the catalogue, {how}"
        proof += not_compared(done.comparison.left_out, done.comparison.left_out_fields, done.comparison.left_out_values)
    keys = plural(done.key_count, "key")
    if done.expired:
        keys += f" ({done.expired:,} more had expired)"
    make_console().print(f"restored backup {done.backup} into stack {done.stack}: {keys}, {proof}; {times}")


def _restore_into_new(backups: StackBackups, backup: str, shards: int, to: SpecStack, as_json: bool) -> None:
    began = time.monotonic()
    manifest = run_job(backups, Show(backup, to_restore=True))
    if missing := gaps(manifest):
        raise CheckFailed("; ".join(missing) + ". Nothing was changed")
    path = bring_up(to, spec_of(manifest, backups, shards, to.name))
    took = time.monotonic() - began
    if as_json:
        print_json({"backup": manifest.id, "stack": to.name, "shards": shards, "spec": str(path), "up_seconds": round(took, 3)})
        return
    make_console().print(
        f"stack {to} is up with {plural(shards, 'shard')} and the data of backup {manifest.id} after {took:.1f} s; its spec is "
        f"{path}",
    )


def steps(done: FileRestoreResult | CopyResult) -> dict[str, float]:
    """When each step was over, in seconds since the beginning of the restore."""
    found: dict[str, float | None] = {
        "loaded": done.loaded_seconds,
        "redundant": done.redundant_seconds,
        "verified": done.verified_seconds if done.comparison else None,
    }
    if isinstance(done, CopyResult):
        found |= {"copied": done.streamed_seconds}
    else:
        found |= {"fetched": done.fetched_seconds, "open": done.open_seconds}
    return dict(sorted(((step, round(at, 3)) for step, at in found.items() if at is not None), key=lambda one: one[1]))


def as_data(done: FileRestoreResult) -> dict[str, Any]:
    """The JSON output of a restore by files."""
    return {
        "backup": done.backup,
        "stack": done.stack,
        "shards": {name: shard.shard for name, shard in done.files.items()},
        "keys": done.keys,
        "proven_by_files": done.by_files,
        **as_common_data(done),
    }


def as_common_data(done: FileRestoreResult | CopyResult) -> dict[str, Any]:
    """The JSON keys of every kind of restore; seconds count from its beginning."""
    return {
        "key_count": done.key_count,
        "keys_expired": done.expired,
        "seconds": steps(done),
        "digest": _comparison_data(done.comparison) if done.comparison else None,
    }


def _comparison_data(comparison: Comparison) -> dict[str, int]:
    return {
        "compared_keys": comparison.compared,
        "left_out_keys": comparison.left_out,
        "left_out_fields": comparison.left_out_fields,
        "left_out_module_values": comparison.left_out_values,
    }
