"""What `restore` prints, for people and as JSON."""

from dataclasses import replace
from typing import Any

from topologies.backup.restore.by_files import FileRestoreResult
from topologies.backup.restore.digest_check import not_compared
from topologies.backup.restore.new_target import NewStack
from topologies.backup.restore.request import RestoreRequest
from topologies.backup.restore.run_restore import Restored
from topologies.backup.restore.some_keys import Preview
from topologies.commands import replay
from topologies.commands._command import advice_as_json, locating_options
from topologies.commands._key_lists import key_lines, keys_as_data
from topologies.commands._output import make_console, print_json
from topologies.data.copy.copy_snapshots import CopyResult
from topologies.data.digest import Comparison
from topologies.data.snapshot_merge import MergeResult
from topologies.remedies import Advice, Remedy
from topologies.util.plural import plural


def print_restored(restored: Restored, source: str, request: RestoreRequest, as_json: bool) -> None:
    """`source` is the stack whose data it is."""
    advice = _advice(restored, source, request)
    if as_json:
        print_json({**_origin_as_data(restored), **_result_as_data(restored, request), "advice": advice_as_json(advice)})
        return
    console = make_console()
    match restored.result:
        case FileRestoreResult() as done:
            show(done)
        case CopyResult() as done:
            replay.show(done, restored.stack)
            if restored.plan:
                console.print(f"the shards' cuts are at most {restored.plan.skew_seconds:.2f} s apart")
        case NewStack() as new:
            console.print(
                f"stack {restored.stack} is up with {plural(new.shards, 'shard')} and the data of {restored.source} after "
                f"{new.seconds:.1f} s; its spec is {new.spec}"
            )
        case MergeResult() as merged:
            _show_merge(restored, merged, request.dry_run)
        case Preview() as preview:
            _show_preview(restored, preview, request.accept_loss)
    for step in advice:
        console.print(step.line(locating_options()), soft_wrap=True)


def _advice(restored: Restored, source: str, request: RestoreRequest) -> list[Advice]:
    if not (isinstance(restored.result, MergeResult) and restored.result.different):
        return []
    options = replace(request, backup=restored.backup or request.backup).choice  # `latest` may be another one by then
    if request.into:
        options += ["--into", request.into]
    when = "to replace those that differ"
    return [Remedy.RESTORE_WITH_LOSS(source, *options, "--merge", when=when, gives_up="their present values")]


def _show_merge(restored: Restored, merged: MergeResult, dry_run: bool) -> None:
    counts = [f"{plural(len(merged.added), 'missing key')} {'to add' if dry_run else 'added'}"]
    if merged.replaced:
        counts.append(f"{len(merged.replaced):,} {'to replace' if dry_run else 'replaced'}")
    counts += [f"{merged.identical:,} identical", f"{len(merged.different):,} different"]
    if merged.overtaken:
        counts.append(f"{len(merged.overtaken):,} written meanwhile")
    console = make_console()
    verb = "would merge" if dry_run else "merged"
    console.print(f"{verb} {restored.source} into stack {restored.stack}: {', '.join(counts)}")
    lines = [*key_lines("to add", merged.added), *key_lines("to replace", merged.replaced)] if dry_run else []
    lines += key_lines("the stack keeps its own value or expiry of", merged.different)
    lines += key_lines("an application has written or deleted meanwhile", merged.overtaken)
    for line in lines:
        console.print(line, soft_wrap=True)
    for note in merged.notes:
        console.print(note)


def _show_preview(restored: Restored, preview: Preview, accepts_loss: bool) -> None:
    console = make_console()
    outcome = ", which would be created" if preview.creates_stack else ""
    if preview.keys_held:
        outcome = f", in place of its {plural(preview.keys_held, 'key')}"
        outcome += "" if accepts_loss else "; that needs --accept-loss"
    console.print(f"would restore {plural(preview.key_count, 'key')} of {restored.source} into stack {restored.stack}{outcome}")
    for line in key_lines("such as" if preview.key_count > len(preview.examples) else "keys", preview.examples):
        console.print(line, soft_wrap=True)


def _origin_as_data(restored: Restored) -> dict[str, Any]:
    if plan := restored.plan:
        sources = {str(node.shard): node.node for node in plan.nodes}
        return {"at": plan.at, "skew_seconds": plan.skew_seconds, "sources": sources, "stack": restored.stack}
    return {"backup": restored.backup, "stack": restored.stack}


def _result_as_data(restored: Restored, request: RestoreRequest) -> dict[str, Any]:
    match restored.result:
        case FileRestoreResult() as done:
            shards = {name: shard.shard for name, shard in done.files.items()}
            return {"shards": shards, "keys": done.keys, "proven_by_files": done.by_files, **as_common_data(done)}
        case CopyResult() as done:
            return {"reshaped": True, **replay.as_data(done), **as_common_data(done)}
        case NewStack() as new:
            return {"shards": new.shards, "key_count": new.key_count, "spec": str(new.spec), "up_seconds": round(new.seconds, 3)}
        case MergeResult() as merged:
            return {
                "dry_run": request.dry_run,
                "identical": merged.identical,
                "added": keys_as_data(merged.added),
                "replaced": keys_as_data(merged.replaced),
                "different": keys_as_data(merged.different),
                "overtaken": keys_as_data(merged.overtaken),
                "notes": merged.notes,
            }
        case Preview() as preview:
            return {
                "dry_run": True,
                "key_count": preview.key_count,
                "examples": keys_as_data(preview.examples),
                "keys_held": preview.keys_held,
                "creates_stack": preview.creates_stack,
            }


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
