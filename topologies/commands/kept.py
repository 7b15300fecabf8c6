"""The data files that nodes have kept when a full sync replaced them. They may hold writes that the stack has lost."""

from collections.abc import Mapping, Sequence
from contextlib import nullcontext
from dataclasses import asdict
from typing import Annotated, Any

import typer

from topologies.commands._command import JsonOption, NameOption, new_app, stack_of
from topologies.commands._key_lists import key_lines, keys_as_data
from topologies.commands._output import make_console, print_json
from topologies.errors import CheckFailed, ExitCode, HoldsData, InvalidInput, UsageError
from topologies.remedies import Advice, Remedy, advised
from topologies.remedies import as_json as advice_as_json
from topologies.util.byte_sizes import format_bytes
from topologies.util.plural import plural
lazy from topologies.data.forgotten_files import ForgottenFiles, list_forgotten_files
lazy from topologies.data.kept_folders import Conflicts, delete_folder, mark_conflicts, mark_merged, record_conflicts
lazy from topologies.data.kept_merge import Decision, Findings, merge_folder
lazy from topologies.docker.state.state_guard import current_access
lazy from topologies.docker.volumes.kept_files import KeptFiles, KeptListing, list_kept_files
lazy from topologies.health.diagnosing.kept_advice import keep_stack_state, take_kept_state
lazy from topologies.health.diagnosing.preconditions import merge_refusal, require_primaries
lazy from topologies.health.observing.observation import observe_stack
lazy from topologies.operations.saving import save_copied_keys
lazy from topologies.operations.standby.site import Site, answering, other_site
lazy from topologies.stack.inventory import Access, Inventory
lazy from topologies.stack.lock import REPAIR
lazy from topologies.stack.stack import locks_of

app = new_app(help=__doc__)

FoldersToMerge = Annotated[
    list[str] | None,
    typer.Argument(metavar="FOLDER", help="Names from `kept list`; default: all that may hold writes that the stack lacks."),
]
FoldersToDiscard = Annotated[
    list[str] | None, typer.Argument(metavar="FOLDER", help="Names from `kept list`; default: all kept folders.")
]
DryRun = Annotated[bool, typer.Option("--dry-run", help="Show what would be done, and change nothing.")]


@app.callback()
def main(context: typer.Context, stack: NameOption = None) -> None:
    """Bring back writes that a failover has lost, from the files that the nodes have kept."""
    context.obj = stack


@app.command("list")
def list_folders(context: typer.Context, stack: NameOption = None, as_json: JsonOption = False) -> ExitCode:
    """Show the kept folders of all nodes. Exits with code 10 when one of them waits for a decision."""
    inventory = stack_of(context, stack).access().inventory
    listing = _listing(inventory)
    lines = [f"{kept.name} ({format_bytes(kept.bytes)}): the files {kept.meaning}" for kept in listing.folders]
    if listing.undecided:
        lines.append(
            f"`{Remedy.MERGE_KEPT(inventory.stack).command()}` brings the lost writes back. To give them up instead, run "
            f"`{Remedy.DISCARD_KEPT(inventory.stack).command()}`"
        )
    data = {"folders": list(map(_as_data, listing.folders))}
    return _finish(inventory, listing, data, lines or ["no node has kept files"], as_json, bool(listing.undecided))


@app.command()
def merge(
    context: typer.Context,
    names: FoldersToMerge = None,
    stack: NameOption = None,
    dry_run: DryRun = False,
    as_json: JsonOption = False,
    add_missing: Annotated[
        bool, typer.Option("--add-missing", help="Also add the conflicting keys that the stack lacks, and may have deleted.")
    ] = False,
    overwrite: Annotated[
        bool, typer.Option("--overwrite", help="Give all conflicting keys their kept state. Needs --accept-loss.")
    ] = False,
    accept_loss: Annotated[
        bool, typer.Option("--accept-loss", help="Allow --overwrite, and let a full cache evict keys to make room.")
    ] = False,
) -> ExitCode:
    """Apply the lost writes to the keys that the stack has not written since: add, overwrite or delete them.

    Keys that both sides may have written are conflicts. They are listed and stay as they are, and the exit code is then 10.
    The files of a standby go to the other site.
    """
    if overwrite and not (accept_loss or dry_run):
        raise UsageError("--overwrite replaces what the stack has written since; look at --dry-run, and then add --accept-loss")
    decision = Decision.ADD_MISSING if add_missing else Decision.NONE
    if overwrite:
        decision = Decision.OVERWRITE
    access = current_access(stack_of(context, stack))
    inventory, listing = access.inventory, _listing(access.inventory)
    # The newest files first: of a key that several folders have, the first one merged stays.
    chosen = sorted(_choose(inventory, listing, names), key=lambda kept: (kept.written_at, kept.lacking_bytes), reverse=True)
    if overwrite and len(chosen) > 1:
        raise UsageError(
            "--overwrite takes one folder at a time, because the values of an older one would replace those of a newer one",
            take_kept_state(inventory.stack, chosen[0].name),
        )
    target = _writable_site(access, chosen[0]) if chosen else access
    reports, lines, is_incomplete = [], list[str](), False
    found: dict[str, Findings] = {}
    with nullcontext() if dry_run or not chosen else locks_of(target).hold(REPAIR):
        for kept in chosen:
            make_console(stderr=True).print(f"comparing {kept.name} with stack {target.inventory.stack}")
            try:
                if not kept.has_data:
                    raise InvalidInput("the node has deleted its files, because the disk was nearly full")
                findings = merge_folder(inventory, kept, target.accepting_eviction(accept_loss), dry_run, decision)
            except InvalidInput as error:
                is_incomplete = True
                reports.append(_as_data(kept) | {"error": str(error)})
                lines.append(advised(f"{kept.name} cannot be merged: ", error, _discard(inventory, [kept])).text)
                continue
            except CheckFailed as error:  # older folders must wait, or their values would win
                done = "".join(f"{line}\n" for line in lines)
                raise CheckFailed(f"{done}{kept.name} is not merged: ", error, _discard(inventory, [kept])) from None
            if not dry_run:
                _record(inventory, kept, target, findings)
                is_incomplete |= findings.needs_a_person or bool(findings.missing)
            found[kept.name] = findings
            ways_out = _ways_out(inventory.stack, {kept.name: findings})
            reports.append(_as_data(kept) | _findings_as_data(findings) | {"advice": advice_as_json(ways_out)})
            lines += _describe(kept, findings, target.inventory.stack, dry_run)
    lines += map(str, _ways_out(inventory.stack, found))
    data = {"target": target.inventory.stack, "dry_run": dry_run, "folders": reports}
    return _finish(inventory, listing, data, lines or ["no kept files wait for a decision"], as_json, is_incomplete)


@app.command()
def discard(
    context: typer.Context,
    names: FoldersToDiscard = None,
    stack: NameOption = None,
    accept_loss: Annotated[bool, typer.Option("--accept-loss", help="Give up the writes that only these files hold.")] = False,
    dry_run: DryRun = False,
    as_json: JsonOption = False,
) -> ExitCode:
    """Delete kept folders. Those that may hold writes which the stack lacks need --accept-loss."""
    inventory = current_access(stack_of(context, stack)).inventory
    listing = _listing(inventory)
    chosen = _choose(inventory, listing, names) if names else listing.folders
    undecided = [kept for kept in chosen if kept.is_undecided]
    if undecided and not (accept_loss or dry_run):
        raise HoldsData(
            f"the kept files {undecided[0].name} {undecided[0].meaning}. Nothing was deleted",
            Remedy.MERGE_KEPT(inventory.stack, when="to bring them back"),
            _discard(inventory, chosen if names else ()),
        )
    if not dry_run:
        for kept in chosen:
            delete_folder(inventory, kept)
    lines = [f"{'would delete' if dry_run else 'deleted'} {kept.name}, whose files {kept.meaning}" for kept in chosen]
    data = {"dry_run": dry_run, "folders": list(map(_as_data, chosen))}
    return _finish(inventory, listing, data, lines or ["no node has kept files"], as_json, False)


def _record(inventory: Inventory, kept: KeptFiles, target: Access, findings: Findings) -> None:
    """Make the written keys durable, and then change the verdict."""
    if findings.missing:  # the next merge writes them again
        return
    if findings.changed_keys or not findings.needs_a_person:
        save_copied_keys(target, make_console(stderr=True).print)
    if not findings.needs_a_person:
        mark_merged(inventory, kept)
    elif kept.is_undecided:
        if findings.changed_keys or not findings.unknown:  # otherwise the next merge begins anew, and may know more
            record_conflicts(inventory, kept, Conflicts(findings.conflicts, findings.lost_commands))
        mark_conflicts(inventory, kept)


def _ways_out(stack: str, found: Mapping[str, Findings]) -> list[Advice]:
    """What a person can decide about the conflicts of these folders."""
    with_missing_keys = [name for name, findings in found.items() if findings.has_missing_conflicts]
    undecided = [name for name, findings in found.items() if findings.needs_a_person]
    ways = []
    if with_missing_keys:
        when = "to add the keys that the stack lacks, even if your application has deleted them"
        ways.append(Remedy.MERGE_KEPT(stack, *with_missing_keys, "--add-missing", when=when))
    if undecided:
        ways.append(keep_stack_state(stack, undecided))
    ways += [take_kept_state(stack, name) for name, findings in found.items() if findings.conflicts]
    return ways


def _listing(inventory: Inventory) -> KeptListing:
    return list_kept_files(inventory, [node.name for node in inventory.data_nodes])


def _choose(inventory: Inventory, listing: KeptListing, names: Sequence[str] | None) -> Sequence[KeptFiles]:
    if not names:
        return listing.undecided
    known = {kept.name: kept for kept in listing.folders}
    if not known.keys() >= set(names):  # the files of a forgotten host may be days old, so they count only by name
        known |= {files.name: files for files in list_forgotten_files(inventory)}
    if unknown := [name for name in names if name not in known]:
        raise UsageError(f"no running node has kept {unknown[0]}", Remedy.LIST_KEPT(inventory.stack, when="to see the names"))
    return [known[name] for name in dict.fromkeys(names)]


def _writable_site(access: Access, kept: KeptFiles) -> Access:
    """The stack itself, or the other site of a standby. Raises Busy during a restore."""
    observation = observe_stack(access)
    if observation.is_standby:
        other = other_site(access, Site(access).read(answering(observation)))
        if other is None:
            raise merge_refusal(access.inventory, kept, _engine_of(access.inventory, kept))
        access, observation = other.access, observe_stack(other.access)
        observation.require_no_standby("a merge")
    require_primaries(observation, access.inventory)
    return access


def _engine_of(inventory: Inventory, kept: KeptFiles) -> str:
    return inventory.engine_address(kept.host if isinstance(kept, ForgottenFiles) else inventory.node(kept.node).docker_host)


def _discard(inventory: Inventory, folders: Sequence[KeptFiles]) -> Advice:
    return Remedy.DISCARD_KEPT(inventory.stack, *(kept.name for kept in folders), when="if nobody needs them")


def _describe(kept: KeptFiles, findings: Findings, target: str, dry_run: bool) -> list[str]:
    added = f"{plural(len(findings.missing), 'missing key')} would be added to stack {target}"
    if not dry_run:
        added = f"{plural(len(findings.merged), 'missing key')} written and found in stack {target}"
    replaced = f"{len(findings.overwritten):,} overwritten, {len(findings.deleted):,} deleted"
    lines = [f"{kept.name}: {added}, {replaced}, {findings.identical:,} identical, {plural(len(findings.conflicts), 'conflict')}"]
    if findings.unknown:
        lines.append(
            f"  The merge cannot tell a lost write from one that the stack has deleted or overwritten since: {findings.unknown}. "
            "It does not see lost deletes either."
        )
    missing_conflicts = set(findings.missing_conflicts)
    lines += key_lines("missing" if dry_run else "written, but not found afterwards; run the merge again", findings.missing)
    lines += key_lines("to overwrite" if dry_run else "overwritten", findings.overwritten)
    lines += key_lines("to delete" if dry_run else "deleted", findings.deleted)
    lines += key_lines("conflicts that the stack lacks, and may have deleted", findings.missing_conflicts)
    lines += key_lines(
        "conflicts of which the stack keeps its own value", [key for key in findings.conflicts if key not in missing_conflicts]
    )
    if findings.lost_commands:
        lines.append(f"  not merged, so repeat them if you need them: {', '.join(findings.lost_commands)}")
    if findings.conflicts:
        where = f" on host {kept.host}" if isinstance(kept, ForgottenFiles) else ""
        lines.append(f"  the kept values are in {kept.container}:{kept.path}{where}, which `docker cp` copies and `replay` loads")
    if findings.definitions:
        lines.append(f"  {'would be added' if dry_run else 'added'} for Search: {', '.join(findings.definitions)}")
    return [*lines, *(f"  {note}" for note in findings.notes)]


def _as_data(kept: KeptFiles) -> dict[str, Any]:
    return {"name": kept.name, **asdict(kept)}


def _findings_as_data(findings: Findings) -> dict[str, Any]:
    lacked = set(findings.missing_conflicts)
    lists = {
        "merged": findings.merged,
        "missing": findings.missing,
        "overwritten": findings.overwritten,
        "deleted": findings.deleted,
        "conflicts": findings.conflicts,
        "different": [key for key in findings.conflicts if key not in lacked],
    }
    keys = {title: keys_as_data(found) for title, found in lists.items()}
    return {
        "identical": findings.identical,
        **keys,
        "lost_commands": findings.lost_commands,
        "search_definitions": findings.definitions,
        "notes": [findings.unknown, *findings.notes] if findings.unknown else findings.notes,
    }


def _finish(
    inventory: Inventory, listing: KeptListing, data: dict[str, Any], lines: list[str], as_json: bool, has_missed: bool
) -> ExitCode:
    """Print the result. A node whose volume could not be read may have more, so the outcome is unknown."""
    if as_json:
        print_json({"stack": inventory.stack, **data, "unread": list(listing.unknown)})
    else:
        unread = [f"{reason}; `{Remedy.UP(inventory.stack).command()}` starts the node" for reason in listing.unknown]
        make_console().print(*lines, *unread, sep="\n", soft_wrap=True)
    return ExitCode.MISSED if has_missed else ExitCode.UNKNOWN if listing.unknown else ExitCode.OK
